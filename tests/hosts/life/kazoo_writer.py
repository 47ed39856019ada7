"""Takes a lock and writes while it holds the lock. applications.py describes the arguments and the output."""

import contextlib
import itertools
import select
import sys
import time

from kazoo.client import KazooClient  # type: ignore[import-not-found]
from kazoo.exceptions import NodeExistsError  # type: ignore[import-not-found]
from kazoo.recipe.lock import Lock  # type: ignore[import-not-found]

SESSION_S = 40
WRITES_PER_TURN = 4
PAUSE_S = 0.2
RETRY = {"max_tries": -1, "max_delay": 0.5}


class CuratorLock(Lock):  # type: ignore[misc]
    """Names its znodes as Curator does, so that both libraries contend for one lock."""

    _NODE_NAME = "-lock-"


def main(servers: str, prefix: str, ca: str = "", certificate: str = "") -> None:
    tls = {"use_ssl": True, "ca": ca, "certfile": certificate, "keyfile": certificate} if ca else {}
    client = KazooClient(servers, SESSION_S, connection_retry=RETRY, command_retry=RETRY, **tls)
    client.start(timeout=None)

    def report_expiry(state: str) -> None:
        if state == "LOST":
            print("expired", flush=True)

    client.add_listener(report_expiry)
    lock = CuratorLock(client, "/shop/lock", extra_lock_patterns=["-lock-"])
    for turn in itertools.count():
        if select.select([sys.stdin], [], [], 0)[0]:
            break
        with lock:
            acquired_ns = time.monotonic_ns()
            for number in range(WRITES_PER_TURN):
                time.sleep(PAUSE_S)
                name, sent_ns = f"{prefix}-{turn}-{number}", time.monotonic_ns()
                # If the znode exists, an earlier attempt succeeded, but its reply was lost.
                with contextlib.suppress(NodeExistsError):
                    client.retry(client.create, f"/shop/writes/{name}")
                print("wrote", name, acquired_ns, sent_ns, flush=True)
    client.remove_listener(report_expiry)
    client.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
