#!/usr/bin/env python3
"""sweep.py [--all] [--seconds N] [--seed N] [--in SITUATION] [CALL...] - calls of the system fail.

Our server ($ZK_AGENT_BIN) runs with a preloaded library (failing.c) that lets the n-th call of one kind
fail: once, or from there on. It is alone (alone.py), or one of the three members of an ensemble
(member.py), in one of several situations. Whatever happens, it ends with a documented exit code and a
reason in its log, or goes on; the other members go on; the next start without failures serves, and has
every acknowledged write and configuration.

With --all n grows until no call is left that could fail: by one up to 16, then by an eighth. Without it so
many seconds are spent on points that the seed chooses. --point tries one that was printed. Needs gcc.
"""
import argparse
import errno
import os
import random
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import traceback

from alone import Alone
from member import SITUATIONS, Ensemble
from server import FOREVER, HERE, Fault
from zk import SEED

# Names of calls, and the errors that their manual pages name. getaddrinfo: 3 is EAI_AGAIN. madvise: EFAULT is
# a page that cannot be read, EINVAL a kernel before 5.14.
CALLS = {
    "open": [errno.EMFILE, errno.ENOSPC, errno.EIO],
    "pwrite": [errno.ENOSPC, errno.EIO, errno.EDQUOT],
    "pread": [errno.EIO],
    "mmap": [errno.ENOMEM, errno.ENODEV],
    "madvise": [errno.EFAULT, errno.EINVAL],
    "read": [errno.EIO],
    "write": [errno.ENOSPC],
    "fsync": [errno.EIO, errno.ENOSPC],
    "sync_file_range": [errno.ENOSYS],
    "fallocate": [errno.ENOSPC, errno.EOPNOTSUPP],
    "rename": [errno.EIO, errno.ENOSPC],
    "unlink": [errno.EIO],
    "mkdir": [errno.ENOSPC, errno.EACCES],
    "socket": [errno.EMFILE],
    "connect": [errno.ECONNREFUSED, errno.ENETUNREACH, errno.EADDRNOTAVAIL],
    "accept": [errno.EMFILE, errno.ECONNABORTED, errno.ENOMEM],
    "send": [errno.ECONNRESET, errno.ENOBUFS],
    "recv": [errno.ECONNRESET],
    "epoll_ctl": [errno.ENOMEM],
    "getaddrinfo": [3],
    "pthread_create": [errno.EAGAIN],
}
ALONE = "alone"
# Without --all: the highest number of a call that is tried at first.
FIRST_MAX = 24


def build() -> tuple[str, str]:
    """The library, in a folder of its own."""
    folder = tempfile.mkdtemp(prefix="zk-failing-")
    library = os.path.join(folder, "failing.so")
    source = os.path.join(HERE, "failing.c")
    subprocess.run(["gcc", "-shared", "-fPIC", "-O1", "-o", library, source, "-ldl"], check=True)
    return folder, library


def kinds_of(situations, calls):
    """All kinds of points: situation, call, error, and how often it fails."""
    for situation in situations:
        for call in calls:
            for code in CALLS[call]:
                for times in (1, FOREVER):
                    # Signals are read too: a server whose reads all fail cannot be stopped.
                    unstoppable = call == "read" and situation in (ALONE, "stop")
                    if times == 1 or not unstoppable:
                        yield situation, call, code, times


def name_of(kind, first):
    situation, call, code, times = kind
    return f"{situation}:{call}:{errno.errorcode.get(code, code)}:{first}:{'once' if times == 1 else 'on'}"


def parse(point):
    """A point as `name_of` writes it."""
    situation, call, code, first, times = point.split(":")
    number = getattr(errno, code, None) or int(code)
    return (situation, call, number, 1 if times == "once" else FOREVER), int(first)


def each(kind):
    """Each of the first calls, where a start has its steps; then a few among many alike."""
    first = 1
    while (yield kind, first):
        first += 1 if first < 12 else max(1, first // 8)


class Sweep:
    """What is left to try, and what came of the rest. Shared by the threads."""

    def __init__(self, options, library):
        self.lock, self.options, self.library = threading.Lock(), options, library
        self.random = random.Random(options.seed)
        self.end = time.monotonic() + options.seconds
        situations = options.situations or [ALONE, *SITUATIONS]
        self.kinds = list(kinds_of(situations, options.calls or CALLS))
        self.random.shuffle(self.kinds)
        self.highest = {}
        self.tried, self.wrong = {}, 0

    def points(self):
        """Kind and number of the next points; receives for each whether a call failed."""
        if self.options.point:
            yield from (parse(point) for point in self.take(self.options.point))
        elif self.options.all:
            for kind in self.take(self.kinds):
                yield from each(kind)
        else:
            while time.monotonic() < self.end and self.kinds:
                with self.lock:
                    kind = self.random.choice(self.kinds)
                    # Small numbers above all: what is done once is done first.
                    first = int(self.highest.get(kind[:2], FIRST_MAX) ** self.random.random())
                failed = yield kind, first
                with self.lock:
                    if not failed:
                        self.highest[kind[:2]] = max(1, first - 1)
                    if not failed and first == 1:
                        self.kinds = [other for other in self.kinds if other[:2] != kind[:2]]

    def take(self, items):
        while True:
            with self.lock:
                if not items:
                    return
                item = items.pop()
            yield item

    def work(self):
        """Tries points until there are none left."""
        binary = os.path.realpath(os.environ["ZK_AGENT_BIN"])
        alone, ensemble = Alone(binary, self.library), Ensemble(binary, self.library)
        points, failed = self.points(), None
        try:
            while True:
                kind, first = points.send(failed)
                failed = self.judge(alone if kind[0] == ALONE else ensemble, kind, first)
        except StopIteration:
            pass
        except Exception:
            self.wrong += 1
            traceback.print_exc()
        finally:
            ensemble.close()

    def judge(self, rounds, kind, first):
        situation, call, code, times = kind
        began = time.monotonic()
        try:
            failed, fault = rounds.round(situation, (call, code, first, times)), None
        except Fault as wrong:
            failed, fault = True, wrong
        took = time.monotonic() - began
        with self.lock:
            self.tried[kind] = self.tried.get(kind, 0) + failed
            self.wrong += fault is not None
            if fault:
                print(f"faults: {name_of(kind, first)}: {fault}", flush=True)
            elif self.options.verbose:
                print(f"faults: {name_of(kind, first)}: {failed} {took:.2f} s", flush=True)
        return failed


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--seconds", type=int, default=60)
    parser.add_argument("--seed", type=int, default=SEED)
    parser.add_argument("--in", dest="situations", action="append", choices=[ALONE, *SITUATIONS])
    parser.add_argument("--point", action="append")
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--verbose", action="store_true")
    parser.add_argument("calls", nargs="*")
    options = parser.parse_args()
    print(f"faults: seed {options.seed}", flush=True)
    folder, library = build()
    sweep = Sweep(options, library)
    threads = [threading.Thread(target=sweep.work) for _ in range(options.threads)]
    try:
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    points = sum(sweep.tried.values())
    print(f"faults: {points} points of {len(sweep.tried)} kinds tried, {sweep.wrong} wrong")
    if sweep.wrong or not points:
        sys.exit(1)


if __name__ == "__main__":
    main()
