"""Runs the files of a release tarball on a chosen glibc, under emulation if they are built for arm64."""

import contextlib
import os
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

import zk

TOP = Path(__file__).resolve().parents[3]
ZKPEER = Path(os.environ.get("ZKPEER", "/opt/zkpeer"))
TOOLCHAIN = ZKPEER / "toolchain/env"
# conda-forge makes these system roots from the glibc packages of AlmaLinux 8 and 9, which are rebuilds of RHEL's.
GLIBC_PREFIXES = {"2.28": TOOLCHAIN, "2.34": ZKPEER / "glibc-2.34/env"}
LOADERS = {"x86_64": "ld-linux-x86-64.so.2", "aarch64": "ld-linux-aarch64.so.1"}
COMMAND_TIMEOUT_S = 300


def run(*command: str | Path) -> str:
    """Returns the output of a command, which must succeed."""
    result = subprocess.run(command, input="", capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S)
    assert result.returncode == 0, f"{command} exited with {result.returncode}:\n{result.stdout}{result.stderr}"
    return result.stdout


def only(directory: Path, pattern: str) -> Path:
    """Returns the one file that matches the pattern."""
    matches = list(directory.glob(pattern))
    assert len(matches) == 1, f"expected one {pattern} in {directory}, found {matches}"
    return matches[0]


class Installation:
    """An unpacked tarball, together with the C library that it runs on."""

    def __init__(self, release: Path, machine: str, glibc: str, work: Path) -> None:
        self.machine = machine
        self.prefix = work / f"{machine}-{glibc}"
        self.sysroot = (GLIBC_PREFIXES[glibc] / f"{machine}-conda-linux-gnu/sysroot").resolve()
        self.prefix.mkdir()
        tarball = only(release, f"zk-agent-*-{machine}-linux.tar.gz")
        run("tar", "--extract", "--strip-components=1", "--file", tarball, "--directory", self.prefix)

    def command(self, program: str) -> list[str]:
        """Returns the command that runs a program in bin/ without any library of this machine."""
        libgcc = only(TOOLCHAIN, f"lib/gcc/{self.machine}-*/*/libgcc_s.so.1").parent
        path = f"{self.sysroot}/lib64:{libgcc}:{self.prefix}/lib:{self.prefix}/lib/zkclient-compat"
        emulator = ["qemu-aarch64"] if self.machine == "aarch64" else []
        loader = f"{self.sysroot}/lib64/{LOADERS[self.machine]}"
        return [*emulator, loader, "--inhibit-cache", "--library-path", path, f"{self.prefix}/bin/{program}"]

    def zkctl(self, port: int, *arguments: str) -> str:
        return run(*self.command("zkctl"), "-s", f"localhost:{port}", "--timeout", str(zk.DEADLINE_S), *arguments)

    @contextlib.contextmanager
    def server(self, data: Path, port: int, settings: Sequence[str] = ()) -> Iterator[subprocess.Popen[bytes]]:
        """Starts a server, and kills it at the end of the block. Its log is printed if the block fails."""
        data.mkdir(exist_ok=True)
        config = data.with_suffix(".cfg")
        common = [f"dataDir={data}", f"clientPort={port}", "clientPortAddress=127.0.0.1", "admin.enableServer=false"]
        config.write_text("\n".join([*common, "4lw.commands.whitelist=*", *settings, ""]))
        log = data.with_suffix(".log")
        command = ["setpriv", "--pdeathsig", "KILL", *self.command("zk-agent"), "--config", str(config)]
        with log.open("ab") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
            try:
                yield process
            except Exception:
                print(f"{log.name}:\n{log.read_text()[-3000:]}")
                raise
            finally:
                process.kill()
