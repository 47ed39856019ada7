"""The suite `sweep`: searches workloads drawn by seed for those in which zk-agent is slower than another system.

A result must not depend on the log segments that earlier seeds have left. Each sample of a young zk-agent therefore
gets new servers and disks. ZooKeeper never reuses a log file, so it keeps running, and its JVM stays warm.
"""

import contextlib
import http.client
import json
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

import zk
from host_certificate import issue_certificates

from . import aging, delays, host, jobs, sweep_report
from .samples import Sample, summarize
from .servers import Servers
from .settings import Settings
from .sweep_report import AGED, RATES, RATIOS, READ_LIMIT_SHARES, SYNC_SHARES, YOUNG
from .turn import Results

WARMUP_SEED = 0
JVM_WARMUP_S = 30
# With the default --sweep-seconds, a sample has time for this many commits, even if each takes the longest path.
COMMITS_MIN = 25
# That path leads through a follower, and to blocks that need two more writes to the file system's journal.
COMMIT_ROUND_TRIPS, COMMIT_WRITES = 2, 3
# A lead-in has this share of the sample's duration.
LEAD_IN = 0.25
# These durations are multiples of --sweep-seconds.
BEFORE_CHANGE, AFTER_CHANGE = 1, 2
# Without purging, even a long sample never reuses a segment. This is also ZooKeeper's default.
STAY_YOUNG = "autopurge.purgeInterval=0"
QUIET_S, PAUSE_S_MAX = 0.1, 0.3


@dataclass(frozen=True)
class Workload:
    """The conditions that jobs/seeds.go draws for a seed."""

    seed: int
    name: str
    has_tls: bool
    # The arguments of DelayedDevices.set_delays. A second element replaces the first one during the run.
    delays: list[dict[str, int]]
    sessions: int
    writes_much: bool
    can_reach_read_limit: bool
    is_aged: bool = False

    def durations(self) -> tuple[float, float]:
        """Returns the lengths of the lead-in and the sample, as multiples of --sweep-seconds."""
        lengths = [
            max(1, COMMITS_MIN * (COMMIT_ROUND_TRIPS * each["round_trip_us"] + COMMIT_WRITES * each["write_us"]) / 1e6)
            for each in self.delays
        ]
        if len(lengths) == 1:
            return LEAD_IN * lengths[0], lengths[0]
        return max(BEFORE_CHANGE, LEAD_IN * lengths[0]), max(AFTER_CHANGE, lengths[1])

    def __str__(self) -> str:
        age = f" {AGED if self.is_aged else YOUNG}" if self.writes_much else ""
        return f"{self.seed}{age}: {self.name}"


def describe(seed: int) -> Workload:
    return Workload(seed, **json.loads(subprocess.check_output([host.BIN / "jobs", f"-seed={seed}", "-describe"])))


def sweep(settings: Settings, results: Results) -> None:
    configs = jobs.systems("sweep", settings)
    if configs[0].server != "ours":
        raise host.BenchError("add 'ours' to --systems")
    for config in configs:
        if config.is_agent:
            for stream in sys.stderr, results.raw:
                print(f"# {config.server} is {config.agent}", file=stream)
    workloads = list(map(describe, settings.seeds))
    # Only TLS needs other servers, because the delays can change while they run.
    for has_tls in sorted({workload.has_tls for workload in workloads}):
        with contextlib.ExitStack() as stack:
            devices = delays.DelayedDevices(stack)
            certificates = jobs.new_home(stack) if has_tls else None
            if certificates:
                issue_certificates(certificates)
            ensembles = [Servers(config, jobs.new_home(stack), certificates, devices.take_ports) for config in configs]
            for servers in ensembles:
                if servers.config.is_agent:
                    servers.metrics_ports = zk.free_ports(servers.config.size)
            search = Search(settings, devices, ensembles)
            search.run(stack, [workload for workload in workloads if workload.has_tls == has_tls], results)


