"""The floods and setups of the suite `neighbors`."""

from dataclasses import dataclass

from .delays import ROUND_TRIP_US, WRITE_US

# Each application has its own subtree, which these options of rawload describe.
QUIET = "-r /quiet -k 100"
SMALL = "-r /small -k 10000"
WIDE = "-r /wide -k 50000 -D 0 -v 16"
LARGE = "-r /large -k 20 -D 0 -v 500000"
FLOODS = {
    "none": "",
    "small reads, 50 × 100": f"-m get -c 50 -p 100 {SMALL}",
    "small writes, 50 × 100": f"-m set -c 50 -p 100 {SMALL}",
    "multis of 100, 20 × 20": f"-m multi -b 100 -c 20 -p 20 {SMALL}",
    "lists of 50,000, 20 × 4": f"-m children -c 20 -p 4 {WIDE}",
    "new sessions, 200 at a time": f"-m churn -c 200 {SMALL}",
    "watch events, 1,000 watchers": f"-m fanout -c 1000 -n 1000000 {SMALL}",
    "one host, 1,000 × 10": f"-m mixed -x 0.5 -c 1000 -p 10 {SMALL}",
    # This flood is last, because the snapshots and new log files that follow it would disturb the next one.
    "500 KB writes, 20 × 4": f"-m set -c 20 -p 4 {LARGE}",
}


@dataclass(frozen=True)
class Setup:
    round_trip_us: int = ROUND_TRIP_US
    write_us: int = WRITE_US
    setting: str = ""
    has_tls: bool = False
    # Indexes into the servers' addresses, of which the leader's is last.
    flooded: tuple[int, ...] = (0,)
    # Whether the flooded server's event loop preempts everything else on its core.
    has_priority: bool = False


SETUPS = {
    "cloud": Setup(),
    "leader": Setup(flooded=(2,)),
    "everywhere": Setup(flooded=(0, 1, 2)),
    "tls": Setup(has_tls=True),
    "threads": Setup(setting="ioThreads=2"),
    "slow-disks": Setup(write_us=10_000),
    "distant": Setup(round_trip_us=30_000),
    "priority": Setup(has_priority=True),
}
