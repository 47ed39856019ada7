"""The servers of one seed, and the client that writes to them and compares their trees with the model."""

from collections.abc import Iterable
from contextlib import closing
from random import Random

import zk
from clock import Clock
from drawn_settings import Settings
from host import MIB, Host
from model import ROOT, Model, Tree, fingerprint

LARGE_PATHS = [f"{ROOT}/large{number}" for number in range(2)]
SMALL_PATHS = [f"{ROOT}/small{number}" for number in range(12)]
LARGEST_WRITE = 1_000_000
LARGEST_SMALL_WRITE = 20_000
# A server needs 64 MiB plus four times the snapshot size, and the znodes above take less than 2.5 MiB.
SUFFICIENT_MIB = 74
# The smallest volume that the manual supports. Smaller ones get a warning, and must still work under this load.
SUPPORTED_MIB = 256
# The size of a snapshot and the shortest log between two snapshots, rounded up to whole segments.
RETAINED_SNAPSHOT_MIB = 5


def sufficient_mib(settings: Settings) -> int:
    """Returns the disk space that a server needs with these settings, provided that it purges."""
    retained = settings.number("autopurge.snapRetainCount")
    return SUPPORTED_MIB + retained * RETAINED_SNAPSHOT_MIB if retained else SUFFICIENT_MIB


def read_tree(host: Host) -> tuple[Tree, int]:
    """Returns a server's tree and the zxid of the newest change to it."""
    tree: Tree = {}
    newest_zxid = 0
    with closing(zk.Client(host.port)) as client:
        client.call(zk.SYNC, zk.text("/"))
        for path in [ROOT, *LARGE_PATHS, *SMALL_PATHS]:
            code, record, _ = client.call(*zk.read(zk.GET_DATA, path))
            assert code in (0, zk.NO_NODE), f"reading {path} on {host.name} failed with error {code}"
            if code == 0:
                data = zk.first_text(record)
                stat = record[4 + len(data) :]
                tree[path] = fingerprint(data)
                newest_zxid = max(newest_zxid, int.from_bytes(stat[8:16], "big"))
    return tree, newest_zxid


def wait_for_writes(host: Host, seconds: float = zk.DEADLINE_S) -> None:
    def accepts_write() -> bool:
        host.assert_running()
        with closing(zk.Client(host.port, 10)) as client:
            return client.call(*zk.set_data("/", b""))[0] == 0

    zk.wait(f"{host.name} to accept a write", accepts_write, ignore=OSError, seconds=seconds)


class Scenario:
    def __init__(self, hosts: list[Host], settings: Settings, clock: Clock, random: Random) -> None:
        self.hosts = hosts
        self.settings = settings
        self.clock = clock
        self.random = random
        self.model = Model()
        self.journal: list[str] = []
        # Only this server's files are damaged, so an ensemble always has an intact quorum.
        self.victim = random.choice(hosts)

    def note(self, detail: str) -> None:
        self.journal.append(f"     {detail}")

    def provide_space(self) -> None:
        """Enlarges the volumes if purging is off, as the operator of such a server has to."""
        if not self.settings.purges:
            for host in self.hosts:
                host.grow_volumes(SUPPORTED_MIB * MIB)

    def mixed_sizes(self, count: int) -> list[int | None]:
        """Draws the sizes of writes from all orders of magnitude. None stands for a deletion."""
        draw = self.random.random
        return [None if draw() < 0.1 else int(LARGEST_WRITE ** draw()) for _ in range(count)]

    def try_writes(self, host: Host, sizes: Iterable[int | None], seconds: float) -> str | None:
        """Writes until the first failure, and returns its description. Call `settle` before writing again."""
        # The number of writes depends on timing, and must not affect the step's later choices.
        random = Random(self.random.random())
        try:
            with closing(zk.Client(host.port, seconds)) as client:
                for size in sizes:
                    is_large = size is not None and size > LARGEST_SMALL_WRITE
                    path = random.choice(LARGE_PATHS if is_large else LARGE_PATHS + SMALL_PATHS)
                    code, record, zxid = client.call(*self.model.propose(path, size))
                    # A failed multi has code 0, and results of type -1.
                    if code or record.startswith(b"\xff" * 4):
                        return f"error {code}"
                    self.model.commit(zxid)
        except OSError as error:
            return repr(error)
        return None

    def write(self, host: Host, sizes: Iterable[int | None]) -> None:
        self.provide_space()
        failure = self.try_writes(host, sizes, zk.DEADLINE_S)
        assert not failure, f"write {self.model.write_count} failed on {host.name} despite enough space: {failure}"

    def settle(self) -> None:
        """Waits until every server accepts writes, and asserts that each has all acknowledged writes."""
        self.provide_space()
        for host in self.hosts:
            wait_for_writes(host)
        for host in self.hosts:
            tree, zxid = read_tree(host)
            if self.model.pending and self.model.pending.tree == tree:
                self.model.commit(zxid)
            self.model.pending = None
            self.model.check(host.name, tree, self.model.latest.zxid)
