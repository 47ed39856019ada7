"""The suite `history`: searches in a full history, an undelete in a large tree, and the server's latency meanwhile."""

import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from . import host
from .settings import Row
from .suites import MANY_ZNODES, counting, fill, lasting
from .turn import Turn

TABLE = "history"
SUBTREE_ZNODES = 10_000
# With the million creates, these writes of 100 bytes make 1 GiB of log.
WRITES = 4_400_000
# A virtual machine may stall for seconds while it returns freed pages to its host.
SETTLE_S = 8
LATENCY_PAIRS = 3


def zkctl(turn: Turn, *words: object) -> tuple[float, float]:
    """Returns the seconds of a command, and the MiB of its largest process."""
    command = [turn.servers.config.agent.with_name("zkctl"), "-s", f"127.0.0.1:{turn.servers.ports[0]}", *words]
    began_s = time.monotonic()
    with (turn.servers.home / "zkctl-output").open("w+") as output:
        process = subprocess.Popen(host.on_cores(host.ALL_CORES, *command), stdout=output, stderr=output)
        _, process.returncode, usage = os.wait4(process.pid, 0)
        if process.returncode:
            output.seek(0)
            raise host.BenchError(output.read())
    return time.monotonic() - began_s, usage.ru_maxrss / 1024


def drop_cached_log(turn: Turn) -> None:
    """The server writes past the page cache, so a first search reads from the disk."""
    for path in turn.servers.home.rglob("log-*"):
        with path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    time.sleep(turn.settings.time_s(SETTLE_S))


def history(turn: Turn) -> None:
    # Snapshots count towards the limit, so the default keeps less than 1 GiB of log for this tree.
    turn.servers.start("agent.historyMaxMb=4096")
    conf = f"--conf={turn.servers.home}/1.cfg"
    znodes = fill(turn, MANY_ZNODES)
    turn.run(Row("set", 100, 10), f"{znodes} {counting(turn, WRITES)}")
    turn.run(Row("load", 4, 10, "-b 50"), f"-r /app -k {turn.settings.count(SUBTREE_ZNODES)}")
    zkctl(turn, "rm", "-R", "--yes", "/app")
    turn.pause()
    turn.record(TABLE, "log, MiB", sum(path.stat().st_size for path in turn.servers.home.rglob("log-*")) / 2**20)
    # No txn matches, so all are read.
    search = ("history", "/none", conf)
    for words in search, ("undelete", "--yes", "/app", conf):
        drop_cached_log(turn)
        for unit, value in zip(("s", "MiB"), zkctl(turn, *words), strict=True):
            turn.record(TABLE, f"zkctl {words[0]}, {unit}", value)
    for mode in "get", "set":
        for _ in range(LATENCY_PAIRS):
            p99_us = []
            for when in "quiet", "during a search":
                drop_cached_log(turn)
                with ThreadPoolExecutor() as pool:
                    load = pool.submit(turn.run, Row(mode, 10, 1, "-R 1000"), f"{znodes} {lasting(turn, 1)}")
                    if when != "quiet":
                        zkctl(turn, *search)
                for share in "p50", "p99":
                    turn.record(TABLE, f"{mode} {when}, {share}, µs", load.result()[f"{share}_us"])
                p99_us.append(load.result()["p99_us"])
            quiet_us, searching_us = p99_us
            turn.record(TABLE, f"{mode} p99, during a search ÷ quiet", searching_us / quiet_us)
