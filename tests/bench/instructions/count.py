#!/usr/bin/env python3
"""Counts the instructions that the core of $ZK_AGENT_BIN needs for ten typical requests.

    count.py            fails when a request needs over 3 % more than expected.txt allows
    count.py --write    rewrites expected.txt

The counts hold for the profile `dist` on x86-64 (cargo xtask release). Needs valgrind.

A server runs under callgrind and is given a small tree. Each kind of request is then sent 2,000 times
over a connection of its own, and callgrind begins a new count at each `accept4`. The counts repeat
because:

- only `Replica::step` and `Replica::warm` are counted, with all that they call: no socket and no disk;
- a batch of requests arrives in one piece, and the next is sent after its replies, so the machine's load
  cannot change how txns are grouped;
- the samples for the metric of written bytes are left out: a slower run takes more of them;
- the seed of the hash is random, but a count is the mean over thousands of paths;
- the C library is held to its SSE2 routines, and valgrind hides the CPU's wider carry-less
  multiplication.
"""
import argparse
import itertools
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "..", "lib"))
import zk
from zk import EXISTS, GET_CHILDREN, GET_DATA, MULTI, free_ports, multi, read

EXPECTED = os.path.join(HERE, "expected.txt")
GROWTH_MAX = 0.03
PARENTS, CHILDREN = 100, 20
ZNODES = PARENTS * CHILDREN
# Operations that are sent together. They must fit into one segment of TCP.
BATCH = 20
DATA = b"x" * 100
# The longest wait for the start or a reply, in seconds.
PATIENCE = 120
EPHEMERAL_SEQUENTIAL = 3
FEATURES_OFF = "AVX512F AVX512VL AVX2 AVX AVX_Fast_Unaligned_Load ERMS FSRM SSSE3 SSE4_1 SSE4_2"


def parent(number):
    return b"/app/p%04d" % (number % PARENTS)


def znode(number):
    return b"%s/n%08d" % (parent(number), number % ZNODES)


def create(path, flags=0):
    return zk.create(path, DATA, flags=flags)


def set_data(path):
    return zk.set_data(path, DATA)


# The requests of one operation, by its number. They run in this order, on one tree.
CASES = {
    "get": lambda n: [read(GET_DATA, znode(n))],
    "exists": lambda n: [read(EXISTS, znode(n))],
    "children-20": lambda n: [read(GET_CHILDREN, parent(n))],
    "set": lambda n: [set_data(znode(n))],
    "multi-10-sets": lambda n: [multi(set_data(znode(10 * n + k)) for k in range(10))],
    "watch-set-event": lambda n: [read(EXISTS, znode(n), True), set_data(znode(n))],
    "create": lambda n: [create(znode(n) + b"c")],
    "delete": lambda n: [zk.delete(znode(n) + b"c")],
    "create-ephemeral-sequential": lambda n: [create(parent(n) + b"/q-", EPHEMERAL_SEQUENTIAL)],
    "get-with-watch": lambda n: [read(GET_DATA, znode(n), True)],
}


def tree():
    yield create(b"/app")
    yield multi(create(parent(n)) for n in range(PARENTS))
    for first in range(0, ZNODES, PARENTS):
        yield multi(create(znode(first + n)) for n in range(PARENTS))


def start(binary, home, port):
    config = os.path.join(home, "zoo.cfg")
    with open(config, "w") as file:
        file.write(f"dataDir={home}/data\nclientPort={port}\nclientPortAddress=127.0.0.1\n")
        # With a long tick no session expires, and a slow run has no more ticks than a fast one.
        file.write("admin.enableServer=false\nforceSync=no\ntickTime=600000\n")
    command = ["valgrind", "--tool=callgrind", f"--callgrind-out-file={home}/counts", "--vgdb=no"]
    command += ["--dump-before=accept4"]
    command += [f"--toggle-collect=*Replica*::{name}" for name in ("step", "warm")]
    command += ["--toggle-collect=*commit::record_written_bytes"]
    hidden = ",".join(f"-{name}" for name in FEATURES_OFF.split())
    environment = {"PATH": os.environ["PATH"], "GLIBC_TUNABLES": f"glibc.cpu.hwcaps={hidden}"}
    with open(os.path.join(home, "log"), "wb") as log:
        command += [binary, "--config", config]
        return subprocess.Popen(command, stdout=log, stderr=log, env=environment)


