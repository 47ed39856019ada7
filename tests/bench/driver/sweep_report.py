"""Summarizes the samples of the suite `sweep`."""

from collections.abc import Iterator
from dataclasses import dataclass
from statistics import geometric_mean

from .comparison import SYSTEM_NAMES, system_of
from .samples import Sample, by_row_and_column, number, summarize

RATES = "sweep: requests/s"
RATIOS = "sweep: zk-agent ÷ other system"
SYNC_SHARES = "sweep: share of the time in sync on the leader"
TABLES = (RATES, RATIOS, SYNC_SHARES)
PEER_GOAL, PREVIOUS_GOAL = 1.0, 0.85
SYNC_DOMINATES_FROM = 0.5


def goal(system: str) -> float:
    """Returns the lowest acceptable ratio to a system."""
    return PREVIOUS_GOAL if system.startswith("previous") else PEER_GOAL


def name_of(system: str) -> str:
    return SYSTEM_NAMES.get(system_of(system), system)


@dataclass(frozen=True)
class SeedResult:
    workload: str
    rate: float
    sync_share: float
    # The ratio of each pair, by the other system.
    pairs: dict[str, list[Sample]]

    @property
    def is_sync_dominated(self) -> bool:
        return self.sync_share >= SYNC_DOMINATES_FROM

    @property
    def label(self) -> str:
        return self.workload + (" ‡" if self.is_sync_dominated else "")

    def ratio(self, system: str) -> float:
        return summarize(self.pairs[system])[0]

    def cell(self, system: str) -> str:
        return summarize(self.pairs[system])[1] if system in self.pairs else ""

    def __str__(self) -> str:
        ratios = (f"÷ {name_of(system)} {self.cell(system)}" for system in self.pairs)
        return " | ".join([f"seed {self.label}", f"{number(self.rate)} requests/s", *ratios])


def seed_results(samples: list[Sample]) -> list[SeedResult]:
    rates, ratios, shares = (by_row_and_column([each for each in samples if each.table == name]) for name in TABLES)
    return [
        SeedResult(row, summarize(rates[row]["ours"])[0], summarize(shares[row]["ours"])[0], dict(ratios[row]))
        for row in sorted(shares, key=lambda row: int(row.partition(":")[0]))
    ]


def other_systems(results: list[SeedResult]) -> list[str]:
    return sorted({system for result in results for system in result.pairs})


def table(results: list[SeedResult]) -> Iterator[list[str]]:
    systems = other_systems(results)
    ratios = [f"÷ {name_of(system)}" for system in systems]
    yield ["Seed: sessions × threads, round trip + disk write", "zk-agent, requests/s", *ratios, "Leader's sync, %"]
    yield ["---"] + ["--:"] * (len(systems) + 2)
    for result in results:
        share = f"{100 * result.sync_share:.0f}" if result.sync_share else ""
        yield [result.label, number(result.rate), *map(result.cell, systems), share]


def conclusions(results: list[SeedResult]) -> str:
    text = ""
    if any(result.is_sync_dominated for result in results):
        text += "\n‡ `sync` on the leader dominates. ZooKeeper does not confirm it with a quorum.\n"
    for system in other_systems(results):
        ranked = sorted((each for each in results if system in each.pairs), key=lambda each: each.ratio(system))
        mean = geometric_mean(result.ratio(system) for result in ranked)
        text += f"\nzk-agent ÷ {name_of(system)} in {len(ranked)} workloads: geometric mean {number(mean)}"
        text += f", worst {number(ranked[0].ratio(system))} (seed {ranked[0].label})\n"
        unmarked = [result for result in ranked if not result.is_sync_dominated]
        if unmarked and ranked[0].is_sync_dominated and system_of(system) == "zookeeper":
            text += f"\nWorst without ‡: {number(unmarked[0].ratio(system))} (seed {unmarked[0].label})\n"
        behind = [result for result in ranked if result.ratio(system) < goal(system)]
        text += f"\nWorkloads below {goal(system):g}: {len(behind)}\n"
        for result in behind:
            text += f"- seed {result.label}: {result.cell(system)}, pairs: {len(result.pairs[system])}\n"
    return text
