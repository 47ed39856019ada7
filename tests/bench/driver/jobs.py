"""The suites of applications' jobs. Their ensembles run side by side through all rounds, so that a JVM stays warm."""

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import zk

from . import host
from .etcd import Etcd
from .report import JOBS_TABLE
from .servers import Servers
from .settings import Config, Settings
from .turn import Results, Turn

SOURCES = host.ROOT / "tests/bench/jobs"
ZOOKEEPERS = [Config(server, 3, is_pinned=True) for server in ("ours", "zk39")]
ALL = [*ZOOKEEPERS, Config("etcd", 3, is_pinned=True)]
# The least that the client, the sockets and the disk need, for the jobs that need no state.
NULL, NULL_JOBS = Config("nullsync", 3, is_pinned=True), "lone|sync|write|Kafka"
OTHER_TABLE = "further jobs, a second"
SERVICES_JOB, TLS_JOBS = "services watch each other", "lone|30 writers|read of"
SERVICES, PARTITIONS = 1000, 2000
WARMUP_ROUNDS = 2
# Seconds of a job in those rounds. A JVM compiles meanwhile.
WARMUP_S = {"ours": 1, "etcd": 1, "zk39": 6, "nullsync": 0}
RUN_S_MAX = 3600


def build() -> None:
    """Builds etcd and the clients."""
    go = shutil.which(host.ZKPEER / "go/env/bin/go") or shutil.which("go")
    # Since 1.21 Go has this setting, and fetches the version that a module needs.
    if not go or not subprocess.check_output([go, "env", "GOTOOLCHAIN"]).strip():
        raise host.BenchError("etcd and the clients need Go 1.21 or newer; install it, or run tests/setup.sh")
    subprocess.check_call([go, "build", "-buildvcs=false", "-o", f"{host.BIN}/", "./..."], cwd=SOURCES)


def start(stack: contextlib.ExitStack, config: Config, certificates: Path | None = None) -> Servers:
    home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="data-", dir=host.WORK)))
    servers = (Etcd if config.server == "etcd" else Servers)(config, home, certificates)
    stack.callback(servers.close)
    servers.start()
    return servers


def turns(suite: str, settings: Settings, results: Results, ensembles: list[Servers]) -> Iterator[Turn]:
    """Rounds below 1 only warm up."""
    for number in range(1 - settings.count(WARMUP_ROUNDS), settings.job_rounds + 1):
        for servers in ensembles:
            stage = f"round {number} of {settings.job_rounds}" if number > 0 else "warming up"
            print(f"{stage}: {suite}, {servers.config}", file=sys.stderr)
            os.sync()
            turn = Turn(settings, number, servers, results)
            turn.pause()
            yield turn


def run_jobs(turn: Turn, only: str = "") -> None:
    """`only` is a regular expression for the names of the jobs."""
    servers, settings = turn.servers, turn.settings
    seconds = settings.time_s(settings.seconds if turn.round > 0 else WARMUP_S[servers.config.server])
    options = [f"-servers={','.join(servers.addresses())}", f"-etcd={isinstance(servers, Etcd)}"]
    options += [f"-time={seconds:f}s", f"-services={settings.count(SERVICES)}"]
    options += [f"-tls={servers.certificates or ''}", f"-only={only}"]
    command = host.on_cores(host.GENERATOR_CORE, host.BIN / "jobs", *options)
    others = host.OtherLoad(servers.processes)
    done = subprocess.run(command, capture_output=True, text=True, timeout=RUN_S_MAX, check=False)
    other_cores = others.cores()
    if done.returncode:
        turn.fail(host.BenchError(done.stderr.strip()))
    for job, *figures in (line.split("\t") for line in done.stdout.splitlines() if turn.round > 0):
        rates = OTHER_TABLE if servers.certificates or job == SERVICES_JOB else JOBS_TABLE
        for table, figure in zip(
            (rates, "jobs, p50, µs", "jobs, p99, µs", "jobs, load of the clients' core"), figures, strict=True
        ):
            turn.record(table, f"TLS: {job}" if servers.certificates else job, float(figure), other_cores)


def jobs(settings: Settings, results: Results) -> None:
    with contextlib.ExitStack() as stack:
        for turn in turns("jobs", settings, results, [start(stack, config) for config in (*ALL, NULL)]):
            run_jobs(turn, NULL_JOBS if turn.servers.config == NULL else "")


def issue_certificates(folder: Path) -> None:
    """Makes a CA, and one certificate for all servers and clients."""
    request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
    leaf = "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1 -CA ca.pem -CAkey ca.key"
    for options in "-subj /CN=ca -keyout ca.key -out ca.pem", f"-subj /CN=host -keyout host.pem -out host.pem {leaf}":
        subprocess.run(f"{request} {options}".split(), cwd=folder, capture_output=True, check=True)


def tls(settings: Settings, results: Results) -> None:
    with contextlib.ExitStack() as stack:
        certificates = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=host.WORK)))
        issue_certificates(certificates)
        for turn in turns("tls", settings, results, [start(stack, config, certificates) for config in ALL]):
            run_jobs(turn, TLS_JOBS)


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
        ensembles = [start(stack, config) for config in ZOOKEEPERS]
        # Two takeovers are too few requests to warm a JVM up.
        for servers in ensembles:
            run_jobs(Turn(settings, 0, servers, results), "Kafka|lone")
        brokers = {servers: Kafka(stack, servers, partitions) for servers in ensembles}
        for turn in turns("kafka", settings, results, ensembles):
            others = host.OtherLoad([*turn.servers.processes, brokers[turn.servers].process])
            rate = partitions * 1e3 / brokers[turn.servers].take_over_ms()
            if turn.round > 0:
                turn.record(OTHER_TABLE, "partitions that Kafka's controller takes over", rate, others.cores())
