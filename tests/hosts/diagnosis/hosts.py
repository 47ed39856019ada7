"""Runs commands on the hosts that run.sh has booted."""

import json
import os
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import zk

if "DRILL_ISOLATED" not in os.environ:
    raise SystemExit("start this test with run.sh")

PATIENCE_S = 180
WORK = Path(os.environ["DRILL_WORK"])
VOLUME = "/var/lib/zk-agent"
CONFIG = "/etc/zk-agent/zoo.cfg"


class CommandError(Exception):
    """A command has exited with an error."""


def run(*command: str, stdin: str = "") -> str:
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=2 * PATIENCE_S)
    if result.returncode:
        raise CommandError(f"{' '.join(command)}: exit code {result.returncode}\n{result.stdout}{result.stderr}")
    return result.stdout.strip()


def wait[T](what: str, condition: Callable[[], T | None], state: Callable[[], object] = str) -> T:
    """Like zk.wait, but polls only once a second, because the conditions start processes."""

    def poll() -> T | None:
        time.sleep(1)
        return condition()

    return zk.wait(what, poll, state, (CommandError,), PATIENCE_S)


@dataclass(frozen=True)
class Host:
    name: str

    def __str__(self) -> str:
        return self.name

    @property
    def id(self) -> int:
        return int(self.name[-1])

    def shell(self, script: str, stdin: str = "") -> str:
        return run("docker", "exec", "-i", "--workdir=/root", self.name, "bash", "-ec", script, stdin=stdin)

    def drop(self, hook: str, match: str) -> None:
        """Adds a firewall rule that drops the matching packets."""
        self._nft(f"table inet drill {{ chain {hook} {{ type filter hook {hook} priority 0; {match} drop; }}; }}")

    def open_firewall(self) -> None:
        self._nft("delete table inet drill")

    def _nft(self, script: str) -> None:
        pid = run("docker", "inspect", "--format={{.State.Pid}}", self.name)
        run("nsenter", f"--target={pid}", "--net", "nft", script)

    def wait_until_synced(self) -> None:
        wait(f"{self} to catch up", lambda: self.shell("zkctl --timeout 30 wait --synced; echo synced"))


ADMIN = Host("admin")
MEMBERS = [Host("zk1"), Host("zk2"), Host("zk3")]


@dataclass(frozen=True)
class Roles:
    """The members before a sickness. Most sicknesses affect `sick`, which is a follower."""

    leader: Host
    sick: Host
    other: Host


def current_roles() -> Roles:
    modes = {row["id"]: row["mode"] for row in json.loads(MEMBERS[0].shell("zkctl -o json members"))}
    return Roles(*sorted(MEMBERS, key=lambda member: modes[member.id] != "leader"))


def create_ensemble() -> None:
    ADMIN.shell("dpkg --force-unsafe-io -i zkctl_*.deb && ssh-keygen -q -N '' -f .ssh/id_ed25519")
    key = ADMIN.shell("cat .ssh/id_ed25519.pub")
    for member in MEMBERS:
        member.shell("dpkg --force-unsafe-io -i ./*.deb && mkdir -p .ssh && cat > .ssh/authorized_keys", key)
    ADMIN.shell("ssh-keyscan zk1 zk2 zk3 > .ssh/known_hosts && zkctl ensemble create zk1 zk2 zk3")
    ADMIN.shell("echo a-long-password > shop.pw && zkctl ensemble add-user shop --password-file shop.pw")
    ADMIN.shell("zkctl create /load")
