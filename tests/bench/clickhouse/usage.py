"""Reads the resource use of an ensemble."""

import os
import time
from pathlib import Path

from launcher import Ensemble

# The kernel's type of CPU clock that counts scheduled time, as used by clock_getcpuclockid(3).
CPUCLOCK_SCHED = 2


def cpu_s(ensemble: Ensemble) -> float:
    return sum(time.clock_gettime(~server.pid << 3 | CPUCLOCK_SCHED) for server in ensemble.servers.values())


def resident_bytes(ensemble: Ensemble) -> int:
    pages = (Path(f"/proc/{server.pid}/statm").read_text().split()[1] for server in ensemble.servers.values())
    return sum(map(int, pages)) * os.sysconf("SC_PAGE_SIZE")
