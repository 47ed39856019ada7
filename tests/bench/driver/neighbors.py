"""The suite `neighbors`: the latency of quiet clients while another application floods the ensemble."""

import contextlib
import os
import re
import subprocess
from pathlib import Path

import zk
from host_certificate import issue_certificates

from . import delays, host, jobs
from .floods import FLOODS, LARGE, QUIET, SETUPS, SMALL, WIDE
from .servers import Servers
from .settings import Settings
from .turn import Figures, Results, Turn, parse_figures

QUIET_PER_S = 100
# This is the shortest timeout that the servers grant, so a quiet session expires as easily as possible.
QUIET_TIMEOUT_MS = 4000
WARMUP_S = 0.5
JVM_WARMUP_S = 15


class Generator:
    """A running rawload process."""

    def __init__(self, servers: Servers, address: str, options: str, is_quiet: bool = False) -> None:
        program = host.BIN / ("rawload-tls" if servers.certificates else "rawload")
        environment = os.environ.copy()
        if servers.certificates:
            environment["CLIENT_PEM"] = str(servers.certificates / "host.pem")
        # A quiet client must not wait for the flood's generator, which uses the same core.
        priority = ["chrt", "--fifo", "2"] if is_quiet else []
        command = host.on_cores(host.GENERATOR_CORE, *priority, program, "-s", address, *options.split())
        self.options = options
        self.process = subprocess.Popen(
            command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
        )

    def figures(self) -> Figures:
        """Waits for the result. An error reply, a lost connection or an expired session is a failure."""
        output, errors = self.process.communicate()
        if self.process.returncode:
            raise host.BenchError(f"rawload {self.options}: {errors.strip()}")
        return parse_figures(output)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


def neighbors(settings: Settings, results: Results) -> None:
    for name in settings.setups:
        setup = SETUPS[name]
        with contextlib.ExitStack() as stack:
            devices = delays.DelayedDevices(stack)
            certificates = jobs.new_home(stack) if setup.has_tls else None
            if certificates:
                issue_certificates(certificates)
            configs = jobs.systems("neighbors", settings)
            ensembles = [jobs.start(stack, config, certificates, devices, setup.setting) for config in configs]
            for servers in ensembles:
                warm_up(settings, servers)
            devices.set_delays(setup.round_trip_us, setup.write_us)
            for turn in jobs.turns(f"neighbors, {name}", settings, results, ensembles, jobs.measured_rounds(settings)):
                for flood in settings.floods:
                    try:
                        measure(turn, name, flood, devices)
                    except host.BenchError as error:
                        turn.fail(host.BenchError(f"{name}, {flood}: {error}"))


def warm_up(settings: Settings, servers: Servers) -> None:
    addresses = ",".join(servers.addresses())
    servers.pin(host.ALL_CORES)
    for subtree in f"{QUIET} -b 10", f"{SMALL} -b 50", f"{WIDE} -b 50", f"{LARGE} -b 1":
        Generator(servers, servers.addresses()[0], f"-m load -p 10 {subtree}").figures()
    seconds = settings.time_s(WARMUP_S if servers.config.is_agent else JVM_WARMUP_S)
    Generator(servers, addresses, f"-m mixed -x 0.5 -c 12 -p 10 -w 0 -d {seconds} {SMALL}").figures()
    servers.pin(host.SERVER_CORE)


def measure(turn: Turn, setup_name: str, flood: str, devices: delays.DelayedDevices) -> None:
    servers = turn.servers
    setup = SETUPS[setup_name]
    addresses = servers.addresses()
    flooded = [addresses[index] for index in setup.flooded]
    pid = servers.processes[servers.client_ports.index(int(flooded[0].partition(":")[2]))].pid
    if setup.has_priority:
        os.sched_setscheduler(pid, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(1))
    warmup_s = turn.settings.time_s(WARMUP_S)
    seconds = turn.settings.time_s(turn.settings.seconds)
    epoch_before = epoch(servers)
    running_before_ns, waiting_before_ns = scheduler_times_ns(pid)
    others = host.OtherLoad([*servers.processes, *devices.processes])

    figures = {}
    with contextlib.ExitStack() as stack:
        quiet = {}
        for place, address in ("same server", flooded[0]), ("other server", addresses[1]):
            for action, mode in ("read", "get"), ("write", "set"):
                options = f"-m {mode} -R {QUIET_PER_S} -t {QUIET_TIMEOUT_MS} -w {2 * warmup_s} -d {seconds} {QUIET}"
                client = stack.enter_context(contextlib.closing(Generator(servers, address, options, is_quiet=True)))
                quiet[f"{action} p99 on the {place}, ms"] = client
        if FLOODS[flood]:
            options = f"{FLOODS[flood]} -w {warmup_s} -d {warmup_s + seconds}"
            figures["flood, ops/s"] = Generator(servers, ",".join(flooded), options).figures()["ops_s"]
        for figure, client in quiet.items():
            figures[figure] = client.figures()["p99_us"] / 1000

    if epoch(servers) != epoch_before:
        raise host.BenchError("the flood caused an election")
    if servers.config.is_agent:
        running_ns, waiting_ns = scheduler_times_ns(pid)
        waited_ns = waiting_ns - waiting_before_ns
        busy_ns = waited_ns + running_ns - running_before_ns
        figures["share of a turn spent waiting for the CPU, %"] = 100 * waited_ns / busy_ns
    other_cores = others.cores()
    for figure, value in figures.items():
        turn.record(f"neighbors, {setup_name}: {figure}", flood, value, other_cores)


def epoch(servers: Servers) -> int:
    if found := re.search(r"Zxid: (0x\w+)", zk.ask(servers.ports[0], "srvr")):
        return int(found[1], 16) >> 32
    raise host.BenchError("a server has lost its quorum")


def scheduler_times_ns(pid: int) -> tuple[int, int]:
    """Returns how long the main thread, which runs the event loop, has run and has waited for a CPU."""
    running_ns, waiting_ns, _ = map(int, Path(f"/proc/{pid}/schedstat").read_text().split())
    return running_ns, waiting_ns
