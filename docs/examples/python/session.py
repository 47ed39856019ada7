"""The session of each example."""
import os
import sys

from kazoo.client import KazooClient, KazooState


def connect(servers, exclusive=False):
    """Returns a connected client. The process exits when the session expires.

    A process that holds something exclusive exits earlier, when the connection is lost: it could not
    learn that its session has expired and that another process has taken over.
    """
    zk = KazooClient(hosts=servers, timeout=15)

    def on_state(state):
        if state == KazooState.LOST or (exclusive and state == KazooState.SUSPENDED):
            print("lost the connection", file=sys.stderr, flush=True)
            os._exit(1)

    zk.start(timeout=60)
    zk.add_listener(on_state)
    return zk
