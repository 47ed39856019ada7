"""The suite `sweep`: searches workloads drawn by seed for those in which zk-agent is slower than another system."""

import contextlib
import json
import subprocess
import sys
from dataclasses import dataclass

from host_certificate import issue_certificates

from . import delays, host, jobs, sweep_report
from .samples import Sample, summarize
from .servers import Servers
from .settings import Settings
from .sweep_report import RATES, RATIOS, SYNC_SHARES
from .turn import Results

WARMUP_SEED = 0
JVM_WARMUP_S = 30
# These durations are multiples of --sweep-seconds.
LEAD_IN = 0.25
BEFORE_CHANGE, AFTER_CHANGE = 1, 2
QUIET_S = 0.1
# A first pair is repeated unless it exceeds the goal by this factor.
FIRST_PAIR_MARGIN = 1.1


@dataclass(frozen=True)
class Workload:
    """The conditions that jobs/seeds.go draws for a seed."""

    seed: int
    name: str
    has_tls: bool
    # The arguments of DelayedDevices.set_delays. A second element replaces the first one during the run.
    delays: list[dict[str, int]]

    def __str__(self) -> str:
        return f"{self.seed}: {self.name}"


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
            ensembles = [jobs.start(stack, config, certificates, devices) for config in configs]
            search = Search(settings, devices, ensembles)
            search.warm_up()
            for workload in workloads:
                if workload.has_tls == has_tls:
                    search.record(workload, results)


@dataclass
class Search:
    """Measures workloads on running ensembles, of which the first is ours."""

    settings: Settings
    devices: delays.DelayedDevices
    ensembles: list[Servers]

    def warm_up(self) -> None:
        for servers in self.ensembles:
            print(f"warming up: sweep, {servers.config}", file=sys.stderr)
            seconds = jobs.WARMUP_S if servers.config.is_agent else JVM_WARMUP_S
            servers.pin(host.ALL_CORES)
            self._run_clients(servers, WARMUP_SEED, 0, seconds)
            servers.pin(host.SERVER_CORE)

    def record(self, workload: Workload, results: Results) -> None:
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
        """Returns the samples of each round. Later rounds include only the systems that seem to be ahead."""
        ours, *others = self.ensembles
        ratios: dict[Servers, list[Sample]] = {servers: [] for servers in others}
        rounds = []
        for number in range(self.settings.job_rounds):
            order = [ours, *others] if (workload.seed + number) % 2 else [*reversed(others), ours]
            measured = {servers: self._measure(workload, servers) for servers in order}
            our_rate, sync_share = measured[ours]
            for servers in others:
                rate, _ = measured[servers]
                other_cores = max(our_rate.other_cores, rate.other_cores)
                ratios[servers].append(Sample(RATIOS, rate.row, rate.column, our_rate.value / rate.value, other_cores))
            rates = [rate for rate, _ in measured.values()]
            rounds.append([*rates, sync_share, *(ratios[servers][-1] for servers in others)])
            others = [servers for servers in others if needs_another_pair(ratios[servers])]
            if not others:
                break
        return rounds

    def _measure(self, workload: Workload, servers: Servers) -> tuple[Sample, Sample]:
        """Returns the rate, and the share of `sync` on the leader."""
        seconds = self.settings.sweep_seconds
        first, *later = workload.delays
        self.devices.set_delays(**first)
        host.pause(self.settings.time_s(seconds), QUIET_S)
        others = host.OtherLoad([*servers.processes, *self.devices.processes])
        lead_in, length = (BEFORE_CHANGE, AFTER_CHANGE) if later else (LEAD_IN, 1)
        rate, sync_share = self._run_clients(servers, workload.seed, lead_in * seconds, length * seconds, *later)
        cell = str(workload), servers.config.label
        return Sample(RATES, *cell, rate, others.cores()), Sample(SYNC_SHARES, *cell, sync_share)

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


def needs_another_pair(ratios: list[Sample]) -> bool:
    """One good pair is not enough to outweigh a bad or doubtful one."""
    margin = FIRST_PAIR_MARGIN if len(ratios) == 1 else 1
    return len(ratios) == 2 or summarize(ratios)[0] < margin * sweep_report.goal(ratios[0].column)
