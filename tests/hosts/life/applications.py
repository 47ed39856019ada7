"""Runs a Curator and a kazoo instance of the application "shop", and keeps the record of what they were told.

Both programs take a connection string and a prefix for their znodes' names, and stop at the end of their input. They
contend for one lock. After each write, the holder prints `wrote NAME ACQUIRED SENT`, with the times at which it got
the lock and sent the write. The reply proves that it held the lock between these times, unless it prints `expired`.
"""

import itertools
import subprocess
import threading
from dataclasses import dataclass
from pathlib import Path

from hosts import wait
from images import PEERS
from sessions import Access
from zookeeper import JAVA

HERE = Path(__file__).resolve().parent
WRITES = "/shop/writes"
LIBRARIES = ("curator", "kazoo")


@dataclass(frozen=True)
class Write:
    name: str
    acquired_ns: int
    sent_ns: int

    @property
    def library(self) -> str:
        return self.name.partition("-")[0]


class Applications:
    def __init__(self, classes: Path, logs: Path) -> None:
        # The acknowledged writes that the ensemble must have, oldest first.
        self.writes: list[Write] = []
        self._classes = classes
        self._logs = logs
        self._expired: list[str] = []
        self._running: dict[str, tuple[subprocess.Popen[str], threading.Thread]] = {}
        self._deployments = itertools.count(1)

    def deploy(self, hosts: list[str], access: Access, java_options: Path | None) -> None:
        """Starts the instances, or restarts them one at a time with new settings."""
        servers = ",".join(f"{host}:{access.port}" for host in hosts)
        java = [*JAVA.split(), "-Dlog4j2.level=WARN", "-cp", f"{PEERS}/zookeeper/*:{self._classes}"]
        java += [f"-XX:SharedArchiveFile={PEERS}/zookeeper.jsa", *([f"@{java_options}"] if java_options else [])]
        python = [f"{PEERS}/kazoo-venv/bin/python", "-B", f"{HERE}/kazoo_writer.py"]
        tls = [str(access.ca), str(access.certificate)] if access.ca else []
        deployment = next(self._deployments)
        self._restart("curator", [*java, "CuratorWriter", servers, f"curator-{deployment}"])
        self._restart("kazoo", [*python, servers, f"kazoo-{deployment}", *tls])
        self.wait_for_progress()

    def stop(self) -> None:
        for library in LIBRARIES:
            self._stop(library)

    def wait_for_progress(self) -> None:
        first = len(self.writes)

        def idle() -> set[str]:
            self.check()
            return set(LIBRARIES) - {write.library for write in self.writes[first:]}

        wait("the applications to write", lambda: not idle(), idle)

    def check(self) -> None:
        """Checks that the instances are running, have kept their sessions, and never held the lock together."""
        for library, (process, _) in self._running.items():
            assert process.poll() is None, f"{library} has exited with code {process.returncode}"
        assert not self._expired, f"the session of {self._expired[0]} has expired"
        latest: dict[str, Write] = {}
        for write in sorted(self.writes, key=lambda write: (write.acquired_ns, write.sent_ns)):
            latest[write.library] = write
            for other in latest.values():
                is_shared = other.library != write.library and other.sent_ns > write.acquired_ns
                assert not is_shared, f"the lock had two holders: {other} and {write}"

    def _restart(self, library: str, command: list[str]) -> None:
        self._stop(library)
        pipe = subprocess.PIPE
        process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True)
        reader = threading.Thread(target=self._record, args=(library, process), daemon=True)
        reader.start()
        self._running[library] = process, reader

    def _stop(self, library: str) -> None:
        if library not in self._running:
            return
        process, reader = self._running.pop(library)
        assert process.stdin
        process.stdin.close()
        wait(f"{library} to exit", lambda: process.poll() is not None)
        reader.join()
        assert process.returncode == 0, f"{library} has exited with code {process.returncode}"

    def _record(self, library: str, process: subprocess.Popen[str]) -> None:
        assert process.stdout
        with (self._logs / f"{library}.log").open("a", buffering=1) as log:
            for line in process.stdout:
                match line.split():
                    case ["wrote", name, acquired_ns, sent_ns]:
                        self.writes.append(Write(name, int(acquired_ns), int(sent_ns)))
                    case ["expired"]:
                        self._expired.append(library)
                    case _:
                        log.write(line)
