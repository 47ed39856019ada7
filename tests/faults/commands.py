#!/usr/bin/env python3
"""commands.py - move-data, recover and set-aside of $ZK_AGENT_BIN are interrupted at each of their steps.

From the n-th sync on all fail, for every n. A server that starts then is refused, or has all data, or
after set-aside none. The same command then finishes the job. The log is on another filesystem. Needs gcc.
"""

import errno
import itertools
import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from server import FOREVER, Server, create
from sweep import build
from zk import DEADLINE_S, GET_DATA, free_ports, text

AGENT = os.path.realpath(os.environ["ZK_AGENT_BIN"])


def configure(server: Server, data: str, log: str) -> None:
    Path(server.config).write_text(
        f"dataDir={data}\ndataLogDir={log}\nclientPort={server.port}\nclientPortAddress=127.0.0.1\n"
        "admin.enableServer=false\n"
    )


def outcome(server: Server) -> str:
    server.start()
    client = server.client(DEADLINE_S)
    code = client.call(GET_DATA, text(b"/kept") + b"\0")[0] if client else None
    assert server.stop() == (0 if client else 78), server.last_lines()
    return "refused" if code is None else "empty" if code else "whole"


def dry_run(server: Server, directories: tuple[str, str]) -> int:
    """Returns the number of znodes that `recover --dry-run` finds, and checks that it changes no file."""

    def files() -> dict[Path, int]:
        return {path: path.stat().st_mtime_ns for directory in directories for path in Path(directory).rglob("*")}

    before = files()
    report = subprocess.check_output([AGENT, "recover", "--config", server.config, "--dry-run", "--json"])
    assert files() == before, "the dry run has changed files"
    return int(json.loads(report)["znodes"])


def interrupted(server: Server, other: str, job: str, first: int, starts: bool) -> bool:
    """One round; false when the command has fewer syncs. `starts`: a server starts before the repetition."""
    old = (f"{server.home}/data", f"{other}/log")
    new = (f"{other}/data", f"{server.home}/txns") if job == "move-data" else old
    configure(server, *old)
    server.start()
    client = server.client(DEADLINE_S)
    assert client, server.last_lines()
    assert client.call(*create(b"/kept"))[0] == 0
    server.stop()
    configure(server, *new)
    command = [AGENT, job, "--config", server.config]
    command += {"move-data": ["--from", old[0]], "recover": ["--epoch", "9"] * (not starts)}.get(job, [])
    failing = {"LD_PRELOAD": server.library, "FAIL": f"fsync:{errno.EIO}:{first}:{FOREVER}"}
    code = subprocess.run(command, env=os.environ | failing, capture_output=True, check=False).returncode
    assert code in (0, 74), (job, first, code)
    wanted = "empty" if job == "set-aside" else "whole"
    if Path(old[0], "zk-agent", "set-aside").exists():
        assert dry_run(server, old) == (1 if job == "recover" else 0), (job, first)
    # Two new directories that the command has not reached yet are those of an empty server.
    is_reached = any(Path(new[0], "zk-agent", name).exists() for name in ("moving", "identity"))
    for dirs in dict.fromkeys([old, new if is_reached else old] if starts else []):
        configure(server, *dirs)
        assert outcome(server) in ("refused", "whole", wanted), (job, first, dirs)
    configure(server, *new)
    again = subprocess.run(command, capture_output=True, check=False)
    assert again.returncode == 0, (job, first, again.stderr)
    assert outcome(server) == wanted, (job, first, server.last_lines())
    if job != "move-data":
        kept = Path(old[1]).glob("zk-agent/aside-*/log-*")
        assert any(b"/kept" in path.read_bytes() for path in kept), (job, first)
    return code != 0


def main() -> None:
    folder, library = build()
    port = free_ports(1)[0]
    try:
        for job, starts in itertools.product(("move-data", "recover", "set-aside"), (False, True)):
            for first in itertools.count(1):
                with tempfile.TemporaryDirectory() as home, tempfile.TemporaryDirectory(dir="/dev/shm") as other:
                    if not interrupted(Server(AGENT, library, home, port), other, job, first, starts):
                        break
            assert first > 1, "no call has failed"
            print(f"commands: {job} was interrupted at {first - 1} points", flush=True)
    finally:
        shutil.rmtree(folder)


if __name__ == "__main__":
    main()
