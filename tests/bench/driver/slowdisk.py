"""The suite `slowdisk`: the latency of requests while one of three servers has a slow disk."""

import contextlib
import statistics
import subprocess
import time

import zk

from . import host
from .suites import call
from .turn import Turn

DELAY_MS = 100
TABLE = f"one disk takes {DELAY_MS} ms for a sync: median latency, ms"
SOURCE = host.ROOT / "tests/faults/chaos/slow_disk.c"
PATH = "/value"
WARMUP_ROUNDS = 5000
ROUNDS = 100


def slowdisk(turn: Turn) -> None:
    servers = turn.servers
    library = servers.home / "slow_disk.so"
    subprocess.check_call(["cc", "-O2", "-shared", "-fPIC", "-o", str(library), str(SOURCE)])
    delay_files = {port: servers.home / f"delay-{port}" for port in servers.ports}
    for port, path in delay_files.items():
        servers.environments[port] = {"LD_PRELOAD": str(library), "DISK_LATENCY_FILE": str(path)}
    servers.start()
    port_by_role = {zk.mode(port): port for port in servers.ports}

    with contextlib.closing(zk.Client(port_by_role["follower"])) as client:
        call(client, zk.create(PATH, b""))
        for _ in range(turn.settings.count(WARMUP_ROUNDS)):
            write_and_sync(client)
        measure(turn, client, "no slow disk")
        for role, label in ("follower", "the client's follower is slow"), ("leader", "the leader is slow"):
            delay_file = delay_files[port_by_role[role]]
            delay_file.write_text(str(DELAY_MS))
            measure(turn, client, label)
            delay_file.unlink()


def measure(turn: Turn, client: zk.Client, label: str) -> None:
    turn.pause()
    rounds = [write_and_sync(client) for _ in range(turn.settings.count(ROUNDS))]
    turn.record(TABLE, f"{label}: write", statistics.median(write_ms for write_ms, _ in rounds))
    turn.record(TABLE, f"{label}: sync after the write", statistics.median(sync_ms for _, sync_ms in rounds))


def write_and_sync(client: zk.Client) -> tuple[float, float]:
    """Returns the latencies of a write and of the `sync` request that follows it, in milliseconds."""
    return latency_ms(client, zk.set_data(PATH, bytes(100))), latency_ms(client, (zk.SYNC, zk.text(PATH)))


def latency_ms(client: zk.Client, request: zk.Request) -> float:
    began_s = time.monotonic()
    call(client, request)
    return (time.monotonic() - began_s) * 1e3
