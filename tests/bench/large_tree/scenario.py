"""Takes an ensemble through the phases of the benchmark, and verifies it after each one."""

import contextlib
import shutil
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from members import STEP_S_MAX, CheckFailure, Member, create_members
from workload import CLOSE_SESSION, GROUP_ZNODES, LiveSession, Tree, call

import zk

SESSIONS = 30
FREE_BYTES_MIN = 1 << 30
# Log messages of a new leader, and of a follower that starts to synchronize.
ELECTION = "ensemble: leading"
SYNCHRONIZATION = "ensemble: syncing kind="
# A member that replaces its tree may use this many times the memory that it needs with one tree.
CATCH_UP_PEAK_MAX = 1.2
# In a smaller tree, buffers of a fixed size would dominate that ratio.
CATCH_UP_ZNODES_MIN = 1_000_000
LARGE_VALUE = bytes(1_000_000)
FORBIDDEN_EVENTS = ("digest_mismatch", "repair: begun", "snapshot_failed")


@dataclass(frozen=True)
class PhaseResult:
    name: str
    seconds: float
    peak_bytes: int
    longest_wait_s: float
    writes: int
    # The violations that do not prevent the next phase from running.
    problems: list[str]


class Scenario:
    def __init__(self, program: Path, home: Path, znodes: int, value_bytes: int, writes_per_s: int) -> None:
        self.home = home
        self.groups = znodes // GROUP_ZNODES
        self.writes_per_s = writes_per_s
        self.members = create_members(program, home)
        self.tree = Tree(value_bytes)
        self.sessions: list[LiveSession] = []
        self.reserved_znodes = 0
        # How often each event should appear in the logs by the end of the current phase.
        self.expected_events: dict[str, int] = {}

    def run(self) -> Iterator[PhaseResult]:
        self._start()
        yield self._measure("load", self._load)
        yield self._measure("snapshot", self._take_snapshots)
        yield self._measure("leader failure", lambda: self._restart(self._leader(), signal.SIGKILL))
        yield self._measure("rolling restart", self._restart_all)
        yield self._measure("empty member", self._replace_follower)
        yield self._measure("lagging member", self._replace_tree)

    def close(self) -> None:
        """Stops the clients and servers, and removes the data but not the logs."""
        for session in self.sessions:
            session.stopping.set()
        for member in self.members:
            member.stop(signal.SIGKILL)
        for member in self.members:
            member.erase()

    def _start(self) -> None:
        for member in self.members:
            member.start()
        self._wait_until_serving()
        leader = self._leader()
        self.reserved_znodes = leader.get("/api/status")["znodes"]
        self.tree.grow(leader.port, 1, self._check_alive)
        ports = [member.port for member in self.members]
        for number in range(SESSIONS):
            session = LiveSession(number, ports, self.tree, self.writes_per_s / SESSIONS)
            session.start()
            self.sessions.append(session)

    def _measure(self, name: str, phase: Callable[[], None]) -> PhaseResult:
        self.expected_events = self._count_events()
        writes_before = self._acknowledged_writes()
        began_s = time.monotonic()
        phase()
        seconds = time.monotonic() - began_s
        writes = self._acknowledged_writes() - writes_before

        self._wait_for_sessions()
        self._check_digests()
        for member in self.members:
            self._check_contents(member)
        problems = [
            f"`{event}` was logged {count} times instead of {self.expected_events[event]}"
            for event, count in self._count_events().items()
            if count != self.expected_events[event]
        ]
        longest_wait_s = max(session.longest_wait_s for session in self.sessions)
        for session in self.sessions:
            session.longest_wait_s = 0
        peak_bytes = max(member.take_peak_bytes() for member in self.members)
        return PhaseResult(name, seconds, peak_bytes, longest_wait_s, writes, problems)

    def _load(self) -> None:
        before = [member.snapshots() for member in self.members]
        self.tree.grow(self._leader().port, self.groups, self._check_alive)
        if [member.snapshots() for member in self.members] != before:
            raise CheckFailure("a server wrote a snapshot during the load phase, which it does if disk space is short")

    def _take_snapshots(self) -> None:
        pool = ThreadPoolExecutor()
        path = "/commands/snapshot?streaming=false"
        requests = [pool.submit(member.get, path, STEP_S_MAX) for member in self.members]
        pool.shutdown(wait=False)
        self._wait("the requested snapshots", lambda: all(request.done() for request in requests))
        for request in requests:
            request.result()

    def _restart_all(self) -> None:
        for member in [*self._followers(), self._leader()]:
            self._restart(member, signal.SIGTERM)

    def _replace_follower(self) -> None:
        self._restart(self._followers()[0], signal.SIGKILL, erase=True)

    def _replace_tree(self) -> None:
        """Makes a follower load its own tree and then receive the leader's, and checks its peak memory."""
        member = self._followers()[0]
        before_bytes = member.memory_bytes("VmRSS")
        transfers = member.log.read_text(errors="replace").count("by=SNAP")
        member.stop(signal.SIGKILL)
        # The leader sends a snapshot once the missed log exceeds both 40 MiB and a third of the database.
        missed_bytes = (64 << 20) + self.tree.znodes * (len(self.tree.value) + 200) // 2
        with contextlib.closing(zk.Client(self._leader().port)) as client:
            for _ in range(missed_bytes // len(LARGE_VALUE)):
                call(client, zk.set_data("/tree", LARGE_VALUE))
                self._check_alive()
            call(client, zk.set_data("/tree", b""))
            call(client, (CLOSE_SESSION, b""))
        member.start()
        self.expected_events[SYNCHRONIZATION] += 1
        self._wait_until_serving()
        if member.log.read_text(errors="replace").count("by=SNAP") == transfers:
            raise CheckFailure(f"server {member.number} caught up without a snapshot")

        one_tree_bytes = min(before_bytes, member.memory_bytes("VmRSS"))
        ratio = member.memory_bytes("VmHWM") / one_tree_bytes
        print(f"  the lagging member needs {one_tree_bytes >> 20} MiB, and peaked at {ratio:.2f} times that")
        if ratio > CATCH_UP_PEAK_MAX and self.tree.znodes >= CATCH_UP_ZNODES_MIN:
            raise CheckFailure(f"the peak of server {member.number} exceeds the limit of {CATCH_UP_PEAK_MAX} times")

    def _restart(self, member: Member, how: signal.Signals, erase: bool = False) -> None:
        if member is self._leader():
            self.expected_events[ELECTION] += 1
            self.expected_events[SYNCHRONIZATION] += 1
        member.stop(how)
        self._wait_until_serving()
        if erase:
            member.erase()
        member.start()
        self.expected_events[SYNCHRONIZATION] += 1
        self._wait_until_serving()

    def _leader(self) -> Member:
        return zk.wait(
            "a leader", lambda: next((each for each in self.members if zk.mode(each.port) == "leader"), None)
        )

    def _followers(self) -> list[Member]:
        leader = self._leader()
        return [member for member in self.members if member is not leader]

    def _wait_until_serving(self) -> None:
        ports = [member.port for member in self.members if member.process is not None]
        roles = ["follower"] * (len(ports) - 1) + ["leader"]
        self._wait("the running servers to serve", lambda: sorted(map(zk.mode, ports)) == roles)

    def _wait_for_sessions(self) -> None:
        now_s = time.monotonic()
        self._wait("every session to write", lambda: all(each.answered_since_s > now_s for each in self.sessions))

    def _wait(self, what: str, condition: Callable[[], bool]) -> None:
        def is_met() -> bool:
            self._check_alive()
            return condition()

        zk.wait(what, is_met, seconds=STEP_S_MAX)

    def _check_alive(self) -> None:
        for member in self.members:
            member.check_running()
        for session in self.sessions:
            if session.failure is not None:
                raise CheckFailure(f"{session.path}: {session.failure!r}")
        if shutil.disk_usage(self.home).free < FREE_BYTES_MIN:
            raise CheckFailure(f"the volume of {self.home} is almost full")

    def _check_digests(self) -> None:
        """Compares the digests that the servers have recorded, including at least one that is newer than this call."""
        current_zxid = int(self._leader().get("/api/status")["zxid"], 16)

        def compare() -> bool:
            digests: dict[int, list[int]] = {}
            for member in self.members:
                for entry in member.get("/commands/hash")["digests"]:
                    digests.setdefault(entry["zxid"], []).append(entry["digest"])
            for zxid, values in digests.items():
                if len(set(values)) > 1:
                    raise CheckFailure(f"the digests at zxid {zxid:#x} differ: {values}")
            return any(zxid > current_zxid and len(values) == len(self.members) for zxid, values in digests.items())

        self._wait("a digest from every server", compare)

    def _check_contents(self, member: Member) -> None:
        with contextlib.closing(zk.Client(member.port)) as client:
            versions = {session: session.acknowledged_version for session in self.sessions}
            call(client, (zk.SYNC, zk.text("/")))
            for session, version in versions.items():
                session.check_visible(client, version)
            call(client, (CLOSE_SESSION, b""))
        expected = self.reserved_znodes + self.tree.znodes + len(self.sessions)
        actual = member.get("/api/status")["znodes"]
        if actual != expected:
            raise CheckFailure(f"server {member.number} has {actual} znodes instead of {expected}")

    def _count_events(self) -> dict[str, int]:
        logs = "".join(member.log.read_text(errors="replace") for member in self.members)
        return {event: logs.count(event) for event in (ELECTION, SYNCHRONIZATION, *FORBIDDEN_EVENTS)}

    def _acknowledged_writes(self) -> int:
        return sum(session.acknowledged_version for session in self.sessions)
