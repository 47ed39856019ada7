"""The suite `disk`: the bytes that a server writes to disk for each transaction under sustained load."""

import os

from . import host
from .settings import Row
from .suites import ZNODES, counting, fill
from .turn import Turn

LOAD = Row("set", 100, 10)
MEASURED_WRITES = 2_000_000
# Together with the first measurement, these writes exceed the default history limit of 1 GiB.
AGING_WRITES = 4_000_000


def disk(turn: Turn) -> None:
    turn.servers.start()
    znodes = fill(turn, ZNODES)
    measure_writes(turn, znodes, "new server")
    # zk-agent starts to recycle log segments when its history is full. ZooKeeper has no such transition.
    if turn.servers.config.is_agent:
        turn.run(LOAD, f"{znodes} {counting(turn, AGING_WRITES)}")
    measure_writes(turn, znodes, "steady state")


def measure_writes(turn: Turn, znodes: str, row: str) -> None:
    before = settled_counters(turn)
    figures = turn.run(LOAD, f"{znodes} {counting(turn, MEASURED_WRITES)}")
    for source, total_bytes in settled_counters(turn).items():
        bytes_each = (total_bytes - before[source]) / turn.settings.count(MEASURED_WRITES)
        turn.record(f"sustained load: bytes per transaction, {source}", row, bytes_each, figures["other_cores"])
    turn.record("sustained load: ops/s", row, figures["ops_s"], figures["other_cores"])


def settled_counters(turn: Turn) -> dict[str, int]:
    """Returns the bytes written so far, including those that the server or the kernel has deferred."""
    turn.pause()
    os.sync()
    return {
        "on all disks": host.written_bytes(),
        "charged to the process": host.proc_field(f"{turn.servers.processes[0].pid}/io", "write_bytes:"),
    }
