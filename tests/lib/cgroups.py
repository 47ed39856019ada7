"""Cgroups for the hosts that a test boots."""

import contextlib
from collections.abc import Iterator
from pathlib import Path


@contextlib.contextmanager
def child_cgroups(name: str) -> Iterator[list[Path]]:
    """Creates a cgroup below this process's cgroup in each hierarchy that systemd manages."""
    base = Path("/sys/fs/cgroup")
    mounts = {"": base / "unified" if (base / "unified").is_dir() else base, "name=systemd": base / "systemd"}
    groups = []
    try:
        for line in Path("/proc/self/cgroup").read_text().splitlines():
            _, controllers, path = line.split(":", 2)
            if controllers in mounts and (mounts[controllers] / "cgroup.procs").exists():
                groups.append(mounts[controllers] / path.lstrip("/") / name)
                groups[-1].mkdir()
        yield groups
    finally:
        for group in groups:
            for directory, _, _ in group.walk(top_down=False):
                directory.rmdir()
