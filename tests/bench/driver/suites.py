"""What is measured. Each suite gets servers without data, and starts them."""

import shutil
import sys
import time

import zk

from . import host
from .servers import answers
from .settings import Row
from .turn import Turn

ZNODES, MANY_ZNODES, SESSIONS, STARTS = 100_000, 1_000_000, 10_000, 5
WIDE_ZNODE = "-r /wide -k 1000 -v 0 -D 0"
WARMUP_S = {
    Row("mixed", 100, 10, "-x 0.7"): 8,
    Row("get", 1, 100): 4,
    Row("get", 100, 1): 4,
    Row("multi", 10, 10): 2,
    Row("create", 100, 10): 0.3,
}
# These modes create a fixed number of znodes for each nominal second, so that every server has the same tree.
GROWING_MODES = {"create", "createseq"}
CREATES_PER_REQUEST_IN_FLIGHT = 2000
CREATES_PER_S_MAX = 150_000
COUNTED_S_MAX = 3600
# The null server has neither children nor watches.
MODES_WITH_STATE = {"children", "fanout", "watchmany"}
MATRIX_TABLES = {
    "ops_s": "ops/s",
    "p50_us": "p50, µs",
    "p99_us": "p99, µs",
    "server_cpu_us": "CPU µs/op",
    "generator_cores": "load of the generator's core",
}
LIBRARY_ROWS = [Row("get", 1, 1), Row("set", 1, 1), Row("get", 1, 100), Row("get", 10, 10), Row("set", 1, 100)]
# Each library has a column, a generator and a search path.
LIBRARIES = [
    ("ours-client", "zkload-capi", str(host.ZKCLIENT / "lib")),
    ("dropin-client", "zkload", str(host.DROPIN)),
    ("apache-client", "zkload", ""),
]
LIBRARY_TABLES = {"ops_s": "library: ops/s", "p50_us": "library: p50, µs", "generator_cpu_us": "library: CPU µs/op"}


def call(client: zk.Client, *requests: zk.Request) -> None:
    try:
        client.send(*requests)
        for _ in requests:
            if code := client.answer()[0]:
                raise host.BenchError(f"a request failed with code {code}")
    except OSError as error:
        raise host.BenchError(f"a request failed: {error}") from error


def fill(turn: Turn, count: int) -> str:
    """Creates znodes, and returns the options that make a generator use them."""
    is_large = count >= MANY_ZNODES
    znodes = f"-k {turn.settings.count(count)} -D {1000 if is_large else 100}"
    turn.run(Row("load", 4, 4, "-b 100") if is_large else Row("load", 4, 10, "-b 50"), znodes)
    return znodes


def lasting(turn: Turn, seconds: float, warmup_s: float = 0) -> str:
    return f"-d {turn.settings.time_s(seconds)} -w {turn.settings.time_s(warmup_s)}"


def counting(turn: Turn, operations: int) -> str:
    return f"-n {max(1, turn.settings.count(operations))} -w 0 -d {COUNTED_S_MAX}"


def extent(turn: Turn, row: Row, seconds: float, warmup_s: float = 0) -> str:
    """Returns the options that end a row. At a fixed rate, a duration also gives every server the same tree."""
    if row.mode in GROWING_MODES and "-R" not in row.options:
        rate = min(row.connections * row.depth * CREATES_PER_REQUEST_IN_FLIGHT, CREATES_PER_S_MAX)
        return counting(turn, round(rate * seconds))
    return lasting(turn, seconds, warmup_s)


def matrix(turn: Turn) -> None:
    servers = turn.servers
    servers.start()
    znodes = fill(turn, ZNODES)
    if not servers.config.is_null:
        turn.run(Row("load", 1, 1), WIDE_ZNODE)
        # The JVM's compiler threads would not keep up on one core.
        servers.pin(host.ALL_CORES)
        for row, seconds in WARMUP_S.items():
            turn.run(row, f"{znodes} {extent(turn, row, seconds)}")
        servers.pin(host.SERVER_CORE)
    for row in turn.settings.rows:
        if servers.config.is_null and row.mode in MODES_WITH_STATE:
            print(f"{row}: left out, because {servers.config} keeps no state", file=sys.stderr)
            continue
        turn.pause()
        data = WIDE_ZNODE if row.mode == "children" else znodes
        try:
            figures = turn.run(row, f"{data} {extent(turn, row, turn.settings.seconds, 0.5)}")
        except host.BenchError as error:
            if not servers.are_running():
                raise
            turn.fail(error)
            continue
        for name, table in MATRIX_TABLES.items():
            if name in figures:
                turn.record(table, row, figures[name], figures["other_cores"])
    turn.pause()
    if not servers.config.is_null:
        turn.record("the tree after the rows", "znodes", servers.znode_count())
    turn.record("the disk after the rows", "forced write of 4 KiB, µs", host.forced_write_us())


def restart(turn: Turn, row: str, wipe: bool = False) -> None:
    turn.servers.stop()
    if wipe:
        shutil.rmtree(turn.servers.home)
    turn.pause()
    turn.record("start to first reply, ms", row, turn.servers.start())
    turn.record("resident", f"after a start, {row}, MiB", turn.servers.resident_mib())


def memory(turn: Turn) -> None:
    servers, count, starts = turn.servers, turn.settings.count(MANY_ZNODES), turn.settings.count(STARTS) or 1
    for _ in range(starts):
        restart(turn, "empty", wipe=True)
    time.sleep(turn.settings.time_s(8))
    idle_mib = servers.resident_mib()
    turn.record("resident", "idle, MiB", idle_mib)
    fill(turn, MANY_ZNODES)
    turn.record("resident", "per znode created online, B", (servers.resident_mib() - idle_mib) * 2**20 / count)
    earlier = servers.snapshots()
    restart(turn, f"{count:,} znodes from the log")
    if servers.config.is_agent:
        # Only Apache's server takes a snapshot before it serves. Each new session is a txn.
        servers.stop()
        servers.start("snapCount=2")
        zk.wait("a snapshot", lambda: answers(servers.ports[0]) and servers.snapshots() - earlier)
    for _ in range(starts):
        restart(turn, f"{count:,} znodes from a snapshot")


def sessions(turn: Turn) -> None:
    count = turn.settings.count(SESSIONS)
    turn.servers.start()
    turn.pause()
    figures = turn.run(Row("sessions", count, 1), lasting(turn, 40))
    turn.record_figures(f"{count:,} sessions", figures, session_kib="resident each, KiB", ops_s="connects a second")
    znodes = fill(turn, ZNODES)
    turn.run(Row("mixed", 30, 10, "-x 0.8"), f"{znodes} {lasting(turn, 12)}")
    turn.pause()
    for _ in range(3):
        figures = turn.run(Row("watchmany", 100, 1), znodes)
        turn.record_figures("watches", figures, set_per_s="set a second", triggered_per_s="triggered a second")
    turn.pause()
    for watchers in 1, count // 100, count // 10, count:
        figures = turn.run(Row("fanout", watchers, 1, "-n 20"))
        turn.record_figures("watches", figures, p50_us=f"fan-out to {watchers:,}, until the last event, µs")


def library(turn: Turn) -> None:
    turn.servers.start()
    options = f"{fill(turn, 10_000)} {lasting(turn, turn.settings.seconds, 0.4)}"
    for row in LIBRARY_ROWS:
        for column, program, directory in LIBRARIES:
            turn.pause()
            figures = turn.run(row, options, program, LD_LIBRARY_PATH=directory)
            for name, table in LIBRARY_TABLES.items():
                turn.record(table, row, figures[name], figures["other_cores"], column)
