"""Memory cgroups that the kernel enforces, in version 1 or 2."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

ROOT = Path("/sys/fs/cgroup")
IS_VERSION_1 = (ROOT / "memory" / "memory.limit_in_bytes").exists()
LIMIT_FILE = "memory.limit_in_bytes" if IS_VERSION_1 else "memory.max"
EVENTS_FILE = "memory.oom_control" if IS_VERSION_1 else "memory.events"
SWAP_FILE = "memory.swappiness" if IS_VERSION_1 else "memory.swap.max"


def parent() -> Path:
    """Returns this process's cgroup, or the nearest ancestor whose children can have a memory limit."""
    paths = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if IS_VERSION_1:
        own = ROOT / "memory" / paths["memory"].lstrip("/")
        # In a container, the process's own cgroup may be mounted as the root.
        return own if own.exists() else ROOT / "memory"
    own = ROOT / paths[""].lstrip("/")
    return next(each for each in (own, *own.parents) if "memory" in (each / "cgroup.subtree_control").read_text())


@contextlib.contextmanager
def limited(limit_bytes: int) -> Iterator[Path]:
    """Creates a cgroup without swap, and removes it afterward. Its processes must have exited by then."""
    cgroup = parent() / f"zk-memory-{os.urandom(8).hex()}"
    cgroup.mkdir()
    try:
        (cgroup / LIMIT_FILE).write_text(str(limit_bytes))
        if (cgroup / SWAP_FILE).exists():
            (cgroup / SWAP_FILE).write_text("0")
        yield cgroup
    finally:
        cgroup.rmdir()


def kill_count(cgroup: Path) -> int:
    """Returns how many processes the kernel has killed for exceeding the limit."""
    events = dict(line.split() for line in (cgroup / EVENTS_FILE).read_text().splitlines())
    return int(events["oom_kill"])
