"""Measures what metrics cost the clients. cost.sh starts this, and describes its options.

together     both servers are loaded at once on one core, so a disturbance hits both alike.
alternating  one server after the other, in changing order. Only this mode shows latencies.
flood        reads at a fixed rate on the first server, with and without 64 slow HTTP clients and a flood of requests.
Nothing leaves loopback.
"""

import argparse
import contextlib
import http.client
import multiprocessing
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from statistics import median

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../lib"))
import zk

# The mode of the generator, its connections, and the requests that each of them has outstanding.
ROWS = "get 1 1,get 100 1,get 100 10,set 100 1,set 100 10,mixed 100 10,multi 10 10"
SESSIONS, WATCHES_EACH, ZNODES, SLOW_CLIENTS = 10_000, 10, 100_000, 64
# The held sessions send no pings.
DAY_MS = 86_400_000
LIMIT_S = 120
CORES = sorted(os.sched_getaffinity(0))


def hold(port, ready):
    """Opens the sessions, sets their watches, and stays. It is a process of its own for the limit of open files."""
    held = []
    while len(held) < SESSIONS:
        link = zk.Client(port, LIMIT_S, DAY_MS)
        link.send(*(zk.read(zk.EXISTS, f"/held/{len(held)}-{number}", True) for number in range(WATCHES_EACH)))
        for _ in range(WATCHES_EACH):
            link.answer()
        held.append(link)
    ready.set()
    signal.pause()


def fetch(link, target):
    link.request("GET", target)
    return link.getresponse().read().decode()


def scrape(port):
    link = http.client.HTTPConnection("127.0.0.1", port, timeout=LIMIT_S)
    while True:
        fetch(link, "/metrics")
        time.sleep(1 - time.monotonic() % 1)


def flood(server, ready):
    """Slow clients take all connections of the admin port. Others keep connecting to it, and four keep scraping."""
    def repeat(port):
        link = http.client.HTTPConnection("127.0.0.1", port, timeout=LIMIT_S)
        while True:
            try:
                fetch(link, "/metrics")
            except (OSError, http.client.HTTPException):
                link.close()

    def begin():
        link = socket.create_connection(("127.0.0.1", server.admin), LIMIT_S)
        link.sendall(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nSlow: ")
        return link

    # The load generator shares this core, and its delays would count as the server's.
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    slow = [begin() for _ in range(SLOW_CLIENTS)]
    for port in [server.admin] + [server.metrics] * 4:
        threading.Thread(target=repeat, args=(port,), daemon=True).start()
    ready.set()
    while True:
        time.sleep(0.25)
        for at, link in enumerate(slow):
            try:
                link.sendall(b"a")
            except OSError:
                slow[at] = begin()


@contextlib.contextmanager
def beside(work, *arguments):
    """Runs `work` in another process during the block."""
    process = multiprocessing.Process(target=work, args=arguments, daemon=True)
    process.start()
    try:
        yield
        assert process.is_alive(), f"{work.__name__} has failed"
    finally:
        process.kill()
        process.join()


class Server:
    """A standalone server with its znodes, sessions and watches. It ends with `stack`."""

    def __init__(self, stack, program, home, rawload, lines):
        self.rawload, (self.port, self.admin, self.metrics) = rawload, zk.free_ports(3)
        home.mkdir()
        (home / "zoo.cfg").write_text("\n".join([
            f"dataDir={home}", f"clientPort={self.port}", "clientPortAddress=127.0.0.1", "maxClientCnxns=0",
            f"maxSessionTimeout={DAY_MS}", f"admin.serverPort={self.admin}", f"metricsProvider.httpPort={self.metrics}",
            "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
            "metricsProvider.httpHost=127.0.0.1", "agent.logLevel=error", *lines, ""]))
        self.process = subprocess.Popen(["taskset", "-c", str(CORES[0]), program, "--config", home / "zoo.cfg"])
        stack.callback(self.process.wait)
        stack.callback(self.process.kill)
        # The generator waits for the port.
        self.finish(self.begin("load 4 10", "-b", "50"))
        ready = multiprocessing.Event()
        stack.enter_context(beside(hold, self.port, ready))
        assert ready.wait(LIMIT_S), "the sessions were not opened"
        self.check_held()

    def samples(self):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.metrics, timeout=LIMIT_S)) as link:
            return {name: float(value) for name, value in re.findall(r"(?m)^(\w\S*) (\S+)$", fetch(link, "/metrics"))}

    def check_held(self):
        found = self.samples()
        assert found["global_sessions"] >= SESSIONS and found["watch_count"] >= SESSIONS * WATCHES_EACH

    def cpu_s(self):
        """The time of all its threads. Linux derives the id of that clock from the id of the process."""
        return time.clock_gettime(~self.process.pid << 3 | 2)

    def begin(self, row, *options):
        mode, connections, outstanding = row.split()
        command = [self.rawload, "-s", f"127.0.0.1:{self.port}", "-m", mode, "-c", connections, "-p", outstanding,
                   "-k", str(ZNODES), *options]
        return self.cpu_s(), subprocess.Popen(command, stdout=subprocess.PIPE, text=True)

    def finish(self, begun):
        """The figures of a run. `cpu` is proportional to the server's processor time for one operation."""
        before_s, generator = begun
        text = generator.communicate()[0]
        assert generator.returncode == 0, f"the load generator failed: {text}"
        found = {name: float(value) for name, value in re.findall(r"(\w+)=([\d.]+)(?=\s)", text)}
        return found | {"cpu": (self.cpu_s() - before_s) / found["ops_s"]}


