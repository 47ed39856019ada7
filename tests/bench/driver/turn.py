"""The turn of one configuration in one round: runs generators, and records their figures."""

import os
import subprocess
import sys
from dataclasses import dataclass, field
from typing import TextIO

from . import host
from .samples import FAILURE_MARK, Sample
from .servers import Servers
from .settings import Row, Settings

PAUSE_S_MAX = 5
Figures = dict[str, float]


def parse_figures(output: str) -> Figures:
    return {name: float(value) for name, value in (pair.split("=") for pair in output.split())}


@dataclass
class Results:
    raw: TextIO
    samples: list[Sample] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)

    def add(self, round_number: int, sample: Sample) -> None:
        self.samples.append(sample)
        print(round_number, *sample, sep="\t", file=self.raw, flush=True)

    def fail(self, message: str) -> None:
        """Records a failed measurement, so that both this run and a later --report fail."""
        self.failures.append(message)
        print(message, file=sys.stderr)
        print(FAILURE_MARK + " ".join(message.splitlines()), file=self.raw, flush=True)


@dataclass
class Turn:
    settings: Settings
    round: int
    servers: Servers
    results: Results

    def pause(self) -> None:
        host.pause(self.settings.count(PAUSE_S_MAX))

    def run(self, row: Row, options: str = "", program: str = "rawload", **environment: str) -> Figures:
        """Runs a generator in the servers' home. The row's own options override `options`."""
        hosts = ",".join(f"127.0.0.1:{port}" for port in self.servers.ports)
        pids = ",".join(str(process.pid) for process in self.servers.processes)
        load = f"-m {row.mode} -c {row.connections} -p {row.depth} -S {self.round} {options} {row.options}"
        cores = host.GENERATOR_CORE if self.servers.config.is_pinned else host.ALL_CORES
        command = host.on_cores(cores, host.BIN / program, "-s", hosts, "-P", pids, *load.split())
        done = subprocess.run(
            command, cwd=self.servers.home, env=os.environ | environment, capture_output=True, text=True, check=False
        )
        if done.returncode:
            raise host.BenchError(f"{row}: {done.stderr.strip()} (status {done.returncode})")
        print("#", self.servers.config, program, *load.split(), *done.stdout.split(), file=self.results.raw)
        return parse_figures(done.stdout)

    def record(self, table: str, row: object, value: float, other_cores: float = 0, column: str = "") -> None:
        self.results.add(self.round, Sample(table, str(row), column or str(self.servers.config), value, other_cores))

    def record_figures(self, table: str, figures: Figures, **rows: str) -> None:
        """Each keyword names a figure of the generator, and gives its row."""
        for name, row in rows.items():
            self.record(table, row, figures[name], figures["other_cores"])

    def fail(self, error: Exception) -> None:
        self.results.fail(f"round {self.round}, {self.servers.config}: {error}")
