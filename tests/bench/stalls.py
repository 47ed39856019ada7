#!/usr/bin/env python3
"""Measures how long one client's large request keeps the others waiting, in processor time of the server's loop.

    stalls.py [WORD...]     all cases, or those whose names contain one of the words

A second client reads in a loop while a case runs. Each line has the most that the loop's thread has worked between
one of those reads and its reply. $ZK_AGENT_BIN runs standalone, with default settings apart from
agent.keeperFeatures. The figures decide nothing.
"""

import os
import random
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Sequence

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import zk
from zk import EXISTS, GET_CHILDREN, GET_DATA, Client, Request, create, delete, multi, read, text

MILLION, WATCHES, PER_MULTI = 1_000_000, 100_000, 2_000
# Java's client sets its watches again in requests of 128 KiB; this is the most that a server takes.
PATHS_PER_SET_WATCHES = 40_000
EPHEMERAL = 1
SET_WATCHES, GET_EPHEMERALS, COUNT_CHILDREN, CLOSE = 101, 103, 104, -11
MULTI_READ, FILTERED_LIST, CREATE_IF_NOT_EXISTS, DETAILED_LIST = 22, 500, 502, 506
KEEPER_FLAGS = read(GET_DATA, "/keeper/feature_flags")
KEEPER_REQUEST_BYTES, KEEPER_REPLY_BYTES = 8 << 20, 64 << 20
KEEPER_WRITES, KEEPER_CHILDREN, ROWS = 1 << 17, 1 << 19, 65_000
RANDOM = random.Random(zk.SEED)


def call(client: Client, requests: Sequence[Request]) -> None:
    """Sends the requests one at a time, except that filtered lists are pipelined."""
    is_pipelined = all(op == FILTERED_LIST for op, _ in requests)
    if is_pipelined:
        client.send(*requests)
    for request in requests:
        code, record, _ = client.answer() if is_pipelined else client.call(*request)
        if code or (request[0] == zk.MULTI and record.startswith(b"\xff")):
            raise ConnectionError(f"a request of type {request[0]} failed with code {code}")


def in_multis(requests: Sequence[Request]) -> list[Request]:
    return [multi(requests[first : first + PER_MULTI]) for first in range(0, len(requests), PER_MULTI)]


def paths(count: int) -> list[str]:
    return [f"/p/item-{number:010}" for number in range(count)]


def children(flags: int = 0, count: int = MILLION) -> list[Request]:
    return in_multis([create(path, flags=flags) for path in paths(count)])


def scattered(flags: int = 0, count: int = MILLION) -> list[Request]:
    """After deletions in random order, neighbours in a list are far apart in memory."""
    return [
        *children(count=count),
        *in_multis([delete(path) for path in RANDOM.sample(paths(count), count)]),
        *children(flags, count),
    ]


def watches() -> list[Request]:
    def texts(values: Sequence[str]) -> bytes:
        return struct.pack(">i", len(values)) + b"".join(map(text, values))

    missing, step = paths(WATCHES), PATHS_PER_SET_WATCHES
    lists = (texts([]) + texts(missing[first : first + step]) + texts([]) for first in range(0, WATCHES, step))
    return [(SET_WATCHES, bytes(8) + each) for each in lists]


def largest_multi(op: int, part: Callable[[str], Request]) -> Request:
    """Fills a Keeper request with operations on consecutive short paths."""
    count = (KEEPER_REQUEST_BYTES - 64) // (9 + len(part("/p/00000")[1]))
    if op == zk.MULTI:
        count = min(count, KEEPER_WRITES)
    return op, multi(part(f"/p/{number % KEEPER_WRITES:05x}") for number in range(count))[1]


def create_if_not_exists(path: str) -> Request:
    return CREATE_IF_NOT_EXISTS, create(path, bytes(7))[1]


