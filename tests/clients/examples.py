"""examples.py EXAMPLES BUILT LANGUAGE.. - started by examples.sh.

Goal: each example does what its first comment claims.
Method: the examples of all languages take the same arguments and print the same lines, so one scenario per recipe
drives them all, as several processes. The scenarios run at once, because they mostly wait for sessions to expire.
At the end the server is frozen: every leader must give up.
"""
import os
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../lib"))
from zk import wait

DEADLINE_S = 180
# How long a waiter gets to take, wrongly, what another process holds.
PATIENCE_S = 1

examples, built, *languages = sys.argv[1:]
servers = os.environ["ZK_ADDRESS"]
started = []
leaders = []


def command(language, recipe):
    if language == "python":
        name = "work_queue" if recipe == "queue" else recipe
        return [sys.executable, "-u", f"{examples}/python/{name}.py"]
    if language == "java":
        return ["java", "-Xmx64m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", recipe.capitalize()]
    if language == "go":
        return [f"{built}/go", recipe]
    return ["node", f"{examples}/node/{recipe}.js"]


def zkctl(*words):
    subprocess.run([os.environ["ZKCTL_BIN"], "-s", servers, "--timeout", str(DEADLINE_S), *words],
                   check=True, stdout=subprocess.DEVNULL)


def until(what, holds):
    wait(what, holds, seconds=DEADLINE_S)


class Example:
    """A running example, and the lines that it has printed."""

    def __init__(self, language, recipe, *words):
        self.name = " ".join([language, recipe, *words])
        self.lines, self.errors, self.read = [], [], 0
        self.process = subprocess.Popen([*command(language, recipe), servers, *words], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        started.append(self)
        self.readers = [threading.Thread(target=self.collect, args=pair, daemon=True)
                        for pair in [(self.process.stdout, self.lines), (self.process.stderr, self.errors)]]
        for reader in self.readers:
            reader.start()

    @staticmethod
    def collect(stream, lines):
        for line in stream:
            lines.append(line.rstrip("\n"))

    def __str__(self):
        return f"{self.name} (exit code {self.process.poll()}, printed {self.lines}, errors {self.errors})"

    def prints(self, line):
        """Waits for a line after the one that was found last."""
        until(f"{line!r} from {self.name}", lambda: line in self.lines[self.read:] or not self.readers[0].is_alive())
        assert line in self.lines[self.read:], f"no line {line!r}: {self}"
        self.read = self.lines.index(line, self.read) + 1

    def waits(self):
        time.sleep(PATIENCE_S)
        assert self.process.poll() is None and not self.lines[self.read:], f"does not wait: {self}"

    def enter(self):
        self.process.stdin.write("\n")
        self.process.stdin.flush()

    def exits(self, code):
        self.process.wait(DEADLINE_S)
        for reader in self.readers:
            reader.join()
        assert self.process.returncode == code, f"expected exit code {code}: {self}"


def lock(language):
    holding = "holding the lock; press Enter to release it"
    first = Example(language, "lock")
    first.prints(holding)
    second = Example(language, "lock")
    second.prints("waiting for the lock")
    zkctl("wait", f"/examples/{language}/lock", "--children", "2")
    second.waits()
    for holder in first, second:
        holder.enter()
        holder.prints("released")
        holder.exits(0)
    assert holding in second.lines, second


def election(language):
    candidates = []
    for name in "ann", "bob", "cleo":
        candidates.append(Example(language, "election", name))
        candidates[-1].prints(f"{name} is a candidate")
        zkctl("wait", f"/examples/{language}/election", "--children", str(len(candidates)))
    ann, bob, cleo = candidates
    ann.prints("ann leads; press Enter to resign")
    bob.waits()
    ann.enter()
    ann.prints("ann has resigned")
    ann.exits(0)
    bob.prints("bob leads; press Enter to resign")
    cleo.waits()
    bob.process.kill()
    cleo.prints("cleo leads; press Enter to resign")
    leaders.append(cleo)


def queue(language):
    jobs = [f"job-{number:02}" for number in range(30)]
    workers = [Example(language, "queue", "work") for _ in range(2)]
    for worker in workers:
        worker.prints("waiting for jobs")
    Example(language, "queue", "put", *jobs).exits(0)
    until(f"all jobs of {language}", lambda: sum(len(worker.lines) - 1 for worker in workers) >= len(jobs))
    time.sleep(PATIENCE_S)
    done = [[line.removeprefix("working on ") for line in worker.lines[1:]] for worker in workers]
    assert sorted(done[0] + done[1]) == jobs, f"not each job once: {done}"
    assert all(own == sorted(own) for own in done), f"not in order: {done}"
    for worker in workers:
        assert worker.process.poll() is None, worker
        worker.process.kill()


def config(language):
    path = f"/examples/{language}/config"
    reader = Example(language, "config")
    reader.prints("config is not set")
    for change, line in [(["create", "-p", path, "blue"], "config: blue"), (["set", path, "green"], "config: green"),
                         (["rm", path], "config is not set"), (["create", "-p", path, "red"], "config: red")]:
        zkctl(*change)
        reader.prints(line)
    reader.process.kill()


def registry(language):
    watcher = Example(language, "registry", "watch")
    watcher.prints("instances: []")
    first = Example(language, "registry", "register", "web1:80")
    watcher.prints("instances: [web1:80]")
    second = Example(language, "registry", "register", "web2:80")
    watcher.prints("instances: [web1:80, web2:80]")
    first.process.kill()
    watcher.prints("instances: [web2:80]")
    for example in watcher, second:
        example.process.kill()


def leaders_give_up():
    server = int(os.environ["ZK_PID"])
    for leader in leaders:
        assert leader.process.poll() is None, f"has given up too early: {leader}"
    os.kill(server, signal.SIGSTOP)
    try:
        for leader in leaders:
            leader.exits(1)
            assert any("lost the connection" in line for line in leader.errors), leader
    finally:
        os.kill(server, signal.SIGCONT)


def passes(what, scenario, *arguments):
    try:
        scenario(*arguments)
    except (AssertionError, OSError, subprocess.SubprocessError) as error:
        sys.stderr.write(f"examples: FAILED: {what}: {error}\n")
        return False
    sys.stdout.write(f"examples: ok: {what}\n")
    return True


try:
    # A container znode above these could be deleted while another example creates its path.
    for language in languages:
        zkctl("create", "-p", f"/examples/{language}")
    with ThreadPoolExecutor(5 * len(languages)) as pool:
        runs = [pool.submit(passes, f"{language} {scenario.__name__}", scenario, language)
                for language in languages for scenario in (lock, election, queue, config, registry)]
    passed = [run.result() for run in runs] + [passes("leaders give up when the server is silent", leaders_give_up)]
finally:
    for example in started:
        example.process.kill()
sys.exit(not all(passed))
