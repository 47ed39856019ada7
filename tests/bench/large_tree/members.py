"""Runs three servers without automatic snapshots, and observes them through their admin sockets and logs."""

import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
from pathlib import Path
from typing import Any

import zk

# The time allowed for a step whose duration depends on the size of the tree.
STEP_S_MAX = 600
# A longer phase would otherwise contain snapshots that the same phase of a smaller tree does not.
NO_AUTOMATIC_SNAPSHOTS = "snapCount=2000000000\nsnapSizeLimitInKb=0\n"


class CheckFailure(Exception):
    """The ensemble did not behave as required."""


class Member:
    """One server. Its log file accumulates the output of all its processes."""

    def __init__(self, program: Path, home: Path, number: int, membership: str) -> None:
        self.program = program
        self.number = number
        self.home = home / str(number)
        self.data = self.home / "data"
        self.log = self.home / "server.log"
        self.port = zk.free_ports(1)[0]
        self.process: subprocess.Popen[bytes] | None = None
        self._peak_bytes = 0
        self.home.mkdir()
        (self.home / "zoo.cfg").write_text(
            f"tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir={self.data}\n"
            f"clientPort={self.port}\nclientPortAddress=127.0.0.1\n{NO_AUTOMATIC_SNAPSHOTS}{membership}"
        )

    def start(self) -> None:
        self.data.mkdir(exist_ok=True)
        (self.data / "myid").write_text(f"{self.number}\n")
        # setpriv makes the server exit even if this script is killed.
        command = ["setpriv", "--pdeathsig", "KILL", str(self.program), "--config", str(self.home / "zoo.cfg")]
        environment = {**os.environ, "RUNTIME_DIRECTORY": str(self.home)}
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=environment)

    def stop(self, how: signal.Signals) -> None:
        if self.process is None:
            return
        self._record_peak()
        self.process.send_signal(how)
        code = self.process.wait(zk.DEADLINE_S)
        self.process = None
        if how == signal.SIGTERM and code != 0:
            raise CheckFailure(f"server {self.number} exited with code {code} when it was stopped")

    def erase(self) -> None:
        shutil.rmtree(self.data, ignore_errors=True)

    def check_running(self) -> None:
        if self.process is not None and self.process.poll() is not None:
            raise CheckFailure(f"server {self.number} exited with code {self.process.returncode}")

    def get(self, path: str, timeout_s: float = zk.DEADLINE_S) -> dict[str, Any]:
        """Returns the response to a request on the admin socket. Raises OSError if the request fails."""
        with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(timeout_s)
            connection.sock.connect(str(self.home / "admin.sock"))
            connection.request("GET", path)
            response = connection.getresponse()
            body = response.read()
        if response.status != http.HTTPStatus.OK:
            raise OSError(f"server {self.number} answered {path} with status {response.status}: {body!r}")
        return dict(json.loads(body or "{}"))

    def snapshots(self) -> set[Path]:
        """Returns the snapshot files, including one that is being written."""
        return set(self.data.rglob("*snapshot-*"))

    def take_peak_bytes(self) -> int:
        """Returns the highest resident memory since the previous call."""
        self._record_peak()
        if self.process is not None:
            Path(f"/proc/{self.process.pid}/clear_refs").write_text("5")
        peak_bytes = self._peak_bytes
        self._peak_bytes = 0
        return peak_bytes

    def memory_bytes(self, field: str) -> int:
        """Returns a field of the running process's /proc status, or 0 if there is no process."""
        if self.process is None or self.process.poll() is not None:
            return 0
        for line in Path(f"/proc/{self.process.pid}/status").read_text().splitlines():
            if line.startswith(f"{field}:"):
                return int(line.split()[1]) << 10
        return 0

    def _record_peak(self) -> None:
        self._peak_bytes = max(self._peak_bytes, self.memory_bytes("VmHWM"))


def create_members(program: Path, home: Path) -> list[Member]:
    numbers = (1, 2, 3)
    membership = ""
    for number in numbers:
        quorum_port, election_port = zk.free_ports(2)
        membership += f"server.{number}=127.0.0.1:{quorum_port}:{election_port}\n"
    return [Member(program, home, number, membership) for number in numbers]
