"""Runs commands on the three hosts that run.sh has booted."""

import os
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass

import zk

if "SOAK_ISOLATED" not in os.environ:
    raise SystemExit("start this test with run.sh")

# Long enough for a JVM to start on a busy machine.
PATIENCE_S = 300
DATA = "/var/lib/zk-agent"
CONFIG = "/etc/zk-agent/zoo.cfg"


class CommandError(Exception):
    """A command has exited with an error."""


def run(*command: str) -> str:
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=2 * PATIENCE_S)
    if result.returncode:
        raise CommandError(
            f"{' '.join(command)}: exit code {result.returncode}\n{result.stdout[-2000:]}{result.stderr}"
        )
    return result.stdout.strip()


def wait[T](what: str, condition: Callable[[], T | None], state: Callable[[], object] = str) -> T:
    """Like zk.wait, but polls only once a second, because most conditions start processes."""

    def poll() -> T | None:
        time.sleep(1)
        return condition()

    return zk.wait(what, poll, state, (CommandError, OSError), PATIENCE_S)


@dataclass(frozen=True)
class Host:
    id: int

    def __str__(self) -> str:
        return f"zk{self.id}"

    def shell(self, script: str) -> str:
        return run("docker", "exec", "--workdir=/root", str(self), "bash", "-eo", "pipefail", "-c", script)

    def nft(self, script: str) -> None:
        pid = run("docker", "inspect", "--format={{.State.Pid}}", str(self))
        run("nsenter", f"--target={pid}", "--net", "nft", script)

    def signal_server(self, name: str) -> None:
        self.shell(f"systemctl kill --kill-whom=main --signal={name} zk-agent")

    def wait_until_synced(self) -> None:
        wait(f"{self} to catch up", lambda: self.shell("zkctl --timeout 60 wait --synced; echo synced"))

    def metrics(self) -> dict[str, str]:
        lines = self.shell("zkctl word mntr").splitlines()
        return dict(line.split("\t", 1) for line in lines if "\t" in line)


HOSTS = [Host(1), Host(2), Host(3)]
NAMES = " ".join(map(str, HOSTS))
SERVERS = ",".join(f"{host}:2281" for host in HOSTS)


def leader() -> Host:
    return wait("a leader", lambda: next((h for h in HOSTS if h.metrics().get("zk_server_state") == "leader"), None))
