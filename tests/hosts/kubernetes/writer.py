"""writer.py SERVERS OPTIONS: creates a znode every 50 ms in one session, and prints each acknowledged one."""

import itertools
import json
import socket
import sys
import time
from typing import Any

from kazoo.client import KazooClient  # type: ignore[import-not-found]
from kazoo.exceptions import KazooException  # type: ignore[import-not-found]
from kazoo.handlers.threading import SequentialThreadingHandler  # type: ignore[import-not-found]

resolve = socket.getaddrinfo


def resolve_patiently(*words: Any, **options: Any) -> Any:
    """kazoo gives up for good when a name has no address for a moment."""
    while True:
        try:
            return resolve(*words, **options)
        except socket.gaierror:
            time.sleep(0.5)


class Handler(SequentialThreadingHandler):  # type: ignore[misc]
    """kazoo may spend the session's whole timeout on one attempt to reach a pod that is gone."""

    def create_connection(self, *words: Any, **options: Any) -> Any:
        return super().create_connection(*words, **options | {"timeout": 5})


socket.getaddrinfo = resolve_patiently
retry = {"max_tries": -1, "delay": 0.1, "max_delay": 0.5}
zk = KazooClient(sys.argv[1], timeout=30, handler=Handler(), connection_retry=retry, **json.loads(sys.argv[2]))
zk.start(60)
zk.ensure_path("/drill")
zk.create("/alive", ephemeral=True)
for number in itertools.count():
    try:
        zk.create(f"/drill/{number}")
        print(f"{time.time():.3f} {number} {zk._session_id:x}", flush=True)
    except KazooException as error:
        print(time.strftime("%T"), number, repr(error), file=sys.stderr)
    time.sleep(0.05)
