"""Paths, cores and processes of the machine that measures."""

import contextlib
import os
import statistics
import subprocess
import tempfile
import time
from pathlib import Path
from xml.etree import ElementTree

ROOT = Path(__file__).resolve().parents[3]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
# The servers' data is here too: the temporary directory may be in memory, where a sync costs nothing.
WORK = TARGET / "bench"
BIN = WORK / "bin"
AGENT = Path(os.environ.get("ZK_AGENT_BIN") or TARGET / "dist/zk-agent").absolute()
ZKCLIENT = Path(os.environ.get("ZKCLIENT") or TARGET / "capi").absolute()
DROPIN = Path(os.environ.get("DROPIN") or TARGET / "dropin").absolute()
ZKPEER = Path(os.environ.get("ZKPEER") or ("/opt/zkpeer" if os.access("/opt/zkpeer", os.W_OK) else WORK))
ZK39_JARS = ZKPEER / "zk39"
ZK38_JAR = Path("/usr/share/java/zookeeper.jar")
# Before each run, tests/setup.sh installs this version in ZKPEER/zookeeper.
ZOOKEEPER_VERSION = ElementTree.parse(ROOT / "tests/pom.xml").findtext(".//*[{*}artifactId='zookeeper']/{*}version")

ALL_CORES = sorted(os.sched_getaffinity(0))
SERVER_CORE, GENERATOR_CORE = ALL_CORES[:1], ALL_CORES[1:2] or ALL_CORES
QUIET_S = 0.5
QUIET_CORES_MAX = 0.25
QUIET_BYTES_MAX = 512 << 10
BLOCK_BYTES, PROBE_BLOCKS = 4096, 200


class BenchError(Exception):
    """A failure whose message is all that the user needs."""


def on_cores(cores: list[int], *command: object) -> list[str]:
    """Wraps a command so that it runs on these cores, and ends with this process even after a SIGKILL."""
    return ["setpriv", "--pdeathsig", "KILL", "taskset", "-c", ",".join(map(str, cores)), *map(str, command)]


def move_to_cores(cores: list[int], pid: int) -> None:
    for thread in os.listdir(f"/proc/{pid}/task"):
        with contextlib.suppress(ProcessLookupError):
            os.sched_setaffinity(int(thread), cores)


def resident_bytes(pid: int) -> int:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE")


def busy_s() -> float:
    return sum(map(int, Path("/proc/stat").read_text().split()[1:4])) / os.sysconf("SC_CLK_TCK")


def process_s(pid: int) -> float:
    """Returns the processor time of a process, with that of its children that have ended."""
    ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


class OtherLoad:
    """The load from now on of all processes but these, the driver, and the programs that it waits for."""

    def __init__(self, processes: list[subprocess.Popen[bytes]]) -> None:
        self.pids = [os.getpid(), *(process.pid for process in processes if process.returncode is None)]
        self.began_s, self.before_s = time.monotonic(), self.used_s()

    def used_s(self) -> float:
        return busy_s() - sum(map(process_s, self.pids))

    def cores(self) -> float:
        return round((self.used_s() - self.before_s) / (time.monotonic() - self.began_s), 2)


def written_bytes() -> int:
    """Returns the bytes that this machine has written to block devices, including file system metadata."""
    return proc_field("vmstat", "pgpgout") * 1024


def proc_field(file: str, name: str) -> int:
    """Returns the number after a name in a file below /proc."""
    words = Path("/proc", file).read_text().split()
    return int(words[words.index(name) + 1])


def pause(seconds_max: float, quiet_s: float = QUIET_S) -> None:
    """Waits until the CPUs and disks are quiet, so that one sample's background work does not slow the next."""
    for _ in range(round(seconds_max / quiet_s)):
        before_s = busy_s()
        before_bytes = written_bytes()
        time.sleep(quiet_s)
        if busy_s() - before_s < QUIET_CORES_MAX * quiet_s and written_bytes() - before_bytes < QUIET_BYTES_MAX:
            return


def forced_write_us(directory: Path = WORK, blocks: int = PROBE_BLOCKS) -> float:
    """Returns the median time to overwrite and sync one block."""
    times_s = []
    with tempfile.TemporaryFile(dir=directory) as file:
        # The first pass allocates the blocks.
        for block in 2 * list(range(blocks)):
            began_s = time.monotonic()
            os.pwrite(file.fileno(), bytes(BLOCK_BYTES), block * BLOCK_BYTES)
            os.fdatasync(file)
            times_s.append(time.monotonic() - began_s)
    return statistics.median(times_s[blocks:]) * 1e6
