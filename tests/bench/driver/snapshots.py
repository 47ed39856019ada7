"""The suite `snapshots`: the latency of reads and writes with and without snapshots."""

import contextlib
import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import host
from .settings import Row
from .suites import MANY_ZNODES, fill, lasting
from .turn import Turn

WRITES_TABLE = "writes and snapshots"
WRITE_LOAD = Row("set", 20, 1, "-R 2000")
LOAD_S = 25
SNAP_COUNT = 20_000
POLL_S = 0.1
# zk-agent writes a snapshot under a temporary name with this prefix.
UNFINISHED_PREFIX = "tmp-"
# The suite fails if no snapshot is written during this many runs of the load.
RUNS_MAX = 20


def snapshots(turn: Turn) -> None:
    turn.servers.start()
    znodes = fill(turn, MANY_ZNODES)

    restart_and_read(turn, znodes, "reads without snapshots", snap_count=100_000_000)
    quiet_us = record_writes(turn, "quiet", write_latencies_us(turn, znodes, during_snapshots=False))

    restart_and_read(turn, znodes, "reads during snapshots", snap_count=SNAP_COUNT)
    during_us = record_writes(turn, "during snapshots", write_latencies_us(turn, znodes, during_snapshots=True))
    turn.record(WRITES_TABLE, "p99, during snapshots ÷ quiet", during_us / quiet_us)

    # Deleting a large file can stall the disk, so this run shows the cost of writing a snapshot alone.
    restart(turn, znodes, f"snapCount={turn.settings.count(SNAP_COUNT)}\nautopurge.snapRetainCount=1000")
    record_writes(turn, "during snapshots, none deleted", write_latencies_us(turn, znodes, during_snapshots=True))


def restart(turn: Turn, znodes: str, setting: str) -> None:
    """The warm-up also outlasts the stalls of a virtual machine that returns the old process's memory to its host."""
    turn.servers.stop()
    turn.servers.start(setting)
    turn.pause()
    turn.run(Row("mixed", 20, 5, "-x 0.5"), f"{znodes} {lasting(turn, 12)}")
    turn.pause()


def restart_and_read(turn: Turn, znodes: str, table: str, snap_count: int) -> None:
    servers = turn.servers
    restart(turn, znodes, f"snapCount={turn.settings.count(snap_count)}")
    earlier = servers.snapshots()
    figures = turn.run(Row("mixed", 20, 1, "-x 0.5 -R 2000"), f"{znodes} {lasting(turn, LOAD_S, 1)}")
    turn.record_figures(table, figures, p50_us="p50, µs", p999_us="p99.9, µs", max_us="worst, µs")
    turn.record(table, "new snapshots on disk", len(servers.snapshots() - earlier))


def record_writes(turn: Turn, when: str, latencies_us: list[float]) -> float:
    """Returns the p99."""
    ordered_us = sorted(latencies_us)
    p99_us = ordered_us[len(ordered_us) * 99 // 100]
    turn.record(WRITES_TABLE, f"{when}, writes measured", len(ordered_us))
    turn.record(WRITES_TABLE, f"{when}, p50, µs", ordered_us[len(ordered_us) // 2])
    turn.record(WRITES_TABLE, f"{when}, p99, µs", p99_us)
    return p99_us


def write_latencies_us(turn: Turn, znodes: str, during_snapshots: bool) -> list[float]:
    """Returns the latencies of the writes that were due either during snapshots or outside them."""
    trace = turn.servers.home / "latencies"
    for _ in range(RUNS_MAX):
        intervals_s = run_and_watch(turn, f"{znodes} {lasting(turn, LOAD_S)} -l {trace.name}")
        latencies_us = []
        for line in trace.read_text().splitlines():
            due_s, latency_s = map(float, line.split())
            if any(first_s <= due_s <= last_s for first_s, last_s in intervals_s) == during_snapshots:
                latencies_us.append(latency_s * 1e6)
        if latencies_us:
            return latencies_us
    raise host.BenchError(f"no write was due {'during' if during_snapshots else 'outside'} a snapshot")


def run_and_watch(turn: Turn, options: str) -> list[tuple[float, float]]:
    """Runs the writes, and returns the intervals in which a snapshot was being written, renamed or deleted."""
    directories = [path for path in turn.servers.data_directory(1).iterdir() if path.is_dir()]
    intervals_s = []
    earlier = snapshot_sizes(directories)
    with ThreadPoolExecutor() as pool:
        load = pool.submit(turn.run, WRITE_LOAD, options)
        while not load.done():
            began_s = time.monotonic()
            time.sleep(POLL_S)
            sizes = snapshot_sizes(directories)
            if sizes != earlier or any(name.startswith(UNFINISHED_PREFIX) for name in sizes):
                # The disk can still be busy with a sync or a deletion after the last visible change.
                intervals_s.append((began_s, time.monotonic() + POLL_S))
            earlier = sizes
        load.result()
    return intervals_s


def snapshot_sizes(directories: list[Path]) -> dict[str, int]:
    sizes = {}
    for directory in directories:
        for entry in os.scandir(directory):
            if entry.name.removeprefix(UNFINISHED_PREFIX).startswith("snapshot"):
                with contextlib.suppress(FileNotFoundError):
                    sizes[entry.name] = entry.stat().st_size
    return sizes
