"""Medians and ratios as Markdown."""

from collections.abc import Iterable, Iterator

from . import sweep_report
from .comparison import SUITE_TITLES, SYSTEM_NAMES, WorkloadResult, mean_ratio, workload_results
from .samples import OTHER_CORES_MAX, Sample, by_row_and_column, number, summarize


def are_compared(ours: str, other: str) -> bool:
    """Columns are named SERVER-SETUP, and a ratio needs the same setup."""
    return ours != other and ours == "ours-" + other.partition("-")[2]


def table(title: str, samples: list[Sample]) -> Iterator[list[str]]:
    rows = by_row_and_column(samples)
    columns = list(dict.fromkeys(sample.column for sample in samples))
    pairs = [(ours, other) for ours in columns for other in columns if are_compared(ours, other)]
    yield [title, *columns, *(f"ours ÷ {other}" for _, other in pairs)]
    yield ["---"] + ["--:"] * (len(columns) + len(pairs))
    for row, found in rows.items():
        medians, cells = {}, dict.fromkeys(columns, "")
        for column in found:
            medians[column], cells[column] = summarize(found[column])
        ratios = [
            number(medians[ours] / medians[other]) if ours in medians and medians.get(other) else ""
            for ours, other in pairs
        ]
        yield [row, *cells.values(), *ratios]


def summary_table(title: str, results: list[WorkloadResult]) -> Iterator[list[str]]:
    columns = {
        f"{name}, ops/s": [result.rates.get(system) for result in results] for system, name in SYSTEM_NAMES.items()
    }
    columns["zk-agent ÷ better peer"] = [result.ratio("ours") for result in results]
    columns["previous ÷ better peer"] = [result.ratio("previous") for result in results]
    columns["zk-agent ÷ null servers"] = [result.ratio("ours", ("nullsync",)) for result in results]
    for system, name in SYSTEM_NAMES.items():
        columns[f"{name}, p99, µs"] = [result.p99_us.get(system) for result in results]
    measured = {heading: values for heading, values in columns.items() if any(values)}
    yield [title, *measured]
    yield ["---"] + ["--:"] * len(measured)
    for result, values in zip(results, zip(*measured.values(), strict=True), strict=True):
        yield [result.name, *("" if value is None else number(value) for value in values)]


def conclusions(results: list[WorkloadResult]) -> str:
    compared = [result for result in results if result.ratio("ours")]
    if not compared:
        return ""
    text = ""
    for system in "ours", "previous":
        if mean := mean_ratio(system, compared):
            text += f"\nGeometric mean of {SYSTEM_NAMES[system]} ÷ better peer: {number(mean)}\n"
    behind = [result for result in compared if result.peers_with_better_p99()]
    text += f"\nWorkloads in which a peer has the better p99: {len(behind)} of {len(compared)}\n"
    for result in behind:
        systems = ["ours", *result.peers_with_better_p99()]
        latencies = ", ".join(f"{SYSTEM_NAMES[system]} {number(result.p99_us[system])} µs" for system in systems)
        text += f"- {result.name}: {latencies}\n"
    return text


def format_table(rows: Iterable[list[str]]) -> str:
    return "\n" + "".join(f"| {' | '.join(cells)} |\n" for cells in rows)


def markdown(samples: list[Sample]) -> str:
    text = ""
    for title in dict.fromkeys(sample.table for sample in samples if sample.table not in sweep_report.TABLES):
        own = [sample for sample in samples if sample.table == title]
        text += format_table(table(title, own))
    if seeds := sweep_report.seed_results(samples):
        text += format_table(sweep_report.table(seeds)) + sweep_report.conclusions(seeds)
    if "†" in text:
        text += f"\n† Other processes used more than {OTHER_CORES_MAX} cores meanwhile.\n"
    for suite, title in SUITE_TITLES.items():
        if results := workload_results(suite, samples):
            text += format_table(summary_table(title, results)) + conclusions(results)
    return text
