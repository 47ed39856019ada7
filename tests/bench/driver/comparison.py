"""Compares zk-agent with the better of its peers in the application workloads."""

from dataclasses import dataclass
from statistics import geometric_mean

from .samples import Sample, by_row_and_column, summarize
from .workloads import COMPARED_WORKLOADS

RATE = "ops/s"
P99 = "p99, µs"
PEERS = ("zookeeper", "etcd")
SYSTEM_NAMES = {
    "ours": "zk-agent",
    "previous": "previous",
    "zookeeper": "ZooKeeper",
    "etcd": "etcd",
    "nullsync": "null servers",
}
SUITE_TITLES = {"cloud": "Cloud network and disks", "jobs": "Loopback and local disk"}


@dataclass(frozen=True)
class WorkloadResult:
    """The medians of one workload, by system."""

    name: str
    rates: dict[str, float]
    p99_us: dict[str, float]

    def ratio(self, system: str, others: tuple[str, ...] = PEERS) -> float | None:
        """Returns the system's rate divided by the best rate of the others, if both were measured."""
        best = max(self.rates.get(other, 0) for other in others)
        return self.rates[system] / best if best and system in self.rates else None

    def peers_with_better_p99(self) -> list[str]:
        return [peer for peer in PEERS if peer in self.p99_us and self.p99_us[peer] < self.p99_us.get("ours", 0)]


def system_of(column: str) -> str:
    """Returns the system of a column in the raw results, where ZooKeeper has labels such as zk39 and zk3.10.0."""
    label = column.partition("-")[0]
    return "zookeeper" if label.startswith("zk") else label


def workload_results(suite: str, samples: list[Sample]) -> list[WorkloadResult]:
    rates = medians(f"{suite}: {RATE}", samples)
    p99_us = medians(f"{suite}: {P99}", samples)
    return [WorkloadResult(name, rates[name], p99_us.get(name, {})) for name in COMPARED_WORKLOADS if name in rates]


def mean_ratio(system: str, results: list[WorkloadResult]) -> float | None:
    ratios = [ratio for result in results if (ratio := result.ratio(system))]
    return geometric_mean(ratios) if ratios else None


def medians(table: str, samples: list[Sample]) -> dict[str, dict[str, float]]:
    rows = by_row_and_column([sample for sample in samples if sample.table == table])
    return {
        row: {system_of(column): summarize(cell)[0] for column, cell in cells.items()} for row, cells in rows.items()
    }
