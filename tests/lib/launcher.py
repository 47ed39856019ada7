"""Starts zk-agent or ZooKeeper on loopback, as a standalone server or as an ensemble."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path

import zk
from namespace import DIES_WITH_PARENT

JARS = f"{os.environ.get('ZKPEER', '/opt/zkpeer')}/zookeeper"
# These options of the JVM give up throughput for a faster startup.
QUICK_JVM = ("-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", f"-XX:SharedArchiveFile={JARS}.jsa")
DEFAULT_SETTINGS = (
    "tickTime=2000",
    "initLimit=10",
    "syncLimit=5",
    "clientPortAddress=127.0.0.1",
    "admin.enableServer=false",
)
SHOWN_LINES_MAX = 30


def zk_agent_command() -> list[str]:
    return [os.environ["ZK_AGENT_BIN"], "--config"]


def zookeeper_command(*jvm_options: str) -> list[str]:
    return ["java", *jvm_options, "-cp", f"{JARS}/*", "org.apache.zookeeper.server.quorum.QuorumPeerMain"]


class Ensemble:
    """Servers that are identified by their client ports. An ensemble of one is a standalone server.

    When `cleanup` ends, the servers are killed and their files are removed. If the test fails, their logs are printed.
    """

    def __init__(
        self,
        cleanup: ExitStack,
        command: Sequence[str],
        size: int = 3,
        settings: Callable[[int], Sequence[str]] = lambda _index: (),
        parent: Path | None = None,
    ) -> None:
        """Starts the servers below `parent`. `settings` returns lines for one server, which override the defaults."""
        self.command = command
        self.home = Path(cleanup.enter_context(tempfile.TemporaryDirectory(dir=parent)))
        self.ports = zk.free_ports(size)
        self.servers: dict[int, subprocess.Popen[bytes]] = {}
        cleanup.push(self._clean_up)

        members = ["server.{}=127.0.0.1:{}:{}".format(at + 1, *zk.free_ports(2)) for at in range(size) if size > 1]
        for index, port in enumerate(self.ports):
            data = self.home / str(port)
            data.mkdir()
            (data / "myid").write_text(f"{index + 1}\n")
            own = [f"dataDir={data}", f"clientPort={port}", f"agent.adminSocket={data}.sock"]
            (self.home / f"{port}.cfg").write_text("\n".join([*DEFAULT_SETTINGS, *members, *own, *settings(index), ""]))
            self.start(port)

    def _clean_up(self, error_type: object, _error: object, _traceback: object) -> None:
        for port in self.servers:
            self.kill(port)
            if error_type:
                lines = (self.home / f"{port}.log").read_text(errors="replace").splitlines()
                print(f"---- the server on port {port}", *lines[-SHOWN_LINES_MAX:], sep="\n", file=sys.stderr)

    def start(self, port: int) -> None:
        """Starts a server that is not running, without waiting for it."""
        command = [*DIES_WITH_PARENT, *self.command, f"{self.home}/{port}.cfg"]
        with (self.home / f"{port}.log").open("ab") as log:
            self.servers[port] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self, port: int) -> None:
        self.servers[port].kill()
        self.servers[port].wait()

    def modes(self) -> list[str]:
        return [zk.mode(port) for port in self.ports]

    def wait_until_serving(self) -> None:
        expected = ["follower"] * (len(self.ports) - 1) + ["leader" if len(self.ports) > 1 else "standalone"]
        zk.wait("all servers", lambda: sorted(self.modes()) == expected, self.modes)

    def with_mode(self, mode: str) -> list[int]:
        """Waits until all servers are serving, and returns the ports of the servers that have this mode."""
        self.wait_until_serving()
        return [port for port in self.ports if zk.mode(port) == mode]
