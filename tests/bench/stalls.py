#!/usr/bin/env python3
"""Measures how long one client's large request keeps the others waiting, in processor time of the server's loop.

    stalls.py [WORD...]     all cases, or those whose names contain one of the words

A second client reads in a loop while a case runs. Each line has the most that the loop's thread has worked between
one of those reads and its reply. $ZK_AGENT_BIN runs standalone, with default settings. The figures decide nothing.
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
from zk import EXISTS, GET_CHILDREN, Client, Request, create, delete, multi, read, text

MILLION, WATCHES, PER_MULTI = 1_000_000, 100_000, 2_000
# Java's client sets its watches again in requests of 128 KiB; this is the most that a server takes.
PATHS_PER_SET_WATCHES = 40_000
EPHEMERAL = 1
SET_WATCHES, GET_EPHEMERALS, COUNT_CHILDREN, CLOSE = 101, 103, 104, -11
RANDOM = random.Random(zk.SEED)


def call(client: Client, requests: Sequence[Request]) -> None:
    for request in requests:
        if code := client.call(*request)[0]:
            raise ConnectionError(f"a request of type {request[0]} failed with code {code}")


def in_multis(requests: Sequence[Request]) -> list[Request]:
    return [multi(requests[first : first + PER_MULTI]) for first in range(0, len(requests), PER_MULTI)]


def paths(count: int) -> list[str]:
    return [f"/p/item-{number:010}" for number in range(count)]


def children(flags: int = 0) -> list[Request]:
    return in_multis([create(path, flags=flags) for path in paths(MILLION)])


def scattered(flags: int = 0) -> list[Request]:
    """After deletions in random order, neighbours in a list are far apart in memory."""
    return [
        *children(),
        *in_multis([delete(path) for path in RANDOM.sample(paths(MILLION), MILLION)]),
        *children(flags),
    ]


def watches() -> list[Request]:
    def texts(values: Sequence[str]) -> bytes:
        return struct.pack(">i", len(values)) + b"".join(map(text, values))

    missing, step = paths(WATCHES), PATHS_PER_SET_WATCHES
    lists = (texts([]) + texts(missing[first : first + step]) + texts([]) for first in range(0, WATCHES, step))
    return [(SET_WATCHES, bytes(8) + each) for each in lists]


LISTING = {"listed": [read(GET_CHILDREN, "/p")], "counted": [(COUNT_CHILDREN, text("/p"))]}
OWNING = {"listed": [(GET_EPHEMERALS, text("/"))], "closed": [(CLOSE, b"")]}
# What prepares a state, and the steps that are measured in it.
CASES: dict[str, tuple[Callable[[], list[Request]], dict[str, list[Request]]]] = {
    "a million children": (children, LISTING),
    "a million scattered children": (scattered, LISTING),
    "a million ephemerals": (lambda: children(EPHEMERAL), OWNING),
    "a million scattered ephemerals": (lambda: scattered(EPHEMERAL), OWNING),
    "100,000 watches": (list, {"set again": watches(), "dropped": [(CLOSE, b"")]}),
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
            )
        prepared = [create("/p"), *prepare()]
        server = subprocess.Popen([binary, "--config", config], stderr=subprocess.DEVNULL)
        try:
            client = zk.wait("the server", lambda: Client(port), ignore=OSError)
            call(client, prepared)
            for step, requests in steps.items():
                began = time.monotonic()
                ms = longest_wait_ms(server.pid, port, threading.Thread(target=call, args=(client, requests)))
                print(f"stalls: {name + ', ' + step:42} {ms:7.1f} ms, done in {time.monotonic() - began - 0.5:4.1f} s")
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
