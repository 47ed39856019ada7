"""Brings a zk-agent's log into a known state, because large writes are faster on reused segments than on new ones."""

import subprocess
import sys

from . import host, jobs
from .servers import Servers
from .settings import Settings

# The limits on the log and the history are an eighth of their defaults, so that aging takes an eighth of the time.
# All systems of a comparison get these settings, of which ZooKeeper ignores the second.
SNAPSHOT_LOG_MIB, HISTORY_MIB = 512, 128
# The first purge follows the third snapshot. With --smoke, a snapshot can take several intervals.
INTERVALS_MAX = 30
# This amount fills the current segment and the next one, which an idle server may have filled with zeros.
PREPARED_MIB = 128
FIRST_SEGMENT = "zk-agent/log-0000000000000001"


def configuration(settings: Settings) -> str:
    limit_kib = settings.count(SNAPSHOT_LOG_MIB << 10)
    return f"snapSizeLimitInKb={limit_kib}\nagent.historyMaxMb={settings.count(HISTORY_MIB)}\n"


def age(settings: Settings, servers: Servers) -> int:
    """Writes until every server has purged its log, and for one more snapshot interval. Returns the MiB written.

    The servers must use `configuration`. The delays should be off.
    """
    print(f"aging: {servers.config}", file=sys.stderr)
    interval_mib = settings.count(SNAPSHOT_LOG_MIB)
    segments = [servers.data_directory(number) / FIRST_SEGMENT for number in range(1, servers.config.size + 1)]
    for intervals in range(1, INTERVALS_MAX + 1):
        is_purged = not any(segment.exists() for segment in segments)
        write_log(servers, interval_mib)
        if is_purged:
            return intervals * interval_mib
    raise host.BenchError(f"{servers.config} has not purged its log after {INTERVALS_MAX * interval_mib} MiB")


def use_up_prepared_segments(settings: Settings, servers: Servers) -> None:
    """Removes the advantage of an idle period, which would last for most of a short sample."""
    write_log(servers, settings.count(PREPARED_MIB))


def write_log(servers: Servers, mebibytes: int) -> None:
    options = {"servers": servers.addresses()[-1], "tls": servers.certificates or "", "write-log": mebibytes << 20}
    servers.pin(host.ALL_CORES)
    code = subprocess.call(jobs.client_command(options))
    if code:
        raise host.BenchError(f"the client that writes to the log of {servers.config} exited with code {code}")
    servers.pin(host.SERVER_CORE)
