"""A step in which another program fills and frees volumes during writes, catch-ups, elections and restarts.

Once its files are gone, every server must serve again without a restart.
"""

import errno
import os
import shutil
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path
from random import Random
from signal import SIGKILL, SIGTERM

import zk
from host import MIB, Host
from scenario import Scenario, wait_for_writes

# The longest delay before a failed snapshot is retried, and some time to catch up.
RECOVERY_S = 80
# A server measures its volumes once per second. Its log may still fill up before it has noticed the free space.
NOTICE_S = 1.5
WRITE_BYTES = 500_000
WRITE_TIMEOUT_S = 4
FAILURES_MAX = 3
# More than a leader sends from its log, so that an absent member needs a snapshot.
MISSED_BYTES = 60 * MIB
# The limit for all writes of one step if the settings keep the log, which then has to fit.
RETAINED_BYTES = 40 * MIB


class Filler(threading.Thread):
    """Takes all space on a volume after a delay, including whatever the server frees."""

    def __init__(self, volume: Path, delay_s: float, duration_s: float) -> None:
        super().__init__(daemon=True)
        self.volume = volume
        self.delay_s = delay_s
        self.duration_s = duration_s
        self.has_ended = threading.Event()
        self.start()

    def run(self) -> None:
        self.has_ended.wait(self.delay_s)
        end = time.monotonic() + self.duration_s
        path = self.volume / f"other-{self.name}"
        with path.open("wb") as file:
            while time.monotonic() < end and not self.has_ended.wait(0.02):
                try:
                    if free_bytes := shutil.disk_usage(self.volume).free:
                        os.posix_fallocate(file.fileno(), path.stat().st_size, free_bytes)
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise
        path.unlink()

    def free(self) -> None:
        self.has_ended.set()
        self.join()


class Outage:
    """The fillers and the stopped servers of one step."""

    def __init__(self, scenario: Scenario) -> None:
        self.scenario = scenario
        # The writes draw from the scenario's generator, and their number depends on timing.
        self.random = Random(scenario.random.random())
        self.fillers: list[Filler] = []
        self.stopped: list[Host] = []
        settings = scenario.settings
        keeps_log = not settings.purges or settings.number("autopurge.snapRetainCount")
        self.writes_left = (RETAINED_BYTES if keeps_log else 1 << 40) // WRITE_BYTES
        count = self.random.choice([1, self.random.randint(1, len(scenario.hosts))])
        self.victims = self.random.sample(scenario.hosts, count)

    def fill(self, host: Host, volumes: list[Path], delay_s: float = 0, duration_s: float = float("inf")) -> None:
        for volume in volumes:
            self.scenario.note(f"fill {host.name}/{volume.name} in {delay_s:.1f} s for {duration_s:.1f} s")
            self.fillers.append(Filler(volume, delay_s, duration_s))

    def fill_soon(self) -> None:
        """Fills any volume at some moment of the next action, and may also free it again."""
        host = self.random.choice(self.scenario.hosts)
        duration_s = self.random.choice([self.random.uniform(0.1, 3), float("inf")])
        self.fill(host, [self.random.choice(host.volumes)], self.random.uniform(0, 1), duration_s)

    def free(self) -> None:
        self.scenario.note("free all volumes")
        while self.fillers:
            self.fillers.pop().free()

    def flood(self, total_bytes: float) -> None:
        """Writes through any server that accepts writes. The model follows the writes up to the first failure."""
        count = min(int(total_bytes) // WRITE_BYTES, self.writes_left)
        self.writes_left -= count
        sizes = iter([WRITE_BYTES] * count)
        hosts = sorted(self.scenario.hosts, key=lambda host: host in self.victims)
        for host in [host for host in hosts * 2 if host.is_serving()][:FAILURES_MAX]:
            if not self.scenario.model.pending:
                self.scenario.try_writes(host, sizes, WRITE_TIMEOUT_S)
                continue
            with suppress(OSError), closing(zk.Client(host.port, WRITE_TIMEOUT_S)) as client:
                for size in sizes:
                    if client.call(*zk.set_data("/", bytes(size)))[0]:
                        break
        self.scenario.note(f"serving after the writes: {' '.join(host.name for host in hosts if host.is_serving())}")

    def stop(self, host: Host) -> None:
        how = self.random.choice([SIGTERM, SIGKILL])
        if host not in self.stopped:
            self.scenario.note(f"{how.name} to {host.name}")
            host.stop(how)
            self.stopped.append(host)

    def start_stopped(self) -> None:
        while self.stopped:
            self.scenario.note(f"start {self.stopped[-1].name}")
            self.stopped.pop().start()

    def restart(self) -> None:
        self.stop(self.random.choice(self.scenario.hosts))
        self.start_stopped()
        time.sleep(1)

    def election(self) -> None:
        leaders = [host for host in self.scenario.hosts if zk.mode(host.port) == "leader"]
        self.stop((leaders or self.victims)[0])
        self.start_stopped()
        time.sleep(1)

    def catch_up(self) -> None:
        """Lets a server miss writes, while the volumes are freed before it stops, before it starts, or later."""
        freed_before = self.random.choice(["stop", "stop", "start", "end"])
        if freed_before == "stop":
            self.free()
            # The server may have saved its small files, but not yet retried its snapshot.
            time.sleep(self.random.uniform(0, NOTICE_S))
        self.stop(self.victims[0])
        self.flood(self.random.choice([5 * MIB, MISSED_BYTES, MISSED_BYTES]))
        if freed_before == "start":
            self.free()
        if self.random.random() < 0.4:
            self.fill_soon()
        self.start_stopped()
        time.sleep(1)


def fill_and_free(scenario: Scenario) -> None:
    outage = Outage(scenario)
    random = outage.random
    actions: list[Callable[[], None]] = [outage.restart, outage.election, outage.catch_up, outage.catch_up]
    try:
        for host in outage.victims:
            # With only its snapshots' volume full, a server fills the log's volume by itself.
            outage.fill(host, random.choice([host.volumes[:1]] * 4 + [host.volumes[-1:], host.volumes]))
        outage.flood(shutil.disk_usage(scenario.victim.volume).total * random.choice([0.2, 1.2, 1.2, 1.2]))
        for action in random.choices(actions, k=random.choice([0, 1, 1, 2])):
            if random.random() < 0.4:
                outage.fill_soon()
            action()
    finally:
        outage.free()
    scenario.provide_space()
    end = time.monotonic() + RECOVERY_S
    time.sleep(NOTICE_S)
    for host in scenario.hosts:
        wait_for_writes(host, max(1, round(end - time.monotonic())))
