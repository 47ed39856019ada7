"""held.py ADDRESS.. - Curator's LeaderLatch, kazoo and Apache's C client write at each address, and know no other.
A Kafka broker, which is the controller, and two Solr nodes work with all addresses.

For each line of its input it waits until each of them has written again. Then it prints one line: for each address
`quiet`, or what its clients have noticed since the last line. Run it with the Python of kazoo-venv.
  ZKPEER  the folder that tests/setup.sh fills
"""

import contextlib
import itertools
import logging
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter, deque
from collections.abc import Callable
from pathlib import Path

from kazoo.client import KazooClient  # type: ignore[import-not-found,import-untyped,unused-ignore]

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
import jvm  # noqa: E402
import zk  # noqa: E402

PAUSE_S = 0.02
# Between two rounds of an application, each of which creates a topic or a collection.
ROUND_PAUSE_S = 20
# A JVM's start, or a round, on a busy machine.
PATIENCE_S = 240


def spawn(stack: contextlib.ExitStack, *command: str, home: str | None = None) -> subprocess.Popen[str]:
    pipe, out = subprocess.PIPE, subprocess.STDOUT
    process = subprocess.Popen(command, cwd=home, stdin=pipe, stdout=pipe, stderr=out, text=True, bufsize=1)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


def java(stack: contextlib.ExitStack, jars: str, sources: list[str], *arguments: str) -> subprocess.Popen[str]:
    """Compiles the sources, and runs Java in a folder of its own."""
    home = stack.enter_context(tempfile.TemporaryDirectory())
    command = jvm.compiled([HERE / source for source in sources], jars, Path(home))
    return spawn(stack, *command, "-Dlog4j2.level=OFF", *arguments, home=home)


class Application:
    """One of applications/, and its connections to the ensemble as the kernel lists them."""

    def __init__(self, name: str, settings: str, port: int, stack: contextlib.ExitStack) -> None:
        sources = ["applications/Job.java", f"applications/{name}Job.java"]
        pause = f"-DpauseMs={ROUND_PAUSE_S * 1000}"
        self.name, self.process = name, java(stack, name.lower(), sources, pause, f"{name}Job", settings, str(port))
        # The server of each socket.
        self.connections: dict[str, str] = {}
        self.connections_max = 0
        self.round_at = -float("inf")
        self.output: deque[str] = deque(maxlen=40)
        start(self.read)

    def read(self) -> None:
        for line in self.process.stdout or []:
            self.output.append(line)
            if line.endswith(" is done\n"):
                self.round_at = time.monotonic()

    def is_working(self) -> bool:
        assert self.process.poll() is None, f"{self.name} has failed:\n{''.join(self.output)}"
        return time.monotonic() < self.round_at + 3 * ROUND_PAUSE_S

    def take_lost(self, addresses: list[str]) -> set[str]:
        """The servers to which it has lost a connection since the last call."""
        zk.wait(f"a round of {self.name}", self.is_working, lambda: "".join(self.output), seconds=PATIENCE_S)
        files = set()
        for link in Path(f"/proc/{self.process.pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                files.add(os.readlink(link))
        lost = {self.connections.pop(file) for file in set(self.connections) - files}
        # Listing all sockets of the host takes long enough to delay the other clients.
        if len(self.connections) < max(self.connections_max, 1):
            listed = subprocess.check_output(["ss", "-Htne", "state", "established"], text=True)
            for host, port, inode in re.findall(r"([\d.]+)\]?:(\d+) +(?:timer:\S+ )?(?:uid:\d+ )?ino:(\d+)", listed):
                if f"socket:[{inode}]" in files and f"{host}:{port}" in addresses:
                    self.connections[f"socket:[{inode}]"] = f"{host}:{port}"
        self.connections_max = max(self.connections_max, len(self.connections))
        assert self.connections_max, f"no connection of {self.name} is listed"
        return lost


class Clients:
    def __init__(self, addresses: list[str], stack: contextlib.ExitStack) -> None:
        self.addresses, self.stack = addresses, stack
        self.written: Counter[tuple[str, str]] = Counter()
        self.noticed: dict[str, set[str]] = {address: set() for address in addresses}
        servers, ports = ",".join(addresses), zk.free_ports(3)
        with contextlib.closing(KazooClient(servers)) as client:
            client.start(zk.DEADLINE_S)
            client.ensure_path("/solr")
            client.stop()
        self.applications = [
            Application("Kafka", f"zookeeper.connect={servers}/kafka", ports[0], stack),
            Application("Solr", f"ZK_HOST={servers}/solr", ports[1], stack),
        ]

    def curator(self) -> None:
        for line in java(self.stack, "zookeeper", ["java/Latch.java"], "Latch", *self.addresses).stdout or []:
            address, _, what = line.strip().partition(" ")
            if what == "wrote":
                self.written[address, "Curator"] += 1
            elif address in self.noticed:
                self.noticed[address].add("Curator")

    def kazoo(self, address: str) -> None:
        client = KazooClient(address)
        client.start(zk.DEADLINE_S)
        client.add_listener(lambda _state: self.noticed[address].add("kazoo"))
        path = client.create(f"/kazoo-{address}-", ephemeral=True, sequence=True)
        while True:
            try:
                client.set(path, b"x")
                self.written[address, "kazoo"] += 1
            except Exception:
                self.noticed[address].add("kazoo")
            time.sleep(PAUSE_S)

    def c(self, address: str) -> None:
        shell = spawn(self.stack, "stdbuf", "-oL", "/usr/lib/zookeeper/bin/cli_mt", "-h", address)

        def write() -> None:
            with contextlib.suppress(BrokenPipeError):
                while True:
                    print("set / x", file=shell.stdin, flush=True)
                    time.sleep(PAUSE_S)

        start(write)
        for line in shell.stdout or []:
            if "rc = 0" in line:
                self.written[address, "C"] += 1
            elif "CONNECTING_STATE" in line or "rc = -" in line:
                self.noticed[address].add("C")

    def report(self) -> str:
        before = self.written.copy()
        each = list(itertools.product(self.addresses, ["Curator", "kazoo", "C"]))
        zk.wait("writes", lambda: all(self.written[it] > before[it] + 2 for it in each), lambda: self.written)
        for application in self.applications:
            for address in application.take_lost(self.addresses):
                self.noticed[address].add(application.name)
        words = [",".join(sorted(self.noticed[address])) or "quiet" for address in self.addresses]
        self.noticed = {address: set() for address in self.addresses}
        return " ".join(words)


def start(work: Callable[..., None], *arguments: str) -> None:
    threading.Thread(target=work, args=arguments, daemon=True).start()


def main() -> None:
    logging.disable()
    with contextlib.ExitStack() as stack:
        clients = Clients(sys.argv[1:], stack)
        start(clients.curator)
        for address in clients.addresses:
            start(clients.kazoo, address)
            start(clients.c, address)
        for _ in sys.stdin:
            print(clients.report(), flush=True)


main()