def connect(server, port):
    def attempt():
        if server.poll() is not None:
            raise ConnectionError("the server does not start")
        return zk.Client(port, PATIENCE)

    return zk.wait("the server", attempt, ignore=ConnectionRefusedError, seconds=PATIENCE)


def call(session, requests):
    """Sends the requests in one piece, and waits for all replies."""
    session.send(*requests)
    for op, _ in requests:
        code, reply, _ = session.answer()
        # In the reply to a multi that failed, the first result has the type -1.
        if code != 0 or (op == MULTI and reply[:4] == b"\xff" * 4):
            raise ConnectionError(f"a request of type {op} failed with code {code}")


def play(server, port):
    """Sends the transcript. Its connections stay open, so that no end of one is counted."""
    sessions = [connect(server, port)]
    call(sessions[-1], list(tree()))
    for case in CASES.values():
        sessions.append(connect(server, port))
        for first in range(0, ZNODES, BATCH):
            call(sessions[-1], [request for n in range(BATCH) for request in case(first + n)])
    # This one ends the last count.
    connect(server, port)


def totals(home):
    """The counts that callgrind has written, in their order."""
    for number in itertools.count(1):
        if not os.path.exists(path := os.path.join(home, f"counts.{number}")):
            return
        with open(path) as counts:
            yield next(int(line.split()[1]) for line in counts if line.startswith("totals:"))


def measure(binary):
    """The name of each case, and the instructions for one of its operations."""
    (port,) = free_ports(1)
    with tempfile.TemporaryDirectory(prefix="zk-instructions-") as home:
        server = start(binary, home, port)
        try:
            play(server, port)
        except (OSError, AssertionError) as error:
            with open(os.path.join(home, "log"), errors="replace") as log:
                sys.exit(f"{log.read()}instructions: FAILED: {error}")
        finally:
            server.kill()
            server.wait()
        # Between two calls of `accept4` for one connection, next to nothing is counted.
        found = [round(total / ZNODES) for total in totals(home) if total > 100 * ZNODES]
    if len(found) != 1 + len(CASES):
        sys.exit(f"instructions: FAILED: {len(found)} counts for the cases; is {binary} stripped?")
    return list(zip(CASES, found[1:]))


def compiler(binary):
    """The version of rustc, which it leaves in the section .comment."""
    comment = subprocess.check_output(["readelf", "-p", ".comment", binary], text=True)
    found = re.search(r"rustc version (\S+)", comment)
    return found[1] if found else sys.exit(f"instructions: FAILED: {binary} names no compiler; is it stripped?")


def compare(counts, rustc):
    """Prints each count beside the expected one, and returns the names of those that grew too much."""
    with open(EXPECTED) as file:
        expected = dict(line.split() for line in file if not line.startswith("#"))
    if rustc != expected["rustc"]:
        sys.exit(
            f"instructions: FAILED: the counts are those of rustc {expected['rustc']}, but rustc {rustc} built the "
            "server; use that compiler, or run count.py --write on unchanged code and commit the result"
        )
    grown = []
    for name, found in counts:
        growth = found / int(expected[name]) - 1
        print(f"instructions: {name:28} {found:6}, expected {expected[name]:>6}: {growth:+.1%}")
        if growth > GROWTH_MAX:
            grown.append(name)
    return grown


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--write", action="store_true", help="rewrite expected.txt")
    write = parser.parse_args().write
    binary = os.environ.get("ZK_AGENT_BIN") or sys.exit("instructions: set ZK_AGENT_BIN")
    if platform.machine() != "x86_64":
        sys.exit("instructions: FAILED: the expected counts are those of x86-64")
    if not shutil.which("valgrind"):
        sys.exit("instructions: FAILED: valgrind is missing; run tests/setup.sh")
    rustc = compiler(binary)
    counts = measure(os.path.abspath(binary))
    if write:
        lines = "".join(f"{name} {found}\n" for name, found in counts)
        with open(EXPECTED, "w") as file:
            file.write(f"# Instructions of the core for each operation: count.py --write\nrustc {rustc}\n{lines}")
        return print(lines, end="")
    if grown := compare(counts, rustc):
        sys.exit(
            f"instructions: FAILED: more than {GROWTH_MAX:.0%} above the expected count: "
            f"{', '.join(grown)}; if that is intended, commit the result "
            "of count.py --write"
        )


if __name__ == "__main__":
    main()
