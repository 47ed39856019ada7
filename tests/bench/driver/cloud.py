"""The suite `cloud`: the application workloads with a delayed network and delayed disks."""

import contextlib

from . import aging, delays, host, jobs
from .samples import Sample
from .settings import Settings
from .turn import Results
from .workloads import COMPARED_WORKLOADS, LINEARIZABLE_WORKLOADS

CONDITIONS_TABLE = f"cloud: conditions, with {delays.IOPS:,} IOPS and {delays.MEGABYTES_PER_S} MB/s"


def cloud(settings: Settings, results: Results) -> None:
    workloads = settings.selected(LINEARIZABLE_WORKLOADS if settings.linearizable_reads else COMPARED_WORKLOADS)
    with contextlib.ExitStack() as stack:
        devices = delays.DelayedDevices(stack)
        setting = aging.configuration(settings) if settings.aged else ""
        ensembles = [jobs.start(stack, config, None, devices, setting) for config in jobs.systems("cloud", settings)]
        probe_disk = jobs.new_home(stack) / "probe"
        devices.mount_disk(probe_disk, stack)
        runner = jobs.WorkloadRunner("cloud", workloads, devices.processes)
        # With delays, a JVM would receive too few requests to compile its code.
        for turn in jobs.turns("cloud", settings, results, ensembles, jobs.warmup_rounds(settings)):
            runner.run(turn)
        if settings.aged:
            for servers in ensembles:
                if servers.config.is_agent:
                    row = f"log written to age {servers.config}, MiB"
                    results.add(1, Sample(CONDITIONS_TABLE, row, "measured", aging.age(settings, servers)))
        devices.set_delays()
        for turn in jobs.turns("cloud", settings, results, ensembles, jobs.measured_rounds(settings)):
            if turn.servers is ensembles[0]:
                for row, measured_us, configured_us in (
                    ("round trip between servers, µs", devices.round_trip_us(), delays.ROUND_TRIP_US),
                    ("write and sync of 4 KiB, µs", host.forced_write_us(probe_disk, blocks=30), delays.WRITE_US),
                ):
                    results.add(turn.round, Sample(CONDITIONS_TABLE, row, "measured", measured_us))
                    if measured_us < configured_us:
                        raise host.BenchError(f"{row}: measured {measured_us:.0f}, so the delay does not apply")
            if settings.aged and turn.servers.config.is_agent:
                devices.set_delays(0, 0)
                aging.use_up_prepared_segments(settings, turn.servers)
                devices.set_delays()
            runner.run(turn)