@dataclass
class Search:
    """Measures workloads on several ensembles, of which the first is ours. The delays apply only during a sample."""

    settings: Settings
    devices: delays.DelayedDevices
    ensembles: list[Servers]
    # ZooKeeper's rates so far, by seed.
    peer_rates: dict[int, list[Sample]] = field(default_factory=dict)

    def run(self, stack: contextlib.ExitStack, workloads: list[Workload], results: Results) -> None:
        for servers in self.ensembles:
            if not servers.config.is_agent:
                print(f"warming up: sweep, {servers.config}", file=sys.stderr)
                self._start(stack, servers)
        for workload in workloads:
            self._record(workload, results)

        aged_workloads = [replace(workload, is_aged=True) for workload in workloads if workload.writes_much]
        for servers in self.ensembles:
            if aged_workloads and servers.config.is_agent:
                self._start(stack, servers)
                aging.age(self.settings, servers)
        for workload in aged_workloads:
            self._record(workload, results)

    def _start(self, stack: contextlib.ExitStack, servers: Servers, setting: str = "") -> None:
        """Starts the servers on new disks, and warms them up."""
        jobs.launch(stack, servers, self.devices, aging.configuration(self.settings) + setting)
        servers.pin(host.ALL_CORES)
        self._run_clients(servers, WARMUP_SEED, 0, jobs.WARMUP_S if servers.config.is_agent else JVM_WARMUP_S)
        servers.pin(host.SERVER_CORE)

    def _record(self, workload: Workload, results: Results) -> None:
        """Records a workload only when it is complete, so that an interrupted run has no unconfirmed suspect."""
        try:
            rounds = self._compare(workload)
        except host.BenchError as error:
            if not all(servers.are_running() for servers in self.ensembles):
                raise host.BenchError(f"a server has exited during seed {workload}") from error
            results.fail(f"sweep, seed {workload}: {error}")
            return
        for number, samples in enumerate(rounds, 1):
            for sample in samples:
                results.add(number, sample)
        [result] = sweep_report.seed_results([sample for samples in rounds for sample in samples])
        print(result, file=sys.stderr)

    def _compare(self, workload: Workload) -> list[list[Sample]]:
        """Returns the samples of each round. Later rounds repeat only the pairs that missed their goal in the first."""
        ours, *others = self.ensembles
        rounds = []
        for number in range(self.settings.job_rounds):
            order = [ours, *others] if (workload.seed + number) % 2 else [*reversed(others), ours]
            if workload.is_aged and number == 0:
                measured = self._screen_aged(workload, order)
            else:
                measured = {servers: self._measure(workload, servers) for servers in order}
            our_rate, *shares = measured[ours]
            ratios = {}
            for servers in others:
                rate = measured[servers][0]
                if not servers.config.is_agent:
                    self.peer_rates.setdefault(workload.seed, []).append(rate)
                other_cores = max(our_rate.other_cores, rate.other_cores)
                ratios[servers] = Sample(RATIOS, rate.row, rate.column, our_rate.value / rate.value, other_cores)
            rounds.append([*(samples[0] for samples in measured.values()), *shares, *ratios.values()])
            if number == 0:
                others = [servers for servers, ratio in ratios.items() if ratio.value < sweep_report.goal(ratio.column)]
            if not others:
                break
        return rounds

    def _screen_aged(self, workload: Workload, order: list[Servers]) -> dict[Servers, list[Sample]]:
        """ZooKeeper does not age, so it is measured again only if we miss the goal against its earlier rate."""
        measured = {servers: self._measure(workload, servers) for servers in order if servers.config.is_agent}
        our_rate = measured[self.ensembles[0]][0].value
        for servers in order:
            if not servers.config.is_agent:
                earlier = self.peer_rates.get(workload.seed)
                if earlier and our_rate >= sweep_report.PEER_GOAL * (rate := summarize(earlier)[0]):
                    measured[servers] = [earlier[0]._replace(row=str(workload), value=rate)]
                else:
                    measured[servers] = self._measure(workload, servers)
        return measured

    def _measure(self, workload: Workload, servers: Servers) -> list[Sample]:
        """Returns the rate, followed by the shares of `sync` on the leader and of the read limit."""
        lead_in, length = (self.settings.sweep_seconds * multiple for multiple in workload.durations())
        reads_metric = servers is self.ensembles[0] and workload.can_reach_read_limit
        with self._prepared(workload, servers):
            paused_s = -backpressure_s(servers) if reads_metric else 0
            others = host.OtherLoad([*servers.processes, *self.devices.processes])
            rate, sync_share = self._run_clients(servers, workload.seed, lead_in, length, *workload.delays[1:])
            other_cores = others.cores()
            if not servers.are_running():
                raise host.BenchError(f"a server of {servers.config} has exited")
            paused_s += backpressure_s(servers) if reads_metric else 0
        # The metric includes the requests that were still in flight when the sample ended.
        paused_share = min(1, paused_s / workload.sessions / self.settings.time_s(lead_in + length))
        cell = str(workload), servers.config.label
        return [
            Sample(RATES, *cell, rate, other_cores),
            Sample(SYNC_SHARES, *cell, sync_share),
            Sample(READ_LIMIT_SHARES, *cell, paused_share),
        ]

    @contextlib.contextmanager
    def _prepared(self, workload: Workload, servers: Servers) -> Iterator[None]:
        """Provides the servers at the workload's age, with its first delays."""
        with contextlib.ExitStack() as stack:
            if servers.config.is_agent and not workload.is_aged:
                self._start(stack, servers, STAY_YOUNG)
            if servers.config.is_agent and workload.writes_much:
                aging.use_up_prepared_segments(self.settings, servers)
            else:
                host.pause(self.settings.time_s(PAUSE_S_MAX), QUIET_S)
            stack.callback(self.devices.set_delays, 0, 0)
            self.devices.set_delays(**workload.delays[0])
            yield

    def _run_clients(
        self, servers: Servers, seed: int, lead_in_s: float, seconds: float, later_delays: dict[str, int] | None = None
    ) -> tuple[float, float]:
        options = {
            "servers": ",".join(servers.addresses()),
            "tls": servers.certificates or "",
            "seed": seed,
            "lead-in": f"{self.settings.time_s(lead_in_s):f}s",
            "time": f"{self.settings.time_s(seconds):f}s",
        }
        with subprocess.Popen(jobs.client_command(options), stdout=subprocess.PIPE, text=True) as clients:
            assert clients.stdout
            try:
                if clients.stdout.readline() and later_delays:
                    self.devices.set_delays(**later_delays)
                figures = clients.stdout.read()
                clients.wait()
            finally:
                clients.kill()
        if clients.returncode:
            raise host.BenchError(f"the clients of {servers.config} exited with code {clients.returncode}")
        rate, sync_share = map(float, figures.split())
        return rate, sync_share


def backpressure_s(servers: Servers) -> float:
    """Returns the total time for which the servers have held back requests."""
    total_s = 0.0
    for port in servers.metrics_ports:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, zk.DEADLINE_S)) as connection:
            connection.request("GET", "/metrics")
            found = re.search(rb"backpressure_seconds_sum (\S+)", connection.getresponse().read())
        if not found:
            raise host.BenchError(f"{servers.config} does not report backpressure_seconds")
        total_s += float(found[1])
    return total_s
