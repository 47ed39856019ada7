"""The loads that a seed combines."""

import itertools
import shutil
import signal
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from random import Random

import zk
from members import LimitedEnsemble
from workload import BATCH_BYTES, MIB, Group, Workload, batches, weight

MULTI_READ = 22
# Python needs too long to fill a tree with smaller znodes.
ZNODES_PER_FILL_MAX = 100_000
# Writes that a member must catch up under are limited to about 25 MB/s, which is slower than a slow snapshot.
STEADY_PAUSE_S = 0.02
# A count, unlike a deadline, also holds on a machine that slows the writes down together with the member.
STEADY_WRITES_MAX = 2000


@dataclass
class Scenario:
    members: LimitedEnsemble
    workload: Workload
    # The connections of slow readers, which stay open during the next step.
    readers: ExitStack
    journal: list[str]
    random: Random

    def note(self, detail: str) -> None:
        self.journal.append(f"     {detail}")

    def budget_bytes(self) -> float:
        return (self.members.limit_bytes - 32 * MIB) * 0.75


Step = Callable[[Scenario], None]


def draw_size(random: Random) -> int:
    """Draws from all orders of magnitude."""
    return 0 if random.random() < 0.1 else int(400 * (BATCH_BYTES / 400) ** random.random())


def fill(scenario: Scenario) -> None:
    """Stores znodes of a new size until the server refuses them, which it may do only if the budget is used."""
    workload, random = scenario.workload, scenario.random
    size, spread = draw_size(random), random.choice([0, 0, 0.5])
    scenario.note(f"up to {size} bytes each, spread {spread}")
    group = workload.add_group()
    sizes = ((number, int(size * (1 - spread * random.random()))) for number in range(ZNODES_PER_FILL_MAX))
    for batch in batches(sizes):
        if not workload.store(group, batch):
            wanted = workload.weight() + sum(map(weight, batch.values()))
            assert wanted > 0.9 * scenario.budget_bytes(), f"a tree of {wanted:.0f} bytes was refused"
            return


def delete_and_refill(scenario: Scenario) -> None:
    share = scenario.random.choice([0.3, 0.5, 0.9, 1])
    scenario.note(f"deleting {share:.0%}")
    for group in scenario.workload.groups:
        scenario.workload.delete(group, [number for number in group.children if scenario.random.random() < share])
    fill(scenario)


def overwrites(scenario: Scenario) -> Iterator[tuple[Group, dict[int, int]]]:
    """Yields one write for every znode, newest first, because a snapshot reaches those last."""
    for group in reversed(scenario.workload.groups):
        for batch in batches((number, size) for number, (size, _) in reversed(list(group.children.items()))):
            yield group, batch


def overwrite(scenario: Scenario) -> None:
    factor = scenario.random.choice([1, 1, 0.7])
    scenario.note(f"sizes times {factor}")
    for group, batch in overwrites(scenario):
        is_stored = scenario.workload.store(group, {number: int(size * factor) for number, size in batch.items()})
        assert is_stored, "a write that does not grow the tree was refused"


def read_slowly(scenario: Scenario) -> None:
    """Requests more replies than fit into memory, and leaves the end of each one unread."""
    workload, random = scenario.workload, scenario.random
    port = random.choice(scenario.members.ports)
    group = max(workload.groups, key=lambda group: sum(size for size, _ in group.children.values()))
    reply_bytes = random.choice([MIB // 2, 2 * MIB, 4 * MIB, 20 * MIB])
    # The server refuses a reply that exceeds a sixteenth of its limit.
    reply_bytes = min(reply_bytes, scenario.members.limit_bytes // 17)
    read_share = random.choice([0, 0.5, 0.9])
    scenario.note(f"replies of {reply_bytes} bytes from port {port}, of which {read_share:.0%} are read")
    ends = itertools.accumulate(size + 100 for size, _ in itertools.cycle(group.children.values()))
    count = next((count for count, end in enumerate(ends, 1) if end > reply_bytes), 0)
    numbers = itertools.islice(itertools.cycle(group.children), min(count, 10_000))
    request = MULTI_READ, zk.multi(zk.read(zk.GET_DATA, group.child(number)) for number in numbers)[1]
    for _ in range(min(100, 3 * scenario.members.limit_bytes // 2 // reply_bytes)):
        # The server may disconnect any of these clients.
        with suppress(ConnectionError):
            client = scenario.readers.enter_context(closing(zk.Client(port)))
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
            client.send(request)
            header = client.input.read(20)
            assert not any(header[16:]), f"a reply of {reply_bytes} bytes was refused"
            client.input.read(int(max(0, int.from_bytes(header[:4]) - 16) * read_share))
        scenario.members.check()


def restart(scenario: Scenario) -> None:
    members = scenario.members
    ports = scenario.random.sample(members.ports, scenario.random.choice([1, len(members.ports)]))
    how = scenario.random.choice([signal.SIGKILL, signal.SIGTERM])
    scenario.note(f"{how.name} for {ports}")
    for port in ports:
        members.stop(port, how)
    for port in ports:
        members.start(port)


def catch_up(scenario: Scenario) -> None:
    """Makes a follower catch up from the log or from a snapshot, while the writes continue."""
    members, workload, random = scenario.members, scenario.workload, scenario.random
    port = random.choice(members.with_mode("follower"))
    loses_data = random.random() < 0.5
    scenario.note(f"port {port}" + (" with an empty disk" if loses_data else ""))
    members.stop(port, signal.SIGKILL)
    if loses_data:
        shutil.rmtree(members.home / str(port) / "zk-agent")
    writes = itertools.cycle(list(overwrites(scenario)))
    for group, batch in itertools.islice(writes, random.choice([5, 50])):
        workload.store(group, batch)
    members.start(port)
    for group, batch in itertools.islice(writes, STEADY_WRITES_MAX):
        if members.serves(port):
            return
        workload.store(group, batch)
        time.sleep(STEADY_PAUSE_S)
    raise AssertionError(f"port {port} does not catch up under steady writes")


def stall(scenario: Scenario) -> None:
    """Suspends a follower during writes, which then wait for it in the leader's memory."""
    members = scenario.members
    port = scenario.random.choice(members.with_mode("follower"))
    scenario.note(f"port {port}")
    with members.suspended(port):
        for group, batch in itertools.islice(overwrites(scenario), 60):
            scenario.workload.store(group, batch)


STANDALONE: list[Step] = [delete_and_refill, delete_and_refill, overwrite, read_slowly, restart]
ENSEMBLE: list[Step] = [*STANDALONE, catch_up, catch_up, catch_up, stall]
