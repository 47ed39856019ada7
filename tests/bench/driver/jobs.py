"""The suites of applications' jobs. Their ensembles run side by side through all rounds, so that a JVM stays warm."""

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import zk
from host_certificate import issue_certificates

from . import host
from .comparison import P99, RATE
from .delays import DelayedDevices
from .etcd import Etcd
from .servers import Servers
from .settings import SYSTEMS, Config, Settings
from .turn import Results, Turn
from .workloads import ALL_WORKLOADS, KAFKA_WARMUP_WORKLOADS, STATEFUL_WORKLOADS, TLS_WORKLOADS

SOURCES = host.ROOT / "tests/bench/jobs"
SYSTEMS_BY_SUITE = {
    "cloud": SYSTEMS,
    "jobs": SYSTEMS,
    "tls": "ours zookeeper etcd",
    "kafka": "ours zookeeper",
    "neighbors": "ours zookeeper",
    "sweep": "ours zookeeper",
    "trace": "ours nullsync",
    "burst": "ours zookeeper",
    "slowdisk": "ours zookeeper",
}
# The clients print these figures for each workload.
CLIENT_FIGURES = (RATE, "p50, µs", P99, "load of the clients' core")
SERVICES, PARTITIONS = 1000, 2000
WARMUP_ROUNDS = 2
# The duration of a workload in a warm-up round. A JVM needs longer, and a minimum for the round, to compile its code.
WARMUP_S = 0.3
JVM_WARMUP_S = 5
JVM_WARMUP_ROUND_S_MIN = 15


@dataclass
class WorkloadRunner:
    """Runs the Go clients, and records their figures in the tables of a suite."""

    suite: str
    workloads: Sequence[str]
    delay_processes: Sequence[subprocess.Popen[bytes]] = ()

    def run(self, turn: Turn) -> None:
        if turn.round > 0:
            self._run_clients(turn, turn.settings.cloud_seconds if self.suite == "cloud" else turn.settings.seconds)
        elif turn.servers.config.server == "zookeeper":
            # The JVM's compiler threads would not keep up on one core.
            turn.servers.pin(host.ALL_CORES)
            self._run_clients(turn, max(JVM_WARMUP_S, JVM_WARMUP_ROUND_S_MIN / len(self.workloads)))
            turn.servers.pin(host.SERVER_CORE)
        else:
            self._run_clients(turn, WARMUP_S)

    def _run_clients(self, turn: Turn, seconds: float) -> None:
        servers = turn.servers
        names = [name for name in self.workloads if not (servers.config.is_null and name in STATEFUL_WORKLOADS)]
        options = {
            "servers": ",".join(servers.addresses()),
            "etcd": isinstance(servers, Etcd),
            "linearizable": servers.config.has_linearizable_reads,
            "null": servers.config.is_null,
            "time": f"{turn.settings.time_s(seconds):f}s",
            "services": turn.settings.count(SERVICES),
            "tls": servers.certificates or "",
            "only": f"^({'|'.join(names)})$",
        }
        others = host.OtherLoad([*servers.processes, *self.delay_processes])
        with subprocess.Popen(client_command(options), stdout=subprocess.PIPE, text=True) as clients:
            try:
                measured = dict(self._read_figures(clients.stdout or ()))
                clients.wait()
            finally:
                clients.kill()
        other_cores = others.cores()
        if clients.returncode or list(measured) != names:
            progress = f"{len(measured)} of {len(names)} workloads"
            turn.fail(host.BenchError(f"the clients exited with code {clients.returncode} after {progress}"))
        if turn.round > 0:
            for name, figures in measured.items():
                for figure, value in figures.items():
                    turn.record(f"{self.suite}: {figure}", name, value, other_cores)

    def _read_figures(self, lines: Iterable[str]) -> Iterator[tuple[str, dict[str, float]]]:
        """The clients print a line at the end of each workload, so the counters are read between workloads."""
        before = self._counters()
        for line in lines:
            after = self._counters()
            name, *values = line.split("\t")
            figures = dict(zip(CLIENT_FIGURES, map(float, values), strict=True))
            yield name, figures | {counter: after[counter] - before[counter] for counter in after}
            before = after

    def _counters(self) -> dict[str, float]:
        if not self.delay_processes:
            return {}
        return {
            "CPU time of the delayed devices, s": sum(host.process_s(process.pid) for process in self.delay_processes),
            "written to all disks, MB": host.written_bytes() / 1e6,
        }


def client_command(options: Mapping[str, object]) -> list[str]:
    arguments = [f"-{name}={value}" for name, value in options.items()]
    return host.on_cores(host.GENERATOR_CORE, host.BIN / "jobs", *arguments)


def systems(suite: str, settings: Settings) -> list[Config]:
    supported = SYSTEMS_BY_SUITE[suite]
    configs = [
        Config(server, 3, is_pinned=True, has_linearizable_reads=settings.linearizable_reads)
        for server in supported.split()
        if server in settings.systems
    ]
    if not configs:
        raise host.BenchError(f"--suites {suite}: add some of '{supported}' to --systems")
    return settings.with_previous(configs)


