#!/usr/bin/env python3
"""usage: mixed.py RELEASE_DIRECTORY

Goal: servers for x86-64 and arm64 can share an ensemble and a data directory.
Method: the arm64 server runs under qemu-user. Random data is written through one architecture and read through the
other. Servers are killed, so that the next one has to replay the log on top of a snapshot.
"""

import contextlib
import random
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import zk
from installation import Installation, run

# The larger sizes reach the hardware paths of the checksums, which differ between the architectures.
VALUE_SIZES = (0, 1, 7, 100, 4097, 70_001)
WRITES_PER_ROUND = 150
SNAPSHOTS = "snapshot-" + "[0-9a-f]" * 16


class ExpectedTree:
    """The znodes whose creation a server has acknowledged."""

    def __init__(self) -> None:
        self.values: dict[str, bytes] = {}
        self.random = random.Random(zk.SEED)

    def write(self, port: int) -> None:
        with contextlib.closing(zk.Client(port)) as client:
            for _ in range(WRITES_PER_ROUND):
                path = f"/größe-{len(self.values)}"
                self.values[path] = self.random.randbytes(self.random.choice(VALUE_SIZES))
                assert client.call(*zk.create(path, self.values[path]))[0] == 0, path

    def check(self, port: int) -> None:
        zk.wait("the server", lambda: zk.mode(port))
        with contextlib.closing(zk.Client(port)) as client:
            assert client.call(zk.SYNC, zk.text("/"))[0] == 0
            for path, value in self.values.items():
                assert zk.read_data(client, path) == value, f"{path} differs with seed {zk.SEED}"


def check_moved_directory(first: Installation, second: Installation, work: Path) -> None:
    (port,) = zk.free_ports(1)
    data = work / "moved"
    tree = ExpectedTree()
    for writer, reader in ((first, second), (second, first), (first, second)):
        earlier = set(data.rglob(SNAPSHOTS))
        with writer.server(data, port, ["snapCount=50"]):
            tree.check(port)
            tree.write(port)
            wait_for_snapshot(data, earlier)
        run(*reader.command("zk-agent"), "verify", data)
    print(f"ok: a data directory moved from {first.machine} to {second.machine} and back")


def wait_for_snapshot(data: Path, earlier: set[Path]) -> None:
    zk.wait("a new snapshot", lambda: set(data.rglob(SNAPSHOTS)) - earlier)


def check_ensemble(leader: Installation, followers: Installation, work: Path) -> None:
    """Server 3 leads first. After it is killed, it rejoins under a leader of the other architecture."""
    ports = dict(enumerate(zk.free_ports(3), start=1))
    settings = ["tickTime=2000", "initLimit=30", "syncLimit=15"]
    settings += ["server.{}=127.0.0.1:{}:{}".format(number, *zk.free_ports(2)) for number in ports]
    data = {number: work / f"led-by-{leader.machine}-{number}" for number in ports}
    for number, directory in data.items():
        directory.mkdir()
        (directory / "myid").write_text(f"{number}\n")
        (directory / "initialize").touch()
    tree = ExpectedTree()
    with contextlib.ExitStack() as servers:
        servers.enter_context(followers.server(data[1], ports[1], settings))
        with leader.server(data[3], ports[3], settings):
            zk.wait("server 3 to lead", lambda: zk.mode(ports[3]) == "leader" and zk.mode(ports[1]))
            tree.write(ports[1])
            servers.enter_context(followers.server(data[2], ports[2], settings))
            tree.check(ports[2])
        zk.wait("a new leader", lambda: {zk.mode(ports[1]), zk.mode(ports[2])} == {"leader", "follower"})
        tree.write(ports[2])
        servers.enter_context(leader.server(data[3], ports[3], settings))
        tree.check(ports[3])
        tree.write(ports[3])
        for port in ports.values():
            tree.check(port)
            assert "zk_digest_mismatches_count\t0\n" in zk.ask(port, "mntr")
    print(f"ok: an ensemble of one {leader.machine} and two {followers.machine} servers")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as directory:
        work = Path(directory)
        x86 = Installation(Path(sys.argv[1]), "x86_64", "2.28", work)
        arm = Installation(Path(sys.argv[1]), "aarch64", "2.28", work)
        check_moved_directory(x86, arm, work)
        check_ensemble(x86, arm, work)
        check_ensemble(arm, x86, work)


if __name__ == "__main__":
    main()
