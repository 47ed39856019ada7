#!/usr/bin/env python3
"""Checks that servers ($ZK_AGENT_BIN) with autopurge.snapRetainCount recover from a log that has filled its volume.

Snapshots fail until the log's volume is full. The log is then released only after three snapshots, each of which needs
a new transaction. Writes must resume by themselves, although some may be refused between the snapshots. Needs root.
"""

import signal
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import zk
from drawn_settings import Settings
from host import Host, create_hosts, enter_namespaces
from other_program import RECOVERY_S, WRITE_BYTES, WRITE_TIMEOUT_S, Filler
from scenario import SUFFICIENT_MIB, wait_for_writes

SETTINGS = Settings({"dataLogDir": "separate", "autopurge.snapRetainCount": "3", "initLimit": "10", "syncLimit": "5"})
# Together, these writes need more space than a server holds back for its snapshots.
WRITES = 30
# No restart may use any of that space.
RESTARTS = 3


def accepts_writes(host: Host) -> bool:
    host.assert_running()
    try:
        with closing(zk.Client(host.port, WRITE_TIMEOUT_S)) as client:
            return all(client.call(*zk.set_data("/", bytes(WRITE_BYTES)))[0] == 0 for _ in range(WRITES))
    except OSError:
        return False


def fill_all(hosts: list[Host]) -> None:
    fillers = [Filler(host.volume, 0, float("inf")) for host in hosts]
    try:
        zk.wait("a full log", lambda: not accepts_writes(hosts[0]))
        for _ in range(RESTARTS):
            for host in hosts:
                host.stop(signal.SIGTERM)
                host.start()
            time.sleep(1)
            zk.wait("a full log after a restart", lambda: not accepts_writes(hosts[0]))
    finally:
        for filler in fillers:
            filler.free()
    zk.wait("all servers to accept writes", lambda: all(map(accepts_writes, hosts)), seconds=RECOVERY_S)


def fill_one_follower(hosts: list[Host]) -> None:
    """The others keep committing, so the follower leaves the ensemble with many unwritten transactions."""
    follower = next(host for host in hosts if zk.mode(host.port) == "follower")
    other = next(host for host in hosts if host is not follower)

    def has_left() -> bool:
        accepts_writes(other)
        return not follower.is_serving()

    filler = Filler(follower.volume, 0, float("inf"))
    try:
        zk.wait("the follower to leave", has_left)
    finally:
        filler.free()
    zk.wait("the follower to accept writes", lambda: accepts_writes(follower), seconds=RECOVERY_S)


def main() -> None:
    enter_namespaces()
    for voters, scenario in ((3, fill_one_follower), (1, fill_all), (3, fill_all)):
        with (
            tempfile.TemporaryDirectory(prefix="zk-volumes-") as directory,
            create_hosts(Path(directory), voters, SUFFICIENT_MIB, SETTINGS, environment={}) as hosts,
        ):
            try:
                for host in hosts:
                    host.start()
                for host in hosts:
                    wait_for_writes(host)
                scenario(hosts)
            except AssertionError, OSError:
                print("\n".join(host.last_lines() for host in hosts), flush=True)
                raise
        print(f"{scenario.__name__} with {voters} voters: writes have resumed", flush=True)


if __name__ == "__main__":
    main()
