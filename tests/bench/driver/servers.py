"""Starts and stops the servers of one configuration."""

import contextlib
import os
import re
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import zk

from . import host
from .settings import Config

START_S_MAX = 300
# Apache's server may never answer a connection that it accepted while starting.
PROBE_S_MAX = 0.25
ZOO_CFG = """\
tickTime=2000
initLimit=10
syncLimit=5
clientPortAddress=127.0.0.1
maxClientCnxns=0
admin.enableServer=false
"""
TLS_CFG = """\
serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
secureClientPort={port}
secureClientPortAddress=127.0.0.1
ssl.keyStore.location={folder}/host.pem
ssl.trustStore.location={folder}/ca.pem
sslQuorum=true
ssl.quorum.keyStore.location={folder}/host.pem
ssl.quorum.trustStore.location={folder}/ca.pem
"""
METRICS_CFG = """\
metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
metricsProvider.httpHost=127.0.0.1
metricsProvider.httpPort={port}
"""
JAVA_FLAGS = (
    "-XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:+ParallelRefProcEnabled -XX:+ExitOnOutOfMemoryError -Dlog4j2.level=INFO"
)
JAVA_MAIN = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
CLASS_PATHS = {"zookeeper": host.ZKPEER / "zookeeper/*", "zk39": host.ZK39_JARS / "*", "zk38": host.ZK38_JAR}
PortSource = Callable[[int], list[int]]


def answers(port: int) -> bool:
    try:
        with contextlib.closing(zk.Client(port, PROBE_S_MAX)) as client:
            return client.call(*zk.read(zk.EXISTS, "/"))[0] == 0
    except OSError:
        return False


class Servers:
    """A standalone server or an ensemble, with its data below `home`.

    With `certificates`, a folder with ca.pem and host.pem, the servers use TLS among themselves and on `client_ports`.
    """

    def __init__(
        self, config: Config, home: Path, certificates: Path | None = None, take_peer_ports: PortSource = zk.free_ports
    ) -> None:
        self.config = config
        self.home = home
        self.certificates = certificates
        # A null server starts its two peers itself, and takes all clients.
        self.ports = zk.free_ports(1 if config.is_null else config.size)
        self.client_ports = zk.free_ports(config.size) if certificates else self.ports
        self.processes: list[subprocess.Popen[bytes]] = []
        # Additional environment variables for each server, by client port.
        self.environments: dict[int, dict[str, str]] = {}
        # If this list is not empty, the servers of zk-agent export their metrics on these ports.
        self.metrics_ports: list[int] = []
        self.zoo_cfg = ZOO_CFG
        self.peer_ports = take_peer_ports(config.size)
        if config.size > 1:
            for number, quorum in enumerate(self.peer_ports, 1):
                [election] = take_peer_ports(1)
                self.zoo_cfg += f"server.{number}=127.0.0.1:{quorum}:{election}\n"

    def start(self, setting: str = "") -> float:
        """Starts with the data that is there. Returns the milliseconds until each server has answered a request."""
        commands = [self._prepare(number, port, setting) for number, port in enumerate(self.ports, 1)]
        cores = host.SERVER_CORE if self.config.is_pinned else host.ALL_CORES
        began_s = time.monotonic()
        with (self.home / "output").open("ab") as output:
            for port, command in zip(self.ports, commands, strict=True):
                environment = os.environ | self.environments.get(port, {})
                pinned = host.on_cores(cores, *command)
                self.processes.append(subprocess.Popen(pinned, env=environment, stdout=output, stderr=output))
        # The pauses of zk.wait are longer than a start.
        while not all(map(self._answers, self.ports)):
            if time.monotonic() - began_s > START_S_MAX or not self.are_running():
                last_lines = (self.home / "output").read_text(errors="replace").splitlines()[-10:]
                raise host.BenchError("\n".join(["the server did not start", *last_lines]))
            time.sleep(0.001)
        return (time.monotonic() - began_s) * 1e3

    def stop(self) -> None:
        for process in self.processes:
            process.terminate()
            process.wait(zk.DEADLINE_S)
        self.processes.clear()

    def close(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()
        self.processes.clear()

    def are_running(self) -> bool:
        return all(process.poll() is None for process in self.processes)

    def pin(self, cores: list[int]) -> None:
        if self.config.is_pinned:
            for process in self.processes:
                host.move_to_cores(cores, process.pid)

    def data_directory(self, number: int) -> Path:
        return self.home / str(number)

    def resident_mib(self) -> float:
        return sum(host.resident_bytes(process.pid) for process in self.processes) / 2**20

    def znode_count(self) -> int:
        if found := re.search(r"Node count: (\d+)", zk.ask(self.ports[0], "srvr")):
            return int(found[1])
        raise host.BenchError("the server did not report its znode count")

    def snapshots(self) -> set[Path]:
        return {*self.home.rglob("snapshot-" + "[0-9a-f]" * 16), *self.home.rglob("version-2/snapshot.*")}

    def addresses(self) -> list[str]:
        """Returns the addresses for clients, that of the leader last."""
        ports = sorted(zip(map(self._leads, self.ports), self.client_ports, strict=True))
        return [f"127.0.0.1:{port}" for _, port in ports]

    def _answers(self, port: int) -> bool:
        return answers(port)

    def _leads(self, port: int) -> bool:
        return not self.config.is_null and zk.mode(port) == "leader"

    def _prepare(self, number: int, port: int, setting: str) -> list[object]:
        """Writes the files of one server, and returns its command."""
        data = self.data_directory(number)
        zoo_cfg = self.home / f"{number}.cfg"
        data.mkdir(parents=True, exist_ok=True)
        if self.config.is_null:
            log = ["-f", self.home] if self.config.server == "nullsync" else []
            peers = ["-m", "ensemble", "-q", self.peer_ports[0]] if self.config.size > 1 else []
            return [host.BIN / "nullserver", "-s", f"127.0.0.1:{port}", *log, *peers]
        (data / "myid").write_text(f"{number}\n")
        if self.certificates:
            setting = TLS_CFG.format(port=self.client_ports[number - 1], folder=self.certificates) + setting
        if self.config.is_agent and self.config.has_linearizable_reads:
            setting = f"agent.linearizableReads=true\n{setting}"
        if self.metrics_ports:
            setting = METRICS_CFG.format(port=self.metrics_ports[number - 1]) + setting
        zoo_cfg.write_text(f"{self.zoo_cfg}dataDir={data}\nclientPort={port}\n{setting}\n")
        if self.config.is_agent:
            return [self.config.agent, "--config", zoo_cfg]
        heap = "4g" if self.config.size == 1 else "2g"
        jars = CLASS_PATHS[self.config.server]
        return ["java", f"-Xms{heap}", f"-Xmx{heap}", *JAVA_FLAGS.split(), "-cp", jars, JAVA_MAIN, zoo_cfg]
