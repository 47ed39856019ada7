"""Medians and ratios as Markdown."""

from collections import defaultdict
from collections.abc import Iterator
from statistics import geometric_mean, median
from typing import NamedTuple

# A sample is disturbed if other processes used more cores than this.
OTHER_CORES_MAX = 0.35
# This table is followed by the mean of its ratios.
JOBS_TABLE = "jobs, a second"


class Sample(NamedTuple):
    table: str
    row: str
    column: str
    value: float
    other_cores: float = 0


def number(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def summarize(samples: list[Sample]) -> tuple[float, str]:
    """Returns the median and its cell. Disturbed samples are left out if two others remain."""
    quiet = [sample.value for sample in samples if sample.other_cores <= OTHER_CORES_MAX]
    values = quiet if len(quiet) >= 2 else [sample.value for sample in samples]
    mark = "" if values == quiet else "†"
    spread = f" ({number(min(values))} to {number(max(values))})" if len(values) > 1 else ""
    return median(values), number(median(values)) + mark + spread


def are_compared(ours: str, other: str) -> bool:
    """Columns are named SERVER-SETUP, and a ratio needs the same setup."""
    return ours != other and ours == "ours-" + other.partition("-")[2]


def by_row_and_column(samples: list[Sample]) -> dict[str, dict[str, list[Sample]]]:
    rows: dict[str, dict[str, list[Sample]]] = defaultdict(lambda: defaultdict(list))
    for sample in samples:
        rows[sample.row][sample.column].append(sample)
    return rows


def mean_ratio(samples: list[Sample]) -> str:
    """Returns the sentence with the geometric mean of our rates to those of the better peer."""
    ratios = []
    for found in by_row_and_column(samples).values():
        rates = {column.partition("-")[0]: summarize(cell)[0] for column, cell in found.items()}
        rates.pop("nullsync", None)
        if (ours := rates.pop("ours", None)) and rates:
            ratios.append(ours / max(rates.values()))
    return f"\nGeometric mean of the ratios to the better peer: {number(geometric_mean(ratios))}\n" if ratios else ""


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


def markdown(samples: list[Sample]) -> str:
    text = ""
    for title in dict.fromkeys(sample.table for sample in samples):
        own = [sample for sample in samples if sample.table == title]
        text += "\n" + "".join(f"| {' | '.join(cells)} |\n" for cells in table(title, own))
        if title == JOBS_TABLE:
            text += mean_ratio(own)
    if "†" in text:
        text += f"\n† Other processes used more than {OTHER_CORES_MAX} cores meanwhile.\n"
    return text
