#!/usr/bin/env python3
"""usage: with-server.sh ours mixed_locks.py STATIC_LIBRARY_OF_THE_LAST_RELEASE

Goal: clients with the released library and with today's library exclude each other on the same lock.
Method: one program is built with each library. For every kind of lock, each program waits for the other.
"""

import os
import sys
import tempfile
from contextlib import ExitStack
from itertools import permutations
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from programs import LIBRARY, TOP, Program, build, run

CONFLICTING_KINDS = [
    ("lock", "lock"),
    ("write", "write"),
    ("write", "read"),
    ("read", "write"),
    ("semaphore", "semaphore"),
    ("election", "election"),
]


def check_exclusion(first: Path, first_kind: str, second: Path, second_kind: str) -> None:
    address = os.environ["ZK_ADDRESS"]
    path = f"/{first.name}-{first_kind}-{second_kind}"
    with ExitStack() as cleanup:
        holder = Program(cleanup, [first, address, path, first_kind])
        token = holder.expect_number("held")
        waiter = Program(cleanup, [second, address, path, second_kind])
        waiter.expect("busy")
        run(os.environ["ZKCTL_BIN"], "--servers", address, "wait", path, "--children", "2")
        assert not waiter.matches("held .*")
        holder.finish()
        assert waiter.expect_number("held") > token
        waiter.finish()
    print(f"ok: {second.name} {second_kind} waits for {first.name} {first_kind}")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    source = Path(__file__).with_name("lock_holder.c")
    release = (TOP / "tests/releases.txt").read_text().strip()
    with tempfile.TemporaryDirectory() as work:
        Path(work, "zkclient.h").write_text(run("git", "-C", TOP, "show", f"{release}:include/zkclient.h"))
        old = build(source, Path(work, "old"), "-iquote", work, sys.argv[1], "-lpthread", "-ldl", "-lm")
        new = build(source, Path(work, "new"), f"-L{LIBRARY}/lib", f"-Wl,-rpath,{LIBRARY}/lib", "-lzkclient")
        for first, second in permutations([old, new]):
            for first_kind, second_kind in CONFLICTING_KINDS:
                check_exclusion(first, first_kind, second, second_kind)


if __name__ == "__main__":
    main()
