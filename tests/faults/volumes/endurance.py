#!/usr/bin/env python3
"""Sends large writes to a small tree on three servers ($ZK_AGENT_BIN) with 256 MiB volumes and default settings.

Every server has one client. No write may be refused and no connection closed. Every server must have the final tree,
also after all of them are killed and restarted. Needs root.
"""

import argparse
import sys
import tempfile
import time
from pathlib import Path
from random import Random
from signal import SIGKILL

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import zk
from drawn_settings import Settings
from host import Host, create_hosts, enter_namespaces
from scenario import LARGEST_WRITE, wait_for_writes

GIGABYTE = 10**9
VOLUME_MIB = 256
SETTINGS = Settings({"initLimit": "10", "syncLimit": "5"})


def start_and_connect(hosts: list[Host]) -> dict[str, zk.Client]:
    for host in hosts:
        host.start()
    for host in hosts:
        wait_for_writes(host)
    return {host.name: zk.Client(host.port) for host in hosts}


def write(clients: dict[str, zk.Client], total_bytes: float) -> dict[str, bytes]:
    """Writes through all servers at once, and returns the final data of each znode."""
    random = Random(zk.SEED)
    noise = random.randbytes(LARGEST_WRITE)
    tree: dict[str, bytes] = {}
    written = 0
    started = time.monotonic()
    while written < total_bytes:
        previous = written
        try:
            for name, client in clients.items():
                path = f"/{name}"
                data = noise[random.randrange(LARGEST_WRITE // 2) :]
                client.send(zk.set_data(path, data) if path in tree else zk.create(path, data))
                tree[path] = data
                written += len(data)
            for name, client in clients.items():
                code = client.answer()[0]
                assert code == 0, f"{name} refused a write with error {code} after {previous / GIGABYTE:.2f} GB"
        except OSError as error:
            raise AssertionError(f"lost the connection to {name} after {previous / GIGABYTE:.2f} GB") from error
        if written // GIGABYTE > previous // GIGABYTE or written >= total_bytes:
            print(f"{written / GIGABYTE:.2f} GB in {time.monotonic() - started:.0f} s", flush=True)
    return tree


def check(clients: dict[str, zk.Client], tree: dict[str, bytes]) -> None:
    for name, client in clients.items():
        client.call(zk.SYNC, zk.text("/"))
        for path, data in tree.items():
            assert zk.read_data(client, path) == data, f"{name} lacks the last write to {path}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--gigabytes", type=float, default=20, help="the total size of the writes")
    options = parser.parse_args()
    enter_namespaces()
    with (
        tempfile.TemporaryDirectory(prefix="zk-volumes-") as directory,
        create_hosts(Path(directory), 3, VOLUME_MIB, SETTINGS, environment={}) as hosts,
    ):
        try:
            clients = start_and_connect(hosts)
            tree = write(clients, options.gigabytes * GIGABYTE)
            check(clients, tree)
            for host in hosts:
                host.stop(SIGKILL)
            check(start_and_connect(hosts), tree)
        except AssertionError, OSError:
            print("\n".join(host.last_lines() for host in hosts), flush=True)
            raise
    print("no write was refused or lost, and no connection was closed")


if __name__ == "__main__":
    main()
