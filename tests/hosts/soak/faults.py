"""The faults. Each function injects one fault on a host, and removes its cause before it returns."""

import time

from hosts import DATA, Host, run, wait
from install import SAFE_TO_STOP

# Longer than an election takes, but shorter than the unit's watchdog timeout.
FREEZE_S = 8
PARTITION_S = 20
# An exit code of zkctl.
NO_QUORUM = "12"


def kill(host: Host) -> None:
    host.signal_server("KILL")


def restart(host: Host) -> None:
    host.shell(f"{SAFE_TO_STOP}; systemctl restart zk-agent")


def reboot(host: Host) -> None:
    run("docker", "restart", "--time=120", str(host))


def wipe(host: Host) -> None:
    host.shell(f"systemctl stop zk-agent; rm -r {DATA}/zk-agent; systemctl start zk-agent")


def freeze(host: Host) -> None:
    host.signal_server("STOP")
    time.sleep(FREEZE_S)
    host.signal_server("CONT")


def partition(host: Host) -> None:
    """Drops the traffic between this member and the others. Clients can still reach it."""
    rules = "tcp sport { 2888, 3888 } drop; tcp dport { 2888, 3888 } drop;"
    for hook in ("input", "output"):
        host.nft(f"table ip soak {{ chain {hook} {{ type filter hook {hook} priority 0; {rules} }}; }}")
    time.sleep(PARTITION_S)
    wait(f"{host} to report that it has no quorum", lambda: host.shell("zkctl health >&2 || echo $?") == NO_QUORUM)
    host.nft("delete table ip soak")
