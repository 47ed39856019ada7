"""Runs an ensemble of ZooKeeper or zk-agent, and reads its resource use."""

import os
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

import zk
from namespace import DIES_WITH_PARENT

SETTINGS = ["tickTime=2000", "initLimit=10", "syncLimit=5", "admin.enableServer=false"]
# The kernel's type of CPU clock that counts scheduled time, as used by clock_getcpuclockid(3).
CPUCLOCK_SCHED = 2


class Ensemble:
    """Members are identified by their client ports. An ensemble of one is a standalone server."""

    def __init__(self, stack: ExitStack, home: Path, command: list[str], setting: str = "", size: int = 3) -> None:
        self.stack, self.home, self.command = stack, home, command
        self.ports = zk.free_ports(size)
        self.servers: dict[int, subprocess.Popen[bytes]] = {}
        members = ["server.{}=127.0.0.1:{}:{}".format(at + 1, *zk.free_ports(2)) for at in range(size) if size > 1]
        for at, port in enumerate(self.ports):
            data = home / str(port)
            data.mkdir()
            (data / "myid").write_text(str(at + 1))
            lines = [*SETTINGS, *members, setting, f"dataDir={data}", f"clientPort={port}"]
            lines.append(f"agent.adminSocket={data}.sock")
            (home / f"{port}.cfg").write_text("\n".join(lines))
            self.start(port)

    def start(self, port: int) -> None:
        command = [*DIES_WITH_PARENT, *self.command, f"{self.home}/{port}.cfg"]
        with (self.home / f"{port}.log").open("ab") as log:
            self.servers[port] = self.stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
        self.stack.callback(self.servers[port].kill)

    def with_mode(self, mode: str) -> list[int]:
        """Waits until all members serve, and returns the members that have this mode."""
        zk.wait("all members", lambda: all(map(zk.mode, self.ports)))
        return [port for port in self.ports if zk.mode(port) == mode]

    def cpu_s(self) -> float:
        return sum(time.clock_gettime(~server.pid << 3 | CPUCLOCK_SCHED) for server in self.servers.values())

    def resident_bytes(self) -> int:
        pages = (Path(f"/proc/{server.pid}/statm").read_text().split()[1] for server in self.servers.values())
        return sum(map(int, pages)) * os.sysconf("SC_PAGE_SIZE")
