"""The rules and the dashboard in a real Prometheus that scrapes three real servers. run.sh starts this.

Goal: the alerts fire when members die and resolve when they return, the dashboard's first row names the server, and
no query asks for a series that the servers do not have.
Method: the servers have TLS and SASL, so that they show all metrics, and one has the names of 3.10. The rules are those
that are shipped, except that every `for` is two seconds. Nothing leaves loopback.
"""

import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../lib"))
from zk import DEADLINE_S, free_ports, wait

SHIPPED = Path(__file__).resolve().parents[3] / "packaging/monitoring"
AGENT, ZKCTL = os.environ["ZK_AGENT_BIN"], os.environ["ZKCTL_BIN"]
# How long anything may take on a busy machine.
LIMIT_S = DEADLINE_S
# A server has this metric only in a control group with a limit, so it may be missing.
MEMORY_LIMIT = "zk_agent_memory_limit_bytes"
# The other alerts depend on this machine's disk and load.
MEMBERSHIP = "ZkAgent(ServerDown|MemberMissing|NoFaultTolerance|NoQuorum|SeveralLeaders|NotReady|DigestMismatch)"
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def check(holds, text):
    if not holds:
        raise AssertionError(text)


def wait_for(what, look, expected):
    """Calls `look` until it returns `expected`."""
    began = time.monotonic()
    wait(what, lambda: look() == expected, lambda: f"expected {expected}, but it is {look()}", OSError)
    print(f"monitoring: {what} ({time.monotonic() - began:.1f} s)", flush=True)


class Site:
    """Three servers and a Prometheus."""

    def __init__(self, home):
        self.home, self.running, self.ports = home, {}, iter(free_ports(16))
        self.clients, self.targets = ({sid: f"127.0.0.1:{next(self.ports)}" for sid in (1, 2, 3)} for _ in range(2))
        self.secure_ports = {sid: next(self.ports) for sid in self.clients}
        self.prometheus = f"127.0.0.1:{next(self.ports)}"

    def spawn(self, name, *command):
        with open(self.home / f"{name}.log", "ab") as log:
            self.running[name] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self, name):
        process = self.running.pop(name)
        process.kill()
        process.wait()

    def zkctl(self, *words):
        done = subprocess.run([ZKCTL, "-s", ",".join(self.clients.values()), "--timeout", str(LIMIT_S), *words],
                              capture_output=True, text=True, cwd=self.home)
        check(done.returncode == 0, f"zkctl {' '.join(words)}: {done.stderr}")

    def configure_servers(self):
        self.zkctl("tls", "init", "127.0.0.1", "--dir", "tls")
        (self.home / "password").write_text("secret")
        (self.home / "jaas.conf").write_text(
            'Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_bob="secret"; };')
        shared = [f"server.{sid}=127.0.0.1:{next(self.ports)}:{next(self.ports)};{client}"
                  for sid, client in self.clients.items()]
        shared += ["tickTime=2000", "initLimit=10", "syncLimit=5", "snapCount=100", "sslQuorum=true",
                   f"ssl.quorum.keyStore.location={self.home}/tls/127.0.0.1.pem",
                   f"ssl.quorum.trustStore.location={self.home}/tls/ca.pem",
                   f"ssl.keyStore.location={self.home}/tls/127.0.0.1.pem",
                   f"ssl.trustStore.location={self.home}/tls/ca.pem", "secureClientPortAddress=127.0.0.1",
                   f"java.security.auth.login.config={self.home}/jaas.conf",
                   "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
                   "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
                   "metricsProvider.httpHost=127.0.0.1"]
        for sid, target in self.targets.items():
            data = self.home / f"data{sid}"
            data.mkdir()
            (data / "myid").write_text(f"{sid}\n")
            own = [f"dataDir={data}", f"metricsProvider.httpPort={target.split(':')[1]}",
                   f"secureClientPort={self.secure_ports[sid]}",
                   f"metricsProvider.naming={'3.10' if sid == 3 else '3.9'}"]
            (self.home / f"{sid}.cfg").write_text("\n".join(shared + own) + "\n")

    def start_server(self, sid):
        self.spawn(sid, AGENT, "--config", self.home / f"{sid}.cfg")

    def start_prometheus(self):
        (self.home / "rules.yml").write_text(re.sub(r"(?m)^( +for:) .*", r"\1 2s", (SHIPPED / "rules.yml").read_text()))
        # A scrape may take as long as its interval. One that fails only delays the test.
        (self.home / "prometheus.yml").write_text(json.dumps({
            "global": {"scrape_interval": "4s", "scrape_timeout": "4s", "evaluation_interval": "1s"},
            "rule_files": ["rules.yml"],
            "scrape_configs": [{"job_name": "zk", "static_configs": [{"targets": list(self.targets.values())}]}],
        }))
        self.spawn("prometheus", "prometheus", f"--config.file={self.home}/prometheus.yml",
                   f"--storage.tsdb.path={self.home}/tsdb", f"--web.listen-address={self.prometheus}")

    def api(self, path, **values):
        address = f"http://{self.prometheus}/api/v1/{path}?{urllib.parse.urlencode(values)}"
        try:
            return json.load(HTTP.open(address, timeout=LIMIT_S))["data"]
        except urllib.error.HTTPError as error:
            check(error.code == 503, f"{values}: {error.read().decode()}")
            raise

    def query(self, text):
        return self.api("query", query=text)["result"]

    def firing(self):
        """The alerts about members, each with the server that it names."""
        found = self.query(f'ALERTS{{alertstate="firing", alertname=~"{MEMBERSHIP}"}}')
        labels = [series["metric"] for series in found]
        return {(one["alertname"], one.get("instance", one.get("sid"))) for one in labels}


