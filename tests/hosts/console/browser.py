"""Headless Chromium, driven through WebDriver with the standard library."""
import base64
import http.client
import json
import os
import shutil
import signal
import subprocess

from servers import free_ports, wait

ELEMENT = "element-6066-11e4-a52e-4f735466cecf"
ENTER, TAB, ESCAPE, DOWN = "\ue007", "\ue004", "\ue00c", "\ue015"
FLAGS = [
    "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
    "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]
# Chromium shows its only certificate to a server that asks for one, without a dialog.
PREFERENCES = {
    "profile.content_settings.exceptions.auto_select_certificate": {
        "https://127.0.0.1:*,*": {"setting": {"filters": [{}]}},
    },
}


class DriverError(Exception):
    """A command that the driver refused, for example a click on an element that a poll has replaced."""


class Browser:
    """One window. It collects the page's errors and the address of each request that the page makes."""

    def __init__(self, home):
        self.home, self.session, self.errors, self.requests = home, "", [], []
        (self.port,) = free_ports(1)
        self.driver = subprocess.Popen(
            ["chromedriver", f"--port={self.port}"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
            start_new_session=True, env=os.environ | {"TMPDIR": home, "HOME": home},
        )

    def start(self):
        wait("the driver", lambda: self.call("GET", "/status")["ready"], ignore=OSError)
        flags = FLAGS + [f"--user-data-dir={self.home}/profile"] + ["--no-sandbox"] * (os.geteuid() == 0)
        capabilities = {
            "goog:chromeOptions": {"binary": shutil.which("chromium"), "args": flags, "prefs": PREFERENCES},
            "goog:loggingPrefs": {"browser": "ALL", "performance": "ALL"},
        }
        answer = self.call("POST", "/session", {"capabilities": {"alwaysMatch": capabilities}})
        self.session = f"/session/{answer['sessionId']}"
        # Chromium's own start page is not the page under test.
        self.post("/url", url="about:blank")
        self.collect()
        self.errors, self.requests = [], []

    def close(self):
        try:
            if self.session:
                self.call("DELETE", "")
        finally:
            os.killpg(self.driver.pid, signal.SIGKILL)
            self.driver.wait()

    def call(self, method, path, body=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=180)
        try:
            connection.request(method, self.session + path, None if body is None else json.dumps(body))
            response = connection.getresponse()
            value = json.load(response)["value"]
        finally:
            connection.close()
        if response.status != 200:
            raise DriverError(value["message"])
        return value

    def post(self, path, **body):
        return self.call("POST", path, body)

    def devtools(self, command, **params):
        return self.post("/goog/cdp/execute", cmd=command, params=params)

    def run(self, script, *args):
        return self.post("/execute/sync", script=script, args=args)

    def emulate(self, width=1280, height=800, scheme="light", language="en-US"):
        self.devtools(
            "Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False
        )
        self.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        self.devtools("Emulation.setUserAgentOverride", userAgent="console-test", acceptLanguage=language)

    def load(self, url):
        """Loads the page anew, also when only the part after # differs."""
        self.post("/url", url="about:blank")
        self.post("/url", url=url)

    def texts(self, selector):
        """The text of each element that matches and is shown."""
        script = "return [...document.querySelectorAll(arguments[0])].filter(e => e.checkVisibility())"
        return self.run(script + ".map(e => e.innerText ?? e.textContent)", selector)

    def see(self, selector, *parts):
        """Waits for a shown element whose text has all the parts, and returns its text."""
        def found():
            return [text for text in self.texts(selector) if all(part in text for part in parts)]

        return wait(f"{parts} in {selector}", found, lambda: str(self.texts(selector))[:2000])[0]

    def gone(self, selector):
        wait(f"the end of {selector}", lambda: not self.texts(selector), lambda: self.texts(selector))

    def until(self, expression, *args):
        return wait(expression, lambda: self.run(f"return {expression}", *args))

    def element(self, selector, text=""):
        script = (
            "return [...document.querySelectorAll(arguments[0])]"
            ".find(e => e.checkVisibility() && e.textContent.includes(arguments[1]))"
        )
        return "/element/" + wait(f"{selector} {text}", lambda: self.run(script, selector, text))[ELEMENT]

    def click(self, selector, text=""):
        def attempt():
            return self.post(self.element(selector, text) + "/click") is None

        wait(f"a click on {selector}", attempt, ignore=DriverError)

    def fill(self, selector, text):
        element = self.element(selector)
        self.post(element + "/clear")
        self.post(element + "/value", text=text)

    def press(self, keys):
        """Presses keys wherever the focus is."""
        actions = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self.post("/actions", actions=[{"type": "key", "id": "keyboard", "actions": actions}])

    def screenshot(self, path):
        """The whole page, also the part below the window."""
        width, height = self.run("return [innerWidth, Math.max(innerHeight, document.documentElement.scrollHeight)]")
        clip = {"x": 0, "y": 0, "width": width, "height": height, "scale": 1}
        image = self.devtools("Page.captureScreenshot", clip=clip, captureBeyondViewport=True)
        with open(path, "wb") as file:
            file.write(base64.b64decode(image["data"]))

    def collect(self):
        """Takes the browser's logs. Failed requests are no errors of the page: the checks cause them."""
        entries = self.post("/se/log", type="browser")
        self.errors += [entry["message"] for entry in entries if entry.get("source") != "network"]
        for entry in self.post("/se/log", type="performance"):
            message = json.loads(entry["message"])["message"]
            if message["method"] == "Network.requestWillBeSent":
                self.requests.append(message["params"]["request"]["url"])
