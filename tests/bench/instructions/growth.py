#!/usr/bin/env python3
"""Grows each dimension of each operation tenfold, and fails if instructions or allocated bytes grow much faster.

    growth.py [CASE...]     all cases, or those whose names contain one of the words

Each case prepares a state, and then sends the requests that are counted. Where a name has two dimensions, both grow:
the requests are then ten times as large, and work that goes by their product is a hundred times as large. Orders are
shuffled by $CI_SEED. The core's instructions are counted as by count.py. The bytes are those that the loop's thread
allocates, on a new server for each size. One case is planted: its work is a square, and both counts must show that.
"""

import os
import random
import struct
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path

import count

import zk
from zk import EXISTS, GET_CHILDREN, GET_DATA, Acl, Client, Request, create, delete, multi, read, set_data, text

# Linear work grows tenfold, sorting and searching by a little more, and a square a hundredfold.
GROWTH_MAX = 18
# A buffer that doubles is up to twice as large as needed. Fewer bytes than these count as that many.
BYTES_GROWTH_MAX, BYTES_MIN = 30, 32 << 10
PLANTED = "planted: a list for each child"
SIZES = (300, 3000)
EPHEMERAL = 1
GET_ACL, CHECK, MULTI_READ, AUTH, SET_WATCHES, GET_EPHEMERALS, ADD_WATCH, CLOSE = 6, 13, 22, 100, 101, 103, 106, -11
RANDOM = random.Random(zk.SEED)

# The requests that prepare the state, and those that are counted.
Work = tuple[Sequence[Request], Sequence[Request]]


def names(n: int, top: str) -> list[str]:
    return RANDOM.sample([f"{top}/{k:06}" for k in range(n)], n)


def creates(n: int, top: str, flags: int = 0) -> list[Request]:
    return [multi(create(path, flags=flags) for path in names(n, top))]


def chain(n: int, top: str) -> tuple[list[Request], str]:
    return [create(top + "/d" * depth) for depth in range(1, n + 1)], top + "/d" * n


def watch_below(path: str) -> Request:
    return ADD_WATCH, text(path) + struct.pack(">i", 1)


def long_acl(n: int) -> Acl:
    return [*((31, "digest", f"{name}:x") for name in names(n, "u")), *zk.OPEN]


def networks(n: int) -> Acl:
    return [*((31, "ip", f"10.{k // 256}.{k % 256}.0/24") for k in range(n)), (31, "ip", "127.0.0.0/8")]