def report(title, keys, pairs):
    """Prints for each row the median of the ratios, their range, and the second server's median."""
    print(f"\n{title}\n{'':14}" + "".join(f"{key + ': ratio (range) of':>42}" for key in keys))
    for row, runs in pairs.items():
        cells = []
        for key in keys:
            ratios = [first[key] / second[key] for first, second in runs]
            base = "" if key == "cpu" else f"{median(second[key] for _, second in runs):,.0f}"
            cells.append(f"{median(ratios):.3f} ({min(ratios):.2f} to {max(ratios):.2f}) {base:>10}")
        print(f"{row:14}" + "".join(f"{cell:>42}" for cell in cells), flush=True)


def compare(servers, given, at_once):
    pairs = {row: [] for row in given.rows.split(",")}
    for number in range(given.rounds):
        order, options = servers[::-1] if number % 2 else servers, ["-w", "0.2", "-d", given.seconds, "-S", str(number)]
        for row, runs in pairs.items():
            if at_once:
                begun = {server: server.begin(row, *options) for server in order}
                found = {server: server.finish(run) for server, run in begun.items()}
            else:
                found = {server: server.finish(server.begin(row, *options)) for server in order}
            runs.append([found[server] for server in servers])
    return pairs


def compare_flood(server, given):
    def read():
        return server.finish(server.begin("get 10 1", "-R", "10000", "-w", "0.2", "-d", given.seconds))

    runs = []
    for _ in range(given.rounds):
        quiet, ready = read(), multiprocessing.Event()
        with beside(flood, server, ready):
            assert ready.wait(LIMIT_S), "the flood has not begun"
            runs.append([read(), quiet])
        # The server paces its answers, and still owes some to the flood.
        time.sleep(0.5)
    return {"10,000 gets/s": runs}


def report_scrapes(before, after):
    def grown(name):
        return after[name] - before.get(name, 0)

    scrapes = grown('zk_agent_admin_requests_total{command="/metrics",code="200"}')
    pieces, took_s = grown("zk_agent_admin_loop_seconds_count"), grown("zk_agent_admin_loop_seconds_sum")
    long = pieces - grown('zk_agent_admin_loop_seconds_bucket{le="0.0002"}')
    print(f"\n{scrapes:.0f} scrapes took {took_s / scrapes * 1000:.2f} ms of the loop each, in {pieces / scrapes:.1f} "
          f"pieces; {long / pieces:.1%} of the pieces took more than 0.2 ms")


def measure(servers, given):
    modes = given.modes.split(",")
    with beside(scrape, servers[0].metrics):
        if "together" in modes:
            report("both at once, with ÷ without", ["ops_s", "cpu"], compare(servers, given, True))
        if "alternating" in modes:
            before = servers[0].samples()
            report("alternating, with ÷ without", ["ops_s", "cpu", "p999_us"], compare(servers, given, False))
            report_scrapes(before, servers[0].samples())
        if "flood" in modes:
            report("with ÷ without a flood", ["p50_us", "p99_us", "p999_us"], compare_flood(servers[0], given))
    for server in servers:
        server.check_held()


def main():
    parser = argparse.ArgumentParser(prog="cost.sh")
    parser.add_argument("programs", nargs=2, metavar="SERVER", type=os.path.abspath)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", default="1")
    parser.add_argument("--modes", default="together,alternating,flood")
    parser.add_argument("--rows", default=ROWS)
    parser.add_argument("--line", action="append", default=[])
    given, rawload = parser.parse_args(), os.environ["RAWLOAD"]
    if unknown := set(given.modes.split(",")) - {"together", "alternating", "flood"}:
        parser.error(f"no such mode: {' '.join(unknown)}")
    if len(CORES) < 2:
        parser.error("this needs two cores")
    os.sched_setaffinity(0, [CORES[1]])
    multiprocessing.set_start_method("fork")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with contextlib.ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="zk-cost-")))
        servers = [Server(stack, it, home / str(at), rawload, given.line) for at, it in enumerate(given.programs)]
        measure(servers, given)


if __name__ == "__main__":
    main()