def rows() -> list[Request]:
    """ClickHouse reads a block of about 65,000 rows at once. These just fit into a reply."""
    data = bytes(KEEPER_REPLY_BYTES // ROWS - 100)
    return [KEEPER_FLAGS, *in_multis([create(path, data) for path in paths(ROWS)])]


WITH_DETAILS = {"listed with details": [(DETAILED_LIST, text("/p") + bytes([0, 0, 1, 1]))]}
NAMES_ONLY = {
    "filtered 20 times": [(FILTERED_LIST, text("/p") + bytes([0, 2]))] * 20,
    "listed twice": [(MULTI_READ, multi([read(GET_CHILDREN, "/p")] * 2)[1])],
}
SCANNED = {"scanned": [(MULTI_READ, multi(read(GET_DATA, path) for path in paths(ROWS))[1])]}
LARGEST_REQUESTS = {
    "creates": [largest_multi(zk.MULTI, create_if_not_exists)],
    "reads": [largest_multi(MULTI_READ, lambda path: read(GET_DATA, path))],
    "updates": [largest_multi(zk.MULTI, lambda path: zk.set_data(path, bytes(34)))],
    "deletes": [largest_multi(zk.MULTI, delete)],
}
LISTING = {"listed": [read(GET_CHILDREN, "/p")], "counted": [(COUNT_CHILDREN, text("/p"))]}
OWNING = {"listed": [(GET_EPHEMERALS, text("/"))], "closed": [(CLOSE, b"")]}
# What prepares a state, and the steps that are measured in it.
CASES: dict[str, tuple[Callable[[], list[Request]], dict[str, list[Request]]]] = {
    "a million children": (children, LISTING),
    "a million scattered children": (scattered, LISTING),
    "a million ephemerals": (lambda: children(EPHEMERAL), OWNING),
    "a million scattered ephemerals": (lambda: scattered(EPHEMERAL), OWNING),
    "100,000 watches": (list, {"set again": watches(), "dropped": [(CLOSE, b"")]}),
    "Keeper: largest requests": (lambda: [KEEPER_FLAGS], LARGEST_REQUESTS),
    "Keeper: 64 MiB replies": (rows, SCANNED | WITH_DETAILS),
    "Keeper: longest lists": (lambda: [KEEPER_FLAGS, *scattered(count=KEEPER_CHILDREN)], NAMES_ONLY | WITH_DETAILS),
}


def longest_wait_ms(server: int, port: int, work: threading.Thread) -> float:
    def worked_ns() -> int:
        with open(f"/proc/{server}/task/{server}/schedstat") as figures:
            return int(figures.read().split()[0])

    other, longest, before = Client(port), 0, worked_ns()
    work.start()
    # A connection is closed a little after its last reply.
    ends = time.monotonic() + 0.5
    while time.monotonic() < ends:
        call(other, [read(EXISTS, "/")])
        now = worked_ns()
        longest, before = max(longest, now - before), now
        ends = time.monotonic() + 0.5 if work.is_alive() else ends
    call(other, [(CLOSE, b"")])
    return longest / 1e6


def measure(binary: str, name: str) -> None:
    (port,), (prepare, steps) = zk.free_ports(1), CASES[name]
    with tempfile.TemporaryDirectory(prefix="zk-stalls-") as home:
        with open(config := f"{home}/zoo.cfg", "w") as file:
            file.write(
                f"dataDir={home}/data\nclientPort={port}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n"
                "agent.keeperFeatures=true\n"
            )
        prepared = [create("/p"), *prepare()]
        server = subprocess.Popen([binary, "--config", config], stderr=subprocess.DEVNULL)
        try:
            client = zk.wait("the server", lambda: Client(port), ignore=OSError)
            call(client, prepared)
            for step, requests in steps.items():
                began = time.monotonic()
                ms = longest_wait_ms(server.pid, port, threading.Thread(target=call, args=(client, requests)))
                print(f"stalls: {name + ', ' + step:48} {ms:7.1f} ms, done in {time.monotonic() - began - 0.5:4.1f} s")
        finally:
            server.kill()
            server.wait()


def main() -> None:
    binary = os.environ.get("ZK_AGENT_BIN") or sys.exit("stalls: set ZK_AGENT_BIN")
    for name in CASES:
        if any(word in name for word in sys.argv[1:] or [""]):
            measure(binary, name)


if __name__ == "__main__":
    main()
