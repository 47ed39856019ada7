"""Boots hosts with systemd-nspawn, and runs commands on them.

A sequence has its own mount, network and PID namespaces, which run.py creates. Its hosts share a bridge that has no
route to the outside, and their mounts and processes disappear with the sequence.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import zk
from images import PEERS

# Long enough for a JVM to start on a busy machine.
PATIENCE_S = 180
COMMAND_TIMEOUT_S = 600
# This directory is in the sequence's own /run.
WORK = Path("/run/life")
JAVA_HOME = Path(shutil.which("java") or "java").resolve().parents[1]
SUBNET = "10.213.0"
ADDRESSES = {"admin": f"{SUBNET}.10"} | {f"zk{n}": f"{SUBNET}.{10 + n}" for n in range(1, 40)}
HOSTS_FILE = "127.0.0.1 localhost\n" + "".join(f"{address} {name}\n" for name, address in ADDRESSES.items())
# Commands on a host start in this directory.
HOME = "/root"
ENVIRONMENT = ["PATH=/usr/sbin:/usr/bin", f"HOME={HOME}", "DEBIAN_FRONTEND=noninteractive"]
BEGAN_S = time.monotonic()


def log(message: str) -> None:
    print(f"{time.strftime('%T')} {time.monotonic() - BEGAN_S:4.0f} s  {message}", flush=True)


def wait[T](what: str, condition: Callable[[], T | None], state: Callable[[], object] = str) -> T:
    """Like zk.wait, but polls less often, because many conditions start processes."""

    def poll() -> T | None:
        value = condition()
        if not value:
            time.sleep(0.2)
        return value

    return zk.wait(what, poll, state, (OSError,), PATIENCE_S)


def run(*command: str | Path) -> None:
    subprocess.run(command, check=True)


def mount_overlay(lower: Path, name: str, target: Path) -> None:
    upper, staging = WORK / f"{name}.upper", WORK / f"{name}.staging"
    for directory in (upper, staging, target):
        directory.mkdir(exist_ok=True)
    run("mount", "-t", "overlay", name, "-o", f"lowerdir={lower},upperdir={upper},workdir={staging}", target)


def create_network() -> None:
    """Creates the bridge, and gives this process a private /etc in which the hosts' names resolve."""
    assert os.getppid() == 1, "start this test with run.py"
    run("mount", "-t", "tmpfs", "-o", "mode=755,size=50%", "tmpfs", "/run")
    WORK.mkdir()
    mount_overlay(Path("/etc"), "etc", Path("/etc"))
    Path("/etc/hosts").write_text(HOSTS_FILE)
    run("hostname", "localhost")
    run("ip", "link", "set", "lo", "up")
    run("ip", "link", "add", "name", "hub", "address", "02:00:00:00:00:01", "up", "type", "bridge")
    run("ip", "address", "add", f"{SUBNET}.1/24", "dev", "hub")


@dataclass(frozen=True)
class Result:
    code: int
    output: str

    def __str__(self) -> str:
        return f"exit code {self.code}\n{self.output}"


