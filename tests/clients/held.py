"""held.py ADDRESS.. - Curator's LeaderLatch, kazoo and Apache's C client write at each address, and know no other.

For each line of its input it waits until each of them has written again. Then it prints one line: for each address
`quiet`, or what its clients have noticed since the last line. Run it with the Python of kazoo-venv.
  CLASSES  where Latch.java is compiled       ZKPEER  the folder that tests/setup.sh fills
"""

import contextlib
import itertools
import logging
import os
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from kazoo.client import KazooClient  # type: ignore[import-not-found,import-untyped,unused-ignore]

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import zk  # noqa: E402

PAUSE_S = 0.02


class Clients:
    def __init__(self, addresses: list[str], stack: contextlib.ExitStack) -> None:
        self.addresses, self.stack = addresses, stack
        self.written: Counter[tuple[str, str]] = Counter()
        self.noticed: dict[str, set[str]] = {address: set() for address in addresses}

    def spawn(self, *command: str) -> subprocess.Popen[str]:
        pipe = subprocess.PIPE
        process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True, bufsize=1)
        self.stack.callback(process.kill)
        return process

    def curator(self) -> None:
        jars = f"{os.environ['CLASSES']}:{os.environ['ZKPEER']}/zk39/*"
        java = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-Dlog4j2.level=OFF", "-cp", jars]
        for line in self.spawn(*java, "Latch", *self.addresses).stdout or []:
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
        shell = self.spawn("stdbuf", "-oL", "/usr/lib/zookeeper/bin/cli_mt", "-h", address)

        def write() -> None:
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
