"""Measured values and their medians."""

from collections import defaultdict
from pathlib import Path
from statistics import median
from typing import NamedTuple

from .host import BenchError

# A sample is disturbed if other processes used more cores than this.
OTHER_CORES_MAX = 0.35
# The start of a line in the raw results that records a failed measurement.
FAILURE_MARK = "# failed: "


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


def by_row_and_column(samples: list[Sample]) -> dict[str, dict[str, list[Sample]]]:
    rows: dict[str, dict[str, list[Sample]]] = defaultdict(lambda: defaultdict(list))
    for sample in samples:
        rows[sample.row][sample.column].append(sample)
    return rows


def read_failures(path: Path) -> list[str]:
    """Returns the measurements that an earlier run has recorded as failed."""
    lines = path.read_text(encoding="utf-8").splitlines()
    return [line.removeprefix(FAILURE_MARK) for line in lines if line.startswith(FAILURE_MARK)]


def read_samples(path: Path) -> list[Sample]:
    """Reads the raw results of an earlier run."""
    samples = []
    try:
        for line in path.read_text(encoding="utf-8").splitlines():
            if not line.startswith("#"):
                _, table, row, column, value, other_cores = line.split("\t")
                samples.append(Sample(table, row, column, float(value), float(other_cores)))
    except ValueError as error:
        raise BenchError(f"--report {path}: {error}; give a file that --out has written") from error
    return samples
