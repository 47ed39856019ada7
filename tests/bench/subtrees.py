#!/usr/bin/env python3
"""Times zkctl's subtree commands across a network with a round trip of 1 ms, on trees of four shapes.

    subtrees.py ZKCTL [ZNODES [SHAPE...]]

$ZK_AGENT_BIN runs standalone, without disk syncs. The speedup compares a command with the least number of requests that
its work needs, each taking the time of a measured serial read. Needs root.
"""

import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import zk
from driver import host
from driver.delays import DelayedDevices
from launcher import Ensemble, zk_agent_command

SHAPES = ("flat", "kafka", "deep", "chains")
DEPTH = 200
GET_DATA = 4
# Each command with its requests per znode. The later commands use what the earlier ones have created.
COMMANDS = (
    ("import EXPORT", 1),
    ("ls -R /t", 1),
    ("ls -lR /t -o table", 1),
    ("du /t", 1),
    ("tree /t --data -o json", 2),
    ("find /t --data absent", 2),
    ("acl get -R /t", 2),
    ("acl set -R /t world:anyone:cdrwa", 2),
    ("export /t", 3),
    ("cp --exact /t /u", 4),
    ("cp --overwrite /t /u", 5),
    ("diff /t /u", 4),
    ("mv /u /v", 5),
    ("rm -R --yes /v", 2),
)


def paths(shape: str, count: int) -> Iterator[str]:
    """Yields about `count` paths, with parents before their children."""
    yield "/t"
    if shape == "flat":
        yield from (f"/t/item-{number}" for number in range(count))
    elif shape == "kafka":
        for topic in range(count // 100):
            yield f"/t/topic-{topic}"
            yield f"/t/topic-{topic}/partitions"
            yield from (f"/t/topic-{topic}/partitions/{number}{end}" for number in range(49) for end in ("", "/state"))
    elif shape == "deep":
        for level in range(DEPTH):
            yield from (f"/t{'/0' * level}/{number}" for number in range(count // DEPTH))
    else:
        yield from (f"/t/{chain}{'/0' * level}" for chain in range(count // DEPTH) for level in range(DEPTH))


def serial_request_s(port: int) -> float:
    client = zk.Client(port)
    times_s = []
    for _ in range(200):
        began_s = time.monotonic()
        client.call(*zk.read(GET_DATA, "/"))
        times_s.append(time.monotonic() - began_s)
    client.close()
    return statistics.median(times_s)


def measure(zkctl: str, shape: str, count: int) -> None:
    with ExitStack() as cleanup:
        devices = DelayedDevices(cleanup)
        [port] = devices.take_ports(1)
        server = Ensemble(cleanup, zk_agent_command(), 1, lambda _index: ["forceSync=no", f"clientPort={port}"])
        zk.wait("the server", lambda: zk.mode(port))
        devices.set_delays()
        request_s = serial_request_s(port)
        export = server.home / "export"
        lines = [json.dumps({"path": path, "data": "x" * 100}) + "\n" for path in paths(shape, count)]
        export.write_text("".join(lines))
        znodes = len(lines)

        for line, requests in COMMANDS:
            usage = server.home / "usage"
            command = [zkctl, "-s", f"127.0.0.1:{port}", *line.replace("EXPORT", str(export)).split()]
            subprocess.run(["time", "-o", usage, "-f", "%e %U %S %M", *command], stdout=subprocess.DEVNULL, check=True)
            seconds, user_s, system_s, peak_kib = map(float, usage.read_text().split())
            speedup = znodes * requests * request_s / max(seconds, 0.01)
            print(f"{shape:6} {line:32} {seconds:7.2f} {user_s + system_s:7.2f} {peak_kib / 1024:7.0f} {speedup:7.0f}")


def main() -> None:
    if len(sys.argv) < 2 or not set(sys.argv[3:]) <= set(SHAPES):
        sys.exit(__doc__)
    subprocess.run(["make", "--silent", "-C", host.ROOT / "tests/bench/load", f"BIN={host.BIN}", "delays"], check=True)
    print(f"{'shape':6} {'command':32} {'seconds':>7} {'CPU':>7} {'MiB':>7} {'speedup':>7}")
    for shape in sys.argv[3:] or SHAPES:
        measure(os.path.abspath(sys.argv[1]), shape, int(sys.argv[2]) if len(sys.argv) > 2 else 200_000)


if __name__ == "__main__":
    main()
