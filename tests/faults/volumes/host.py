"""Real servers, each on tmpfs volumes of its own."""

import contextlib
import errno
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import zk
from drawn_settings import Settings

MIB = 1 << 20
ToolResult = subprocess.CompletedProcess[str]


def enter_namespaces() -> None:
    """Restarts this program in new mount and PID namespaces, so that no volume or server outlives it."""
    if "ZK_VOLUMES_UNSHARED" not in os.environ:
        unshare = ["unshare", "--mount", "--pid", "--mount-proc", "--kill-child"]
        os.execvpe("unshare", [*unshare, sys.executable, *sys.argv], os.environ | {"ZK_VOLUMES_UNSHARED": "1"})


def describe(result: ToolResult) -> str:
    command = " ".join(map(str, result.args[1:]))
    return f"`{command}` exited with code {result.returncode}: {result.stderr.strip() or result.stdout[-600:]}"


def newest_snapshot(directory: Path) -> int:
    """Returns the zxid of the newest snapshot, or 0 if there is none."""
    return max((int(file.name.removeprefix("snapshot-"), 16) for file in directory.glob("snapshot-*")), default=0)


class Host:
    """One server. Its configuration and output are in `home`, outside the volumes."""

    def __init__(self, home: Path, environment: dict[str, str], has_separate_log: bool, is_observer: bool) -> None:
        self.is_observer = is_observer
        self.home = home
        self.name = home.name
        self.environment = os.environ | environment | {"HOME": str(home)}
        self.config = home / "zoo.cfg"
        self.log = home / "output"
        self.volume = home / "volume"
        self.data_dir = self.volume / "data"
        self.storage = self.data_dir / "zk-agent"
        self.volumes = [self.volume, home / "log-volume"] if has_separate_log else [self.volume]
        # The directories of the snapshots and, if it is separate, of the log.
        self.directories = [volume / "data" / "zk-agent" for volume in self.volumes]
        self.port = zk.free_ports(1)[0]
        self.process: subprocess.Popen[bytes] | None = None
        self.log_offset = 0
        # Whether the test has damaged or removed files, which the tools may report from then on.
        self.is_damaged = False
        for volume in self.volumes:
            volume.mkdir(parents=True)
        self.log.touch()

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.log_offset = log.tell()
            command = [os.environ["ZK_AGENT_BIN"], "--config", str(self.config)]
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=self.environment)

    def exit_code(self) -> int | None:
        assert self.process
        return self.process.poll()

    def assert_running(self) -> None:
        assert self.exit_code() is None, f"{self.name} exited with code {self.exit_code()}"

    def is_serving(self) -> bool:
        return bool(zk.mode(self.port))

    def stop(self, how: signal.Signals) -> None:
        assert self.process
        self.assert_running()
        self.process.send_signal(how)
        code = self.process.wait(zk.DEADLINE_S)
        assert code in (0, -signal.SIGKILL), f"{self.name} exited with code {code} after {how.name}"

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def output(self) -> str:
        """Returns what the server has logged since it was last started."""
        return self.log.read_bytes()[self.log_offset :].decode(errors="replace")

    def last_lines(self) -> str:
        return "\n".join(f"  {self.name}: {line}" for line in self.log.read_text(errors="replace").splitlines()[-12:])

    def run(self, *command: str | Path) -> ToolResult:
        result = subprocess.run(command, input="", capture_output=True, text=True, env=self.environment, timeout=120)
        assert result.returncode >= 0 and "panicked" not in result.stderr, describe(result)
        return result

    def tool(self, subcommand: str, *arguments: str | Path) -> ToolResult:
        """Runs a subcommand of zk-agent on this server's files."""
        return self.run(os.environ["ZK_AGENT_BIN"], subcommand, "--config", self.config, *arguments)

    def files(self, *patterns: str) -> list[Path]:
        return sorted(file for each in self.directories for pattern in patterns for file in each.glob(pattern))

    def grow_volumes(self, free_bytes: int) -> None:
        """Enlarges each volume that has less free space than this."""
        for volume in self.volumes:
            usage = shutil.disk_usage(volume)
            if usage.free < free_bytes:
                size = usage.used + free_bytes + 32 * MIB
                subprocess.run(["mount", "-o", f"remount,size={size}", volume], check=True)


@contextlib.contextmanager
def full_volume(volume: Path, free_bytes: int) -> Iterator[None]:
    """Takes the volume's free space, except for `free_bytes`, as another program might."""
    filler = volume / "filler"
    with filler.open("wb") as file:
        while (excess := shutil.disk_usage(volume).free - free_bytes) > 0:
            try:
                os.posix_fallocate(file.fileno(), filler.stat().st_size, excess)
            except OSError as error:
                # The server may have taken some of the space in the meantime.
                if error.errno != errno.ENOSPC:
                    raise
    yield
    filler.unlink()


@contextlib.contextmanager
def create_hosts(
    directory: Path, voters: int, volume_mib: int, settings: Settings, environment: dict[str, str]
) -> Iterator[list[Host]]:
    """Configures a standalone server or an ensemble, without starting it."""
    count = voters + settings.number("observers") if voters > 1 else 1
    hosts = [
        Host(directory / f"server{number}", environment, settings.has_separate_log, is_observer=number > voters)
        for number in range(1, count + 1)
    ]
    members = [
        "server.{}=127.0.0.1:{}:{}".format(number, *zk.free_ports(2)) + (":observer" if host.is_observer else "")
        for number, host in enumerate(hosts, 1)
    ]
    with contextlib.ExitStack() as cleanup:
        for number, host in enumerate(hosts, 1):
            for volume in host.volumes:
                subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={volume_mib}m", "none", volume], check=True)
                cleanup.callback(subprocess.check_call, ["umount", "--lazy", str(volume)])
                (volume / "data").mkdir()
            cleanup.callback(host.kill)
            lines = [f"dataDir={host.data_dir}", f"clientPort={host.port}", "clientPortAddress=127.0.0.1"]
            lines += settings.lines()
            if settings.has_separate_log:
                lines.append(f"dataLogDir={host.directories[-1].parent}")
            if count > 1:
                (host.data_dir / "myid").write_text(f"{number}\n")
                lines += members
            host.config.write_text("\n".join(lines) + "\n")
        yield hosts