def build() -> None:
    """Builds etcd and the clients."""
    go = shutil.which("go")
    if not go:
        raise host.BenchError("etcd and the clients need Go 1.27 or newer, but go is not on PATH")
    subprocess.check_call([go, "build", "-buildvcs=false", "-o", f"{host.BIN}/", "./..."], cwd=SOURCES)


def new_home(stack: contextlib.ExitStack) -> Path:
    return Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="data-", dir=host.WORK)))


def start(
    stack: contextlib.ExitStack,
    config: Config,
    certificates: Path | None = None,
    devices: DelayedDevices | None = None,
    setting: str = "",
    environment: dict[str, str] | None = None,
) -> Servers:
    kind = Etcd if config.server == "etcd" else Servers
    servers = kind(config, new_home(stack), certificates, devices.take_ports if devices else zk.free_ports)
    servers.environments = dict.fromkeys(servers.ports, environment or {})
    launch(stack, servers, devices, setting)
    return servers


def launch(stack: contextlib.ExitStack, servers: Servers, devices: DelayedDevices | None, setting: str) -> None:
    """Runs the servers until the stack is closed. With `devices`, they start on new disks."""
    if devices:
        for number in range(1, servers.config.size + 1):
            devices.mount_disk(servers.data_directory(number), stack)
    stack.callback(servers.close)
    servers.start(setting)


def warmup_rounds(settings: Settings) -> range:
    """Rounds below 1 only warm up."""
    return range(1 - settings.count(WARMUP_ROUNDS), 1)


def measured_rounds(settings: Settings) -> range:
    return range(1, settings.job_rounds + 1)


def turns(
    suite: str, settings: Settings, results: Results, ensembles: list[Servers], rounds: range | None = None
) -> Iterator[Turn]:
    """Gives each ensemble a turn in each of the rounds, which default to all rounds."""
    for number in [*warmup_rounds(settings), *measured_rounds(settings)] if rounds is None else rounds:
        # The order alternates, so that a system does not always follow the same other system.
        for servers in ensembles if number % 2 else [ensembles[0], *reversed(ensembles[1:])]:
            stage = f"round {number} of {settings.job_rounds}" if number > 0 else "warming up"
            print(f"{stage}: {suite}, {servers.config}", file=sys.stderr)
            turn = Turn(settings, number, servers, results)
            if number > 0:
                os.sync()
                turn.pause()
            yield turn


def jobs(settings: Settings, results: Results) -> None:
    runner = WorkloadRunner("jobs", settings.selected(ALL_WORKLOADS))
    with contextlib.ExitStack() as stack:
        for turn in turns("jobs", settings, results, [start(stack, config) for config in systems("jobs", settings)]):
            runner.run(turn)


def tls(settings: Settings, results: Results) -> None:
    runner = WorkloadRunner("tls", settings.selected(TLS_WORKLOADS))
    with contextlib.ExitStack() as stack:
        certificates = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=host.WORK)))
        issue_certificates(certificates)
        ensembles = [start(stack, config, certificates) for config in systems("tls", settings)]
        for turn in turns("tls", settings, results, ensembles):
            runner.run(turn)


class Kafka:
    """Two brokers in one process, connected to a follower."""

    def __init__(self, stack: contextlib.ExitStack, servers: Servers, partitions: int) -> None:
        # Kafka's own files are in memory, so that it does not share the servers' disk.
        home = stack.enter_context(tempfile.TemporaryDirectory(prefix="kafka-", dir="/dev/shm"))
        java = ["java", "-Xmx2g", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", host.ZKPEER / "kafka/*"]
        arguments = [SOURCES / "KafkaTakeover.java", servers.addresses()[0], partitions, *zk.free_ports(2)]
        command, pipe = host.on_cores(host.GENERATOR_CORE, *java, *arguments), subprocess.PIPE
        self.log = servers.home / "kafka-output"
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(command, bufsize=0, cwd=home, stdin=pipe, stdout=pipe, stderr=log)
        stack.callback(stack.enter_context(self.process).kill)

    def take_over_ms(self) -> int:
        if self.process.stdin and self.process.stdout:
            with contextlib.suppress(BrokenPipeError, ValueError):
                self.process.stdin.write(b"\n")
                return int(self.process.stdout.readline())
        raise host.BenchError("\n".join(["Kafka has failed", *self.log.read_text().splitlines()[-20:]]))


def kafka(settings: Settings, results: Results) -> None:
    partitions = settings.count(PARTITIONS)
    with contextlib.ExitStack() as stack:
        ensembles = [start(stack, config) for config in systems("kafka", settings)]
        # Two takeovers are too few requests to warm a JVM up.
        for servers in ensembles:
            WorkloadRunner("kafka", KAFKA_WARMUP_WORKLOADS).run(Turn(settings, 0, servers, results))
        brokers = {servers: Kafka(stack, servers, partitions) for servers in ensembles}
        for turn in turns("kafka", settings, results, ensembles):
            others = host.OtherLoad([*turn.servers.processes, brokers[turn.servers].process])
            rate = partitions * 1e3 / brokers[turn.servers].take_over_ms()
            if turn.round > 0:
                turn.record(f"kafka: {RATE}", "partitions that Kafka's controller takes over", rate, others.cores())
