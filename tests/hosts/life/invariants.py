"""Checks what must hold after every step, and what must hold at any moment."""

import contextlib
import itertools
import re
import threading
import time

import zk
from applications import WRITES
from ensemble import Ensemble, Member
from hosts import wait
from zookeeper import DEPENDENT

READ_INTERVAL_S = 1


def check_ensemble(ensemble: Ensemble) -> None:
    def roles() -> list[str]:
        return sorted(ensemble.wait_until_serving(member) for member in ensemble.members)

    wait("one leader", lambda: roles() == ["follower"] * (len(ensemble.members) - 1) + ["leader"], roles)
    ensemble.applications.wait_for_progress()
    for member in ensemble.members:
        check_member(ensemble, member)


def check_member(ensemble: Ensemble, member: Member) -> None:
    ensemble.wait_until_serving(member)
    check_data(ensemble, member)
    check_units(ensemble, member)
    for protection in ensemble.protections:
        assert protection.is_enforced(str(member)), f"{member} has dropped a protection: {protection.description}"


def check_data(ensemble: Ensemble, member: Member) -> set[str]:
    """Checks that a member has today's membership and every acknowledged write. Returns the writes that it has."""
    acknowledged = {write.name for write in ensemble.applications.writes}

    def read() -> tuple[set[str], bytes | None]:
        with ensemble.access.session(str(member)) as session:
            return session.children(WRITES), zk.read_data(session, "/zookeeper/config")

    stored, config = wait(f"a session on {member}", read)
    lost = sorted(acknowledged - stored)
    assert not lost, f"{member} lacks {len(lost)} acknowledged writes, such as {lost[0]}"
    membership = set(re.findall(r"^server\.(\d+=[^:]+):", (config or b"").decode(), re.MULTILINE))
    expected = {f"{other.id}={other}" for other in ensemble.members}
    assert membership == expected, f"{member} has the membership {sorted(membership)}, not {sorted(expected)}"
    return stored


def check_units(ensemble: Ensemble, member: Member) -> None:
    """Checks that the member's server, and no other, is enabled, and that the dependent service runs."""
    for program in ("zookeeper", "zk-agent"):
        unit = ensemble.unit(program)
        state = member.host.unit(unit, "UnitFileState")
        assert (state == "enabled") == (program == member.program), f"{unit} is {state} on {member}"
    if member.has_dependent and ensemble.release == "current":
        state = member.host.unit(DEPENDENT, "ActiveState")
        assert state == "active", f"{DEPENDENT} is {state} on {member}"


class Reader:
    """Asks the hosts in turn for the newest acknowledged write, also in the middle of a step.

    The applications cannot notice outdated data, because a client avoids servers that are behind its last zxid.
    """

    def __init__(self, ensemble: Ensemble) -> None:
        self.reads = 0
        self._ensemble = ensemble
        self._violations: list[str] = []
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def check(self) -> None:
        assert self._thread.is_alive(), "the background reader has failed"
        assert not self._violations, self._violations[0]

    def _run(self) -> None:
        for turn in itertools.count():
            time.sleep(READ_INTERVAL_S)
            hosts = [host for host in self._ensemble.hosts if host.is_up and host is not self._ensemble.admin]
            if not hosts:
                continue
            with self._ensemble.reader_lock, contextlib.suppress(OSError):
                self._read(hosts[turn % len(hosts)].name)

    def _read(self, host: str) -> None:
        newest = f"{WRITES}/{self._ensemble.applications.writes[-1].name}"
        with self._ensemble.access.session(host) as session:
            code, _, _ = session.call(*zk.read(zk.EXISTS, newest))
        self.reads += 1
        if code == zk.NO_NODE:
            self._violations.append(f"at {time.strftime('%T')}, {host} served outdated data, without {newest}")
