"""The suite `burst`: the resident memory of three servers before, during and after a burst of large writes."""

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import zk

from . import host
from .suites import ZNODES, call, fill
from .turn import Turn

TABLE = "burst of large writes: resident, MiB"
PATH = "/large"
VALUE_BYTES = 500_000
SESSIONS = 30
WRITES_IN_FLIGHT = 4
BATCHES = 10
CHECKPOINTS_S = (10, 30, 60)


def burst(turn: Turn) -> None:
    servers = turn.servers
    servers.start()
    fill(turn, ZNODES)
    # The sessions stay open, because closing a connection would free its buffers.
    with contextlib.ExitStack() as stack:
        ports = servers.ports * (SESSIONS // len(servers.ports))
        clients = [stack.enter_context(contextlib.closing(zk.Client(port))) for port in ports]
        call(clients[0], zk.create(PATH, bytes(VALUE_BYTES)))
        turn.pause()
        record_memory(turn, "before")
        for process in servers.processes:
            # This resets the peak that the kernel reports as VmHWM.
            Path(f"/proc/{process.pid}/clear_refs").write_text("5")
        batch = [zk.set_data(PATH, bytes(VALUE_BYTES))] * WRITES_IN_FLIGHT
        with ThreadPoolExecutor(len(clients)) as pool:
            for _ in range(turn.settings.count(BATCHES) or 1):
                for writer in [pool.submit(call, client, *batch) for client in clients]:
                    writer.result()
        record_memory(turn, "peak", "VmHWM:")
        ended_s = time.monotonic()
        for checkpoint_s in CHECKPOINTS_S:
            while time.monotonic() - ended_s < turn.settings.time_s(checkpoint_s):
                time.sleep(turn.settings.time_s(1))
                for client in clients:
                    call(client, zk.read(zk.EXISTS, PATH))
            record_memory(turn, f"after {checkpoint_s} s")


def record_memory(turn: Turn, moment: str, field: str = "VmRSS:") -> None:
    """Both followers are samples of the same row."""
    members = zip(map(zk.mode, turn.servers.ports), (process.pid for process in turn.servers.processes), strict=True)
    for role, pid in sorted(members):
        if not role:
            raise host.BenchError(f"{moment}: a server is not serving")
        turn.record(TABLE, f"{moment}, {role}", host.proc_field(f"{pid}/status", field) / 1024)
