#!/usr/bin/env python3
"""Checks that a follower ($ZK_AGENT_BIN) does not fill its volume with the transactions that it has missed.

The follower's volume is full while the others keep committing, and then gets less space than those transactions need.
Only a snapshot can release the log, so the log must leave room for one. Needs root.
"""

import sys
import tempfile
from contextlib import closing
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import zk
from drawn_settings import Settings
from host import Host, create_hosts, enter_namespaces, full_volume
from other_program import RECOVERY_S, WRITE_BYTES
from scenario import SUPPORTED_MIB, wait_for_writes

SETTINGS = Settings({"initLimit": "10", "syncLimit": "5"})
# The follower has no snapshot yet from which it could tell the size of this tree.
TREE_WRITES = 24
MISSED_WRITES = 100


def write(host: Host, requests: list[zk.Request]) -> None:
    with closing(zk.Client(host.port)) as client:
        assert all(client.call(*request)[0] == 0 for request in requests)


def miss_writes(hosts: list[Host]) -> None:
    follower = next(host for host in hosts if zk.mode(host.port) == "follower")
    leader = next(host for host in hosts if zk.mode(host.port) == "leader")
    write(leader, [zk.create(f"/{number}", bytes(WRITE_BYTES)) for number in range(TREE_WRITES)])
    with full_volume(follower.volume, 0):
        write(leader, [zk.set_data("/0", bytes(WRITE_BYTES))] * MISSED_WRITES)
        zk.wait("the follower's log to fill up", lambda: "disk: no room" in follower.output())
        follower.grow_volumes(1 << 20)
        wait_for_writes(follower, RECOVERY_S)


def main() -> None:
    enter_namespaces()
    with (
        tempfile.TemporaryDirectory(prefix="zk-volumes-") as directory,
        create_hosts(Path(directory), 3, SUPPORTED_MIB, SETTINGS, environment={}) as hosts,
    ):
        try:
            for host in hosts:
                host.start()
            for host in hosts:
                wait_for_writes(host)
            miss_writes(hosts)
        except AssertionError, OSError:
            print("\n".join(host.last_lines() for host in hosts), flush=True)
            raise
    print("the follower has caught up")


if __name__ == "__main__":
    main()
