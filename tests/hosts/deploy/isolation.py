"""Runs a test in network, mount and process namespaces of its own, so that nothing it starts can outlive it."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path


class CommandError(Exception):
    """A command failed. The message contains its output."""


def run(*command: str | Path, stdin: str = "") -> str:
    """Runs a command and returns its standard output."""
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=300)
    if result.returncode:
        raise CommandError(f"{' '.join(map(str, command))}: {result.stdout}{result.stderr}")
    return result.stdout.strip()


def succeeds(*command: str | Path) -> bool:
    try:
        run(*command)
    except CommandError:
        return False
    return True


def start_daemon(log: Path, *command: str | Path) -> subprocess.Popen[bytes]:
    with log.open("w") as file:
        return subprocess.Popen(command, stdout=file, stderr=file)


def isolate() -> Path:
    """Runs this script again inside new namespaces. Returns only there, with a scratch directory."""
    if "ISOLATED_SCRATCH" not in os.environ:
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
        # The shell stays as process 1, which reaps orphans.
        command = [*unshare, "bash", "-c", '"$@"; exit', "init", sys.executable, *sys.argv]
        environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
        with tempfile.TemporaryDirectory() as scratch:
            sys.exit(subprocess.call(command, env={**environment, "ISOLATED_SCRATCH": scratch, "HOME": scratch}))
    run("ip", "link", "set", "lo", "up")
    # This hides the sockets of the host's own daemons.
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    return Path(os.environ["ISOLATED_SCRATCH"])
