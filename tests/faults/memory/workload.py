"""The only writer, which knows the tree that its acknowledged writes have produced."""

import struct
from collections.abc import Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass, field
from random import Random

import zk
from members import LimitedEnsemble

MIB = 1 << 20
SYSTEM_ERROR, BAD_VERSION = -1, -103
BATCH_BYTES = 500_000
BATCH_ZNODES_MAX = 4000
NAME_BYTES = 7
SAMPLED_ZNODES = 30
# The ACL and the flags of a persistent znode.
CREATE_TAIL = zk.acl_record(zk.OPEN) + bytes(4)
# Random bytes keep snapshots from being compressed.
NOISE = Random(0).randbytes(MIB)


@dataclass
class Group:
    """The children of one parent. Each child has the data length, and the number of the write that stored it."""

    path: str
    children: dict[int, tuple[int, int]] = field(default_factory=dict)

    def child(self, number: int) -> str:
        return f"{self.path}/{number:0{NAME_BYTES}}"


def data_of(number: int, size: int, write: int) -> bytes:
    return (b"%d %d " % (number, write) + NOISE[:size])[:size]


def weight(size: int) -> float:
    """Returns what a child counts toward the tree's budget, according to the manual."""
    return 136 + 1.125 * (NAME_BYTES + size)


def batches(sizes: Iterable[tuple[int, int]]) -> Iterator[dict[int, int]]:
    """Splits the numbers and sizes of znodes into the contents of multi requests."""
    batch: dict[int, int] = {}
    batch_bytes = 0
    for number, size in sizes:
        if batch and (batch_bytes + size > BATCH_BYTES or len(batch) == BATCH_ZNODES_MAX):
            yield batch
            batch, batch_bytes = {}, 0
        batch[number] = size
        batch_bytes += size
    if batch:
        yield batch


def first_error(record: bytes) -> int:
    """Returns the error that has failed a multi, or 0 if it succeeded."""
    if not record.startswith(b"\xff" * 4):
        return 0
    return next(int(code) for *_, code in struct.iter_unpack(">i?ii", record[:-9]) if code)


class Workload:
    def __init__(self, members: LimitedEnsemble) -> None:
        self.members = members
        self.groups: list[Group] = []
        # Every write increments the root's version, which reveals lost and repeated writes.
        self.write_count = 0
        self.client: zk.Client | None = None

    def weight(self) -> float:
        return sum(weight(size) for group in self.groups for size, _ in group.children.values())

    def close(self) -> None:
        if self.client:
            self.client.close()
        self.client = None

    def write(self, requests: list[zk.Request]) -> bool:
        """Applies the requests exactly once. Returns False if the server refuses them for lack of memory."""
        counted = zk.SET_DATA, zk.text("/") + zk.text(b"") + struct.pack(">i", self.write_count)
        request = zk.multi([counted, *requests])
        attempts = 0

        def attempt() -> tuple[int, bytes, int]:
            nonlocal attempts
            attempts += 1
            self.members.check()
            if attempts > 1 or not self.client:
                ports = [port for port in self.members.ports if port not in self.members.stopped]
                self.close()
                self.client = zk.Client(ports[attempts % len(ports)])
            assert self.client
            return self.client.call(*request)

        code, record, _ = zk.wait("a write", attempt, ignore=OSError)
        code = code or first_error(record)
        if code == SYSTEM_ERROR:
            return False
        assert code == 0 or (code == BAD_VERSION and attempts > 1), f"write {self.write_count} failed with {code}"
        self.write_count += 1
        return True

    def add_group(self) -> Group:
        group = Group(f"/group{len(self.groups)}")
        assert self.write([zk.create(group.path)]), "a small write was refused"
        self.groups.append(group)
        return group

    def store(self, group: Group, sizes: dict[int, int]) -> bool:
        """Creates or overwrites children in one write. Returns False if the tree's budget does not allow it."""
        write = self.write_count
        requests = []
        # The encoders in `zk` would take most of a seed's time.
        prefix = zk.text(group.child(0))[:-NAME_BYTES]
        for number, size in sizes.items():
            op, tail = (zk.SET_DATA, zk.ANY_VERSION) if number in group.children else (zk.CREATE, CREATE_TAIL)
            record = b"%s%0*d%s%s%s" % (
                prefix,
                NAME_BYTES,
                number,
                size.to_bytes(4),
                data_of(number, size, write),
                tail,
            )
            requests.append((op, record))
        is_stored = self.write(requests)
        if is_stored:
            group.children.update((number, (size, write)) for number, size in sizes.items())
        return is_stored

    def delete(self, group: Group, numbers: list[int]) -> None:
        for batch in batches((number, 0) for number in numbers):
            assert self.write([zk.delete(group.child(number)) for number in batch]), "a deletion was refused"
            for number in batch:
                del group.children[number]

    def verify(self, port: int, random: Random) -> None:
        """Asserts that a server has every acknowledged write, and compares a sample of the data."""
        with closing(zk.Client(port)) as client:
            client.call(zk.SYNC, zk.text("/"))
            version = struct.unpack_from(">i", client.call(*zk.read(zk.EXISTS, "/"))[1], 32)[0]
            assert version == self.write_count, f"port {port} has {version} of {self.write_count} writes"
            for group in self.groups:
                count = struct.unpack_from(">i", client.call(*zk.read(zk.EXISTS, group.path))[1], 56)[0]
                assert count == len(group.children), f"{group.path} has {count} of {len(group.children)} children"
                for number in random.sample(list(group.children), min(count, SAMPLED_ZNODES)):
                    is_intact = zk.read_data(client, group.child(number)) == data_of(number, *group.children[number])
                    assert is_intact, f"{group.child(number)} has the wrong data on port {port}"
