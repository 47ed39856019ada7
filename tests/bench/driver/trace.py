"""The suite `trace`: the timeline of one large write through three servers with cloud delays."""

import contextlib
import mmap
import os
import statistics
import struct
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import zk

from . import delays, host, jobs
from .samples import Sample
from .servers import Servers
from .settings import Settings
from .suites import call
from .timeline import Call, Timeline
from .turn import Results

PATH, VALUE_BYTES = "/large", 500_000
# The warm-up lets the log's segments and the transaction cache reach their full size.
WARMUP_WRITES, WRITES = 200, 100
# The pause lets all servers finish a write. It is too short for them to start the work of an idle server.
PAUSE_S = 0.015
LATENCIES = "trace: latency of a 500 KB write, µs"
# The layout of the file, which load/iotrace.c defines.
HEADER, RECORD = struct.Struct("qq"), struct.Struct("q" * len(Call._fields))
CALLS_MAX = 200_000


class Recorder:
    """The file in which the servers of one ensemble record their calls."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        file = stack.enter_context(tempfile.NamedTemporaryFile(prefix="iotrace-", dir="/dev/shm"))  # noqa: SIM115
        file.truncate(HEADER.size + CALLS_MAX * RECORD.size)
        self._memory = stack.enter_context(mmap.mmap(file.fileno(), 0))
        self.environment = {"LD_PRELOAD": str(host.BIN / "iotrace.so"), "IOTRACE_FILE": file.name}

    def start(self) -> None:
        HEADER.pack_into(self._memory, 0, 1, 0)

    def stop(self) -> list[Call]:
        _, count = HEADER.unpack_from(self._memory)
        if count > CALLS_MAX:
            raise host.BenchError(f"the servers made {count} calls, but the trace holds only {CALLS_MAX}")
        records = self._memory[HEADER.size : HEADER.size + count * RECORD.size]
        HEADER.pack_into(self._memory, 0, 0, count)
        # A record is empty if its thread has not filled it in yet.
        return [record for record in map(Call._make, RECORD.iter_unpack(records)) if record.thread]


def trace(settings: Settings, results: Results) -> None:
    for config in jobs.systems("trace", settings):
        print(f"trace, {config}", file=sys.stderr)
        with contextlib.ExitStack() as stack:
            devices = delays.DelayedDevices(stack)
            recorder = Recorder(stack)
            servers = jobs.start(stack, config, devices=devices, environment=recorder.environment)
            stack.callback(os.sched_setaffinity, 0, host.ALL_CORES)
            os.sched_setaffinity(0, host.GENERATOR_CORE)
            devices.set_delays()
            for sample in measure(settings, servers, recorder):
                results.add(1, sample)


def measure(settings: Settings, servers: Servers, recorder: Recorder) -> Iterator[Sample]:
    count, system = settings.count(WRITES), str(servers.config)
    with contextlib.closing(zk.Client(int(servers.addresses()[0].partition(":")[2]))) as client:
        call(client, zk.create(PATH))
        yield from trace_writes(client, count, recorder, system, "first writes")
        write(client, settings.count(WARMUP_WRITES), 0)
        yield from trace_writes(client, count, recorder, system, "later writes")
        yield from latencies(write(client, count, PAUSE_S), system, "later writes, not traced")
        yield from latencies(write(client, count, 0), system, "later writes, not traced, without pauses")


def trace_writes(client: zk.Client, count: int, recorder: Recorder, system: str, phase: str) -> Iterator[Sample]:
    recorder.start()
    # A thread that is already waiting in a call does not record it, so the first write is incomplete.
    writes = write(client, 1 + count, PAUSE_S)[1:]
    calls = recorder.stop()
    yield from latencies(writes, system, phase)
    names = {thread: thread_name(thread) for thread in {record.thread for record in calls}}
    for step, figures in Timeline(calls, VALUE_BYTES, names).medians([began_ns for began_ns, _ in writes]).items():
        for figure, value in figures.items():
            yield Sample(f"trace: {system}, {phase}", step, figure, value)


def latencies(writes: list[tuple[int, int]], system: str, phase: str) -> Iterator[Sample]:
    latencies_us = [(ended_ns - began_ns) / 1e3 for began_ns, ended_ns in writes]
    yield Sample(LATENCIES, f"{phase}: median", system, statistics.median(latencies_us))
    yield Sample(LATENCIES, f"{phase}: mean", system, statistics.mean(latencies_us))


def write(client: zk.Client, count: int, pause_s: float) -> list[tuple[int, int]]:
    """Returns the times at which each write began and was answered."""
    op, record = zk.set_data(PATH, bytes(VALUE_BYTES))
    frame = zk.text(struct.pack(">ii", 1, op) + record)
    times_ns = []
    for _ in range(count):
        began_ns = time.monotonic_ns()
        client.socket.sendall(frame)
        if code := client.answer()[0]:
            raise host.BenchError(f"a write failed with code {code}")
        times_ns.append((began_ns, time.monotonic_ns()))
        time.sleep(pause_s)
    return times_ns


def thread_name(thread: int) -> str:
    try:
        return Path(f"/proc/{thread}/comm").read_text().strip()
    except OSError:
        return "that has ended"
