"""Turns the calls that load/iotrace.c has recorded into the median timeline of a write through a follower."""

import bisect
from collections import Counter, defaultdict
from collections.abc import Iterator
from statistics import median
from typing import NamedTuple

from .host import BenchError

RECEIVE, SEND, DISK_WRITE, DISK_SYNC, POLL = range(5)
CLIENT, FOLLOWER, LEADER, OTHER = "client", "follower", "leader", "other follower"
# By sender and receiver: the message that carries the value, and the small message that follows it.
MESSAGES = {
    (CLIENT, FOLLOWER): ("the request", ""),
    (FOLLOWER, LEADER): ("REQUEST", "ACK"),
    (LEADER, FOLLOWER): ("PROPOSAL", "COMMIT"),
    (LEADER, OTHER): ("PROPOSAL", "COMMIT"),
    (OTHER, LEADER): ("", "ACK"),
    (FOLLOWER, CLIENT): ("", "the reply"),
}
BEGINS, ENDS, CALLS, POLLS = "begins, µs", "ends, µs", "calls", "polls"
KERNEL_CPU, OTHER_CPU, FAULTS = "CPU in the calls, µs", "CPU around them, µs", "page faults"
FIGURES = (BEGINS, ENDS, CALLS, POLLS, KERNEL_CPU, OTHER_CPU, FAULTS)
SHARE = "writes with this step, %"
Step = dict[str, float]


class Call(NamedTuple):
    kind: int
    process: int
    thread: int
    result: int
    local_port: int
    remote_port: int
    began_ns: int
    ended_ns: int
    began_cpu_ns: int
    ended_cpu_ns: int
    page_faults: int

    @property
    def is_transfer(self) -> bool:
        return self.local_port != 0 and self.result > 0

    @property
    def time_ns(self) -> int:
        """A receive may have waited since the previous write, so only its return is meaningful."""
        return self.ended_ns if self.kind == RECEIVE else self.began_ns


class Timeline:
    """Infers the servers' roles from the traffic, so that it also works for the null servers."""

    def __init__(self, calls: list[Call], value_bytes: int, thread_names: dict[int, str]) -> None:
        self._calls = sorted(calls, key=lambda call: call.time_ns)
        self._value_bytes = value_bytes
        self._thread_names = thread_names
        transfers = [call for call in calls if call.is_transfer]
        self._owners = {(call.local_port, call.remote_port): call.process for call in transfers}
        received: Counter[tuple[int | None, int]] = Counter()
        for call in transfers:
            if call.kind == RECEIVE:
                received[self._peer(call), call.process] += call.result
        links = [link for link, _ in received.most_common()]
        try:
            follower = next(receiver for sender, receiver in links if sender is None)
            leader = next(receiver for sender, receiver in links if sender == follower)
        except StopIteration:
            raise BenchError("the trace lacks the request; the server must link the C library dynamically") from None
        self._roles = {None: CLIENT, follower: FOLLOWER, leader: LEADER}

    def medians(self, starts_ns: list[int]) -> dict[str, Step]:
        """Returns the steps in order of their beginning, for the writes that the client began at these times."""
        writes: list[list[tuple[Call, Call]]] = [[] for _ in starts_ns]
        latest: dict[int, Call] = {}
        for call in self._calls:
            index = bisect.bisect(starts_ns, call.time_ns) - 1
            if index >= 0:
                writes[index].append((latest.get(call.thread, call._replace(ended_cpu_ns=call.began_cpu_ns)), call))
            latest[call.thread] = call

        found = defaultdict(list)
        for start_ns, calls in zip(starts_ns, writes, strict=True):
            for name, step in self._steps(start_ns, calls):
                found[name].append(step)
        medians = {
            name: {figure: median(step[figure] for step in steps) for figure in FIGURES}
            | {SHARE: 100 * len(steps) / len(writes)}
            for name, steps in found.items()
        }
        return dict(sorted(medians.items(), key=lambda item: item[1][BEGINS]))

    def _steps(self, start_ns: int, calls: list[tuple[Call, Call]]) -> Iterator[tuple[str, Step]]:
        """Groups the calls of one write. Each call comes after the previous call of its thread.

        The work before a transfer or a disk call counts toward that step. The work before any other call, such as a
        poll, counts toward the thread's previous step.
        """
        steps: dict[str, Step] = {}
        current: dict[int, Step] = {}
        transferred: Counter[tuple[int, int, int]] = Counter()
        for previous, call in calls:
            if call.is_transfer or call.kind in (DISK_WRITE, DISK_SYNC):
                stream = call.kind, call.local_port, call.remote_port
                name = self._name(call, transferred[stream])
                transferred[stream] += call.result
                new_step = dict.fromkeys(FIGURES, 0.0) | {BEGINS: (call.time_ns - start_ns) / 1e3}
                step = current[call.thread] = steps.setdefault(name, new_step)
                step[ENDS] = (call.ended_ns - start_ns) / 1e3
                step[CALLS] += 1
            elif call.thread in current:
                step = current[call.thread]
                step[POLLS] += call.kind == POLL
            else:
                continue
            step[KERNEL_CPU] += (call.ended_cpu_ns - call.began_cpu_ns) / 1e3
            step[OTHER_CPU] += (call.began_cpu_ns - previous.ended_cpu_ns) / 1e3
            step[FAULTS] += call.page_faults - previous.page_faults
        yield from steps.items()

    def _name(self, call: Call, earlier_bytes: int) -> str:
        role = self._roles.get(call.process, OTHER)
        if not call.is_transfer:
            verb = "writes" if call.kind == DISK_WRITE else "syncs"
            return f"{role} {verb} a file in thread {self._thread_names[call.thread]}"
        peer = self._roles.get(self._peer(call), OTHER)
        large, small = MESSAGES.get((role, peer) if call.kind == SEND else (peer, role), ("", ""))
        message = large if large and earlier_bytes < self._value_bytes else small or "other data"
        if call.kind == SEND:
            return f"{role} sends {message} to the {peer}"
        return f"{role} receives {message} from the {peer}"

    def _peer(self, call: Call) -> int | None:
        """Returns the process at the other end of the connection, or None for the client."""
        return self._owners.get((call.remote_port, call.local_port))