def filled(query):
    """A query of the dashboard as Grafana sends it."""
    return query.replace("$job", "zk").replace("$instance", ".*").replace("$__rate_interval", "1m")


def tiles(site, dashboard):
    """The texts of the red tiles in the first row, by server id."""
    panel = dashboard["panels"][0]
    shown = panel["fieldConfig"]["defaults"]["mappings"][0]["options"]
    found = site.query(filled(panel["targets"][0]["expr"]))
    states = {series["metric"]["instance"]: shown[series["value"][1]] for series in found}
    states = {sid: states.get(target, {"color": "red", "text": None}) for sid, target in site.targets.items()}
    return {sid: state["text"] for sid, state in states.items() if state["color"] == "red"}


def selectors(query):
    """The series that a query reads, each as a name with its label matchers."""
    query = re.sub(r"\b(by|on|without|ignoring) \([^)]*\)|\[[^\]]*\]", "", query)
    found = re.findall(r'"[^"]*"|\b([a-zA-Z_][\w:]*\b(?:\{[^}]*\})?)(\s*\()?', query)
    return {name for name, call in found if name and not call and name not in ("and", "or", "unless", "offset")}


def check_format(site):
    """promtool must accept our own families. Apache's names break its rules of style."""
    for target in site.targets.values():
        text = HTTP.open(f"http://{target}/metrics", timeout=LIMIT_S).read().decode()
        ours = "".join(re.findall(r"(?m)^(?:# \w+ )?zk_agent_.*\n", text))
        check(ours, f"{target} has none of our metrics")
        done = subprocess.run(["promtool", "check", "metrics"], input=ours, capture_output=True, text=True)
        check(done.returncode == 0, f"promtool check metrics: {done.stdout}{done.stderr}")


def check_queries(site, dashboard):
    """Every query parses, every series that it names exists, and every panel has something to draw."""
    rules = [rule for group in site.api("rules")["groups"] for rule in group["rules"]]
    broken = [(rule["name"], rule.get("lastError")) for rule in rules if rule["health"] != "ok"]
    check(not broken, f"rules fail: {broken}")
    drawn = [filled(target["expr"]) for panel in dashboard["panels"] for target in panel.get("targets", [])]
    variables = [filled(re.fullmatch(r"label_values\((.*), \w+\)", variable["query"])[1])
                 for variable in dashboard["templating"]["list"] if variable["type"] == "query"]
    named = set().union(*map(selectors, drawn + variables + [rule["query"] for rule in rules]))

    def is_missing(selector):
        return MEMORY_LIMIT not in selector and not site.query(f"last_over_time({selector}[1h])")

    def is_empty(query):
        now = time.time()
        found = site.api("query_range", query=query, start=now - 300, end=now, step=2)["result"]
        has_numbers = any(value != "NaN" for series in found for _, value in series["values"])
        return not has_numbers and not query.startswith(f"min({MEMORY_LIMIT}")

    wait_for(f"{len(named)} selectors find series", lambda: list(filter(is_missing, named)), [])
    wait_for(f"{len(drawn)} queries of the dashboard have data", lambda: list(filter(is_empty, drawn)), [])


def scenario(site):
    dashboard = json.loads((SHIPPED / "dashboard.json").read_text())

    def expect(what, alerts, red):
        wait_for(what, lambda: (site.firing(), tiles(site, dashboard)), (alerts, red))

    site.configure_servers()
    site.start_prometheus()
    for sid in site.targets:
        site.start_server(sid)
    site.zkctl("wait", "--synced")
    subprocess.run([AGENT, "backup", "--config", site.home / "1.cfg", "--to", site.home / "backups"], check=True)
    wait_for("one voter may fail", lambda: [one["value"][1] for one in site.query("zk_agent:spare_voters")], ["1"])
    expect("all is well", set(), {})

    leaders = {one["metric"]["instance"] for one in site.query("last_over_time(leader_uptime[1m])")}
    first, second, last = sorted(site.targets, key=lambda sid: site.targets[sid] not in leaders)
    down = {sid: ("ZkAgentServerDown", target) for sid, target in site.targets.items()}
    site.kill(first)
    alerts = {down[first], ("ZkAgentMemberMissing", str(first)), ("ZkAgentNoFaultTolerance", None)}
    expect("the leader is killed, and the alerts fire", alerts, {first: "DOWN"})
    site.kill(second)
    alerts = {down[first], down[second], ("ZkAgentNoQuorum", None), ("ZkAgentNotReady", site.targets[last])}
    expect("the quorum is lost", alerts, {first: "DOWN", second: "DOWN", last: "NO QUORUM"})
    site.start_server(first)
    site.start_server(second)
    expect("both return, and the alerts resolve", set(), {})

    site.zkctl("wait", "--synced")
    site.zkctl("bench", "mixed", "--rate", "200", "--reads", "50", "-t", "2", "-z", "200", "-n", "3")
    site.zkctl("--user", "bob", "--password-file", "password", "ls", "/")
    site.spawn("client", ZKCTL, "-s", f"127.0.0.1:{site.secure_ports[1]}", "--ca", site.home / "tls/ca.pem",
               "--cert", site.home / "tls/client.pem", "watch", "/")
    check_format(site)
    check_queries(site, dashboard)


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with tempfile.TemporaryDirectory(prefix="zk-monitoring-") as home:
        site = Site(Path(home))
        try:
            scenario(site)
        except Exception:
            for log in sorted(site.home.glob("*.log")):
                print(f"--- {log.name}", *log.read_text().splitlines()[-20:], sep="\n", flush=True)
            raise
        finally:
            for name in list(site.running):
                site.kill(name)
    print("monitoring: ok")


if __name__ == "__main__":
    main()