def logins(n: int) -> list[Request]:
    return [(AUTH, struct.pack(">i", 0) + text("digest") + text(f"{name}:p")) for name in names(n // 4, "i")]


def texts(values: Sequence[str]) -> bytes:
    return struct.pack(">i", len(values)) + b"".join(map(text, values))


def deep_with_watch(n: int, top: str) -> Work:
    requests, path = chain(n, top)
    return [*requests, watch_below("/elsewhere")], [set_data(path, b"")] * 20


def deep_with_quota(n: int, top: str) -> Work:
    requests, path = chain(n, top)
    # Its path has half of the deep one in common.
    limits, last = chain(n // 2, f"/zookeeper/quota{top}")
    limits += [create(f"{last}/a"), create(f"{last}/a/zookeeper_limits", b"count=9,bytes=-1")]
    return [*requests, create(f"/zookeeper/quota{top}"), *limits], [set_data(path, b"")] * 20


def parts_and_acl(op: int, part: Callable[[str], Request]) -> Callable[[int, str], Work]:
    return lambda n, top: ([create(f"{top}/a", acl=long_acl(n))], [(op, multi([part(f"{top}/a")] * n)[1])])


def watches(op: int) -> Callable[[int, str], list[Request]]:
    return lambda n, top: [*creates(n, top), *(read(op, path, True) for path in names(n, top))]


def deletes(n: int, top: str) -> list[Request]:
    return [multi(map(delete, names(n, top)))]


CASES: dict[str, Callable[[int, str], Work]] = {
    "length of a path": lambda n, top: ([], [create(f"{top}/{'n' * 30 * n}"), delete(f"{top}/{'n' * 30 * n}")]),
    "length of data": lambda n, top: ([], [set_data(top, bytes(100 * n)), read(GET_DATA, top)]),
    "depth, with a recursive watch": deep_with_watch,
    "depth, with a quota": deep_with_quota,
    "children listed": lambda n, top: (creates(n, top), [read(GET_CHILDREN, top)]),
    "children deleted": lambda n, top: (creates(n, top), deletes(n, top)),
    "parts of a multi": lambda n, top: ([], creates(n, top)),
    "parts of a multi that fails": lambda n, top: ([], [multi([*map(create, names(n, top)), delete("/none")])]),
    "parts of a multi on one znode": lambda n, top: ([], [multi([set_data(top, b"x")] * n)]),
    "ephemerals listed": lambda n, top: (creates(n, top, EPHEMERAL), [(GET_EPHEMERALS, text("/"))]),
    "ephemerals of a closed session": lambda n, top: (creates(n, top, EPHEMERAL), [(CLOSE, b"")]),
    "ephemerals beyond the txn's list": lambda n, top: (
        [create(path + "e" * 40, flags=EPHEMERAL) for path in names(8 * n, top)],
        [(CLOSE, b"")],
    ),
    "watches of data fired": lambda n, top: (watches(EXISTS)(n, top), deletes(n, top)),
    "watches of children fired": lambda n, top: (watches(GET_CHILDREN)(n, top), deletes(n, top)),
    "recursive watches and deletes": lambda n, top: (
        [*creates(n, top), *map(watch_below, names(n, top))],
        deletes(n, top),
    ),
    "watches set again": lambda n, top: ([], [(SET_WATCHES, bytes(8) + texts([]) + texts(names(n, top)) + texts([]))]),
    "entries of an ACL set": lambda n, top: ([], [create(f"{top}/a", acl=long_acl(n))]),
    "entries of an ACL read": lambda n, top: ([create(f"{top}/a", acl=long_acl(n))], [(GET_ACL, text(f"{top}/a"))]),
    "entries and identities": lambda n, top: (
        [create(f"{top}/a", acl=long_acl(n)), *logins(n)],
        [read(GET_DATA, f"{top}/a")],
    ),
    "entries and checks of a multi": parts_and_acl(zk.MULTI, lambda path: (CHECK, text(path) + zk.ANY_VERSION)),
    "entries and reads of a multi": parts_and_acl(MULTI_READ, lambda path: read(GET_DATA, path)),
    "entries and reads": lambda n, top: ([create(f"{top}/a", acl=long_acl(n))], [read(GET_DATA, f"{top}/a")] * n),
    "networks and events": lambda n, top: (
        [create(f"{top}/a", acl=networks(n)), watch_below(f"{top}/a")],
        [multi([set_data(f"{top}/a", b"")] * n)],
    ),
    "identities in an ACL": lambda n, top: (logins(n), [create(f"{top}/a", acl=[(31, "auth", "")])]),
    "reads that wait for a write": lambda n, top: ([], [set_data(top, b""), *[read(GET_DATA, top)] * n]),
    "writes in flight": lambda n, top: ([], [create(path) for path in names(n // 4, top)]),
    PLANTED: lambda n, top: (creates(n, top, EPHEMERAL), [(GET_EPHEMERALS, text("/"))] * (n // 30)),
}


def call(client: Client, requests: Sequence[Request]) -> None:
    client.send(*requests)
    for op, _ in requests:
        if code := client.answer()[0]:
            raise ConnectionError(f"a request of type {op} failed with code {code}")


def difference(client: Client, name: str, n: int, top: str, so_far: Callable[[], int]) -> int:
    """What a count grows by during the counted requests of a case."""
    prepared, counted = CASES[name](n, top)
    call(client, [create(top)])
    for first in range(0, len(prepared), 100):
        call(client, prepared[first : first + 100])
    before = so_far()
    call(client, counted)
    after = so_far()
    client.close()
    return after - before


def allocated(binary: str, counter: str, port: int, name: str, n: int) -> int:
    """The bytes of a case at one size. `counter` is the library that adds them up."""
    with tempfile.TemporaryDirectory(prefix="zk-growth-") as home:
        total, config = Path(home, "total"), Path(home, "zoo.cfg")
        total.write_bytes(bytes(8))
        lines = f"dataDir={home}/data clientPort={port} clientPortAddress=127.0.0.1 admin.enableServer=false"
        config.write_text(lines.replace(" ", "\n"))
        environment = {"LD_PRELOAD": counter, "ALLOCATED": str(total)}
        server = subprocess.Popen([binary, "--config", config], stderr=subprocess.DEVNULL, env=environment)
        try:
            client = count.connect(server, port)  # type: ignore[no-untyped-call]
            return difference(client, name, n, "/top", lambda: int.from_bytes(total.read_bytes(), sys.byteorder))
        finally:
            server.kill()
            server.wait()


def measure_bytes(binary: str, cases: Sequence[str]) -> list[int]:
    """The bytes of each case at the small size and at the large one."""
    (port,) = zk.free_ports(1)
    with tempfile.TemporaryDirectory(prefix="zk-growth-") as home:
        counter = f"{home}/allocated.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-O1", "-o", counter, f"{count.HERE}/allocated.c"], check=True)
        return [max(allocated(binary, counter, port, name, n), BYTES_MIN) for name in cases for n in SIZES]


def measure(binary: str, cases: Sequence[str]) -> list[int]:
    """The instructions of each case at the small size and at the large one."""
    (port,) = zk.free_ports(1)
    with tempfile.TemporaryDirectory(prefix="zk-growth-") as home:
        server = count.start(binary, home, port)  # type: ignore[no-untyped-call]

        def connect() -> Client:
            client: Client = count.connect(server, port)  # type: ignore[no-untyped-call]
            return client

        def so_far() -> int:
            """Callgrind writes its count at each `accept4`. A four-letter word costs the core next to nothing."""
            zk.ask(port, "ruok")
            return sum(count.totals(home))  # type: ignore[no-untyped-call]

        try:
            runs = enumerate((name, n) for name in cases for n in SIZES)
            return [difference(connect(), name, n, f"/{number}", so_far) for number, (name, n) in runs]
        finally:
            server.kill()
            server.wait()


def main() -> None:
    binary = os.environ.get("ZK_AGENT_BIN") or sys.exit("growth: set ZK_AGENT_BIN")
    cases = [name for name in CASES if any(word in name for word in sys.argv[1:] or [""])]
    binary, failed = os.path.abspath(binary), []
    steps, sizes = measure(binary, cases), measure_bytes(binary, cases)
    for name, small, large, few, many in zip(cases, steps[::2], steps[1::2], sizes[::2], sizes[1::2], strict=True):
        print(f"growth: {name:32} {small:10} {large:11} {large / small:5.1f}   bytes {many:9} {many / few:5.1f}")
        is_linear = [2 < large / small <= GROWTH_MAX, many / few <= BYTES_GROWTH_MAX]
        if is_linear != [name != PLANTED] * 2:
            failed.append(name)
    if failed:
        sys.exit(f"growth: FAILED with seed {zk.SEED}: {'; '.join(failed)}")


if __name__ == "__main__":
    main()
