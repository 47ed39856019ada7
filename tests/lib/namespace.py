"""Keeps third-party programs away from the host's network, and from outliving their test."""

import ctypes
import socket
import subprocess
import sys

CLONE_NEWUTS = 0x04000000
CLONE_NEWNET = 0x40000000
# A command with this prefix is killed when the thread that started it exits.
DIES_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL")


def isolate_network() -> None:
    """Moves this process to a network that has only loopback. Call it before starting any thread."""
    if ctypes.CDLL(None).unshare(CLONE_NEWNET | CLONE_NEWUTS):
        sys.exit("cannot create a network namespace; run this as root")
    socket.sethostname("localhost")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