class Host:
    """A host whose disk is an overlay on a shared image. It sees Java, ZooKeeper's jars and the packages read-only."""

    def __init__(self, name: str, image: Path, cgroups: list[Path], packages: Path) -> None:
        self.name = name
        self.root = WORK / name
        self._cgroups = [parent / name for parent in cgroups]
        self._binds = [JAVA_HOME, PEERS / "zookeeper", PEERS / "zookeeper.jsa", f"{packages}:/srv/packages"]
        self._nspawn: subprocess.Popen[bytes] | None = None
        self._init = ""
        mount_overlay(image, name, self.root)
        self.write("/etc/hosts", HOSTS_FILE)
        self.write("/etc/hostname", name)
        self.write("/etc/machine-id", uuid.uuid4().hex + "\n")
        for cgroup in self._cgroups:
            cgroup.mkdir()
        run("ip", "netns", "add", name)
        run("ip", "link", "add", name, "up", "master", "hub", "type", "veth", "peer", "eth0", "netns", name)
        run("ip", "-netns", name, "address", "add", f"{ADDRESSES[name]}/24", "dev", "eth0")
        run("ip", "-netns", name, "link", "set", "eth0", "up")
        run("ip", "-netns", name, "link", "set", "lo", "up")

    def __str__(self) -> str:
        return self.name

    @property
    def is_up(self) -> bool:
        return self._nspawn is not None and self._nspawn.poll() is None

    def path(self, path: str) -> Path:
        """Returns where this process finds a file of the host."""
        return self.root / path.lstrip("/")

    def write(self, path: str, text: str) -> None:
        self.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.path(path).write_text(text)

    def boot(self) -> None:
        enter = "".join(f"mkdir {cgroup}/$$ && echo $$ > {cgroup}/$$/cgroup.procs && " for cgroup in self._cgroups)
        command = [
            *["sh", "-c", enter + 'SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 exec "$@"', "sh"],
            *["systemd-nspawn", "--quiet", "--boot", f"--directory={self.root}", f"--machine={self}"],
            *[f"--network-namespace-path=/run/netns/{self}", "--register=no", "--keep-unit", "--console=passive"],
            *["--link-journal=no", "--resolv-conf=off", "--timezone=off", "--system-call-filter=bpf"],
            *[f"--bind-ro={bind}" for bind in self._binds],
            "systemd.unit=multi-user.target",
        ]
        self._nspawn = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        self._init = wait(f"systemd on {self}", self._find_init)
        wait(
            f"{self} to boot",
            lambda: self.attempt("systemctl is-system-running --wait").output in ("running", "degraded"),
            lambda: self.attempt("systemctl list-jobs"),
        )

    def wait_until_down(self) -> None:
        wait(f"{self} to shut down", lambda: not self.is_up)

    def cut_power(self) -> None:
        os.kill(int(self._init), signal.SIGKILL)
        self.wait_until_down()

    def start(self, script: str) -> subprocess.Popen[str]:
        """Starts a script as root, in a process group of its own."""
        enter = ["nsenter", f"--target={self._init}", "--all", "env", "--ignore-environment", f"--chdir={HOME}"]
        return subprocess.Popen(
            [*enter, *ENVIRONMENT, "bash", "-eo", "pipefail", "-c", script],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
            process_group=0,
        )

    def attempt(self, script: str) -> Result:
        process = self.start(script)
        output, _ = process.communicate(timeout=COMMAND_TIMEOUT_S)
        return Result(process.returncode, output.strip())

    def shell(self, script: str) -> str:
        """Returns the output of a script that must succeed."""
        result = self.attempt(script)
        assert result.code == 0, f"{self}# {script}\n{result}"
        return result.output

    def unit(self, name: str, key: str) -> str:
        """Returns a property of a systemd unit."""
        return self.shell(f"systemctl show --value --property={key} {name}")

    def save_evidence(self, results: Path, directories: list[str]) -> None:
        """Saves the journal without SSH's messages and Java's stack frames, and the files in the directories."""
        journalctl = ["journalctl", "--no-hostname", "--output=short-precise"]
        if self.is_up:
            journal = self.attempt(" ".join(journalctl)).output
        else:
            journal = subprocess.getoutput(" ".join([*journalctl, f"--directory={self.path('/var/log/journal')}"]))
        lines = [line for line in journal.splitlines() if not re.search(r" sshd|: +at \w+\.", line)]
        (results / f"{self}.journal").write_text("\n".join(lines) + "\n")
        for directory in directories:
            if self.path(directory).is_dir():
                shutil.copytree(self.path(directory), results / f"{self}{directory}", symlinks=True)

    def _find_init(self) -> str | None:
        assert self._nspawn
        assert self.is_up, f"systemd-nspawn has exited for {self}"
        children = subprocess.run(["pgrep", "-P", str(self._nspawn.pid)], capture_output=True, text=True).stdout
        for child in children.split():
            with contextlib.suppress(FileNotFoundError):
                if Path(f"/proc/{child}/comm").read_text() == "systemd\n":
                    return child
        return None
