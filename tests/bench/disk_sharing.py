#!/usr/bin/env python3
"""Measures how much background I/O delays synchronous writes on a disk, without any server.

One thread writes like the transaction log, while another writes, reads or deletes a file the size of a snapshot.
The results show how low the write latency can be during a snapshot or a history search.
"""

import argparse
import mmap
import os
import statistics
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

BLOCK_BYTES = 4096
FILE_BYTES = 160 << 20
WRITE_INTERVAL_S = 0.0005
# The disk can still be busy after the background work has returned.
SETTLE_S = 0.1


def aligned_buffer(size: int) -> mmap.mmap:
    """Returns random data at an address that is suitable for direct I/O."""
    buffer = mmap.mmap(-1, size)
    buffer.write(os.urandom(size))
    return buffer


def write_log(log: int, stop: threading.Event) -> list[float]:
    """Returns the latency of each write in seconds. As in a server, all writes that are due share one sync."""
    block = aligned_buffer(BLOCK_BYTES)
    latencies_s = []
    due_s = time.monotonic()
    while not stop.wait(due_s - time.monotonic()):
        began_s = time.monotonic()
        os.pwrite(log, block, 0)
        ended_s = time.monotonic()
        while due_s <= began_s:
            latencies_s.append(ended_s - due_s)
            due_s += WRITE_INTERVAL_S
    return latencies_s


def transfer(path: Path, operation: Callable[[int, list[mmap.mmap], int], int], piece_bytes: int) -> None:
    """Reads or writes the file in pieces, and pauses after each piece for as long as it took."""
    piece = aligned_buffer(piece_bytes)
    file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_DIRECT)
    for offset in range(0, FILE_BYTES, piece_bytes):
        began_s = time.monotonic()
        operation(file, [piece], offset)
        time.sleep(time.monotonic() - began_s)
    os.fsync(file)
    os.close(file)


def truncate_in_steps(path: Path, step_bytes: int) -> None:
    for size in reversed(range(0, FILE_BYTES, step_bytes)):
        began_s = time.monotonic()
        os.truncate(path, size)
        time.sleep(time.monotonic() - began_s)


def p99_ms_during(log: int, background: Callable[[], None]) -> float:
    stop = threading.Event()
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write_log, log, stop)
        try:
            background()
            time.sleep(SETTLE_S)
        finally:
            stop.set()
    return 1000 * statistics.quantiles(writer.result(), n=100)[-1]


def measure(directory: Path, rounds: int) -> dict[str, list[float]]:
    path = directory / "snapshot"
    # Each step uses the file as the previous step has left it.
    steps: dict[str, Callable[[], None]] = {
        "None": partial(time.sleep, 2),
        "Writing a file in 128 KiB pieces": partial(transfer, path, os.pwritev, 128 << 10),
        "Overwriting it": partial(transfer, path, os.pwritev, 128 << 10),
        "Reading it": partial(transfer, path, os.preadv, 128 << 10),
        "Deleting it": path.unlink,
        "Writing a file in 32 KiB pieces": partial(transfer, path, os.pwritev, 32 << 10),
        "Truncating it in 256 KiB steps": partial(truncate_in_steps, path, 256 << 10),
    }
    log = os.open(directory / "log", os.O_WRONLY | os.O_CREAT | os.O_DIRECT | os.O_DSYNC)
    results: dict[str, list[float]] = {name: [] for name in steps}
    for _ in range(rounds):
        for name, step in steps.items():
            results[name].append(p99_ms_during(log, step))
    os.close(log)
    return results


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path, help="a directory on the disk to measure")
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
        results = measure(Path(directory), arguments.rounds)
    print("| Background work | Median p99 (ms) | Lowest | Highest |\n|---|--:|--:|--:|")
    for name, p99s_ms in results.items():
        print(f"| {name} | {statistics.median(p99s_ms):.2f} | {min(p99s_ms):.2f} | {max(p99s_ms):.2f} |")


if __name__ == "__main__":
    main()
