#!/usr/bin/env python3
"""powercut.py [--cuts N] [--seed N] - the power goes at random moments under write load.

An ext4 filesystem in a file on a loop device holds the data of our server ($ZK_AGENT_BIN). Several
connections write; at a random moment the filesystem is shut down without flushing its journal
(FS_IOC_SHUTDOWN), which loses everything that was not synced, as a power cut does. Then it is
mounted again and the server started on it. What is there must be what some prefix of each
connection's writes leaves, and that prefix must hold every acknowledged write. In every second round
the log has holes for its zeros, as after a sparse copy, and direct writes go through the page cache.
Every third round first writes until the log is in a recycled segment, so that old records follow its end.

The settings come from ../settings.txt, and are drawn again for each cut. With forceSync=no, a cut
may lose acknowledged writes, but a restart may not. The deployment is drawn once: the log may have
a filesystem of its own, and the server may be the only voter of an ensemble with an observer. At
the end, the servers are stopped, their files verified strictly, and their trees compared again.

Needs root, a loop device, gcc, mkfs.ext4, unshare. Everything that it makes is removed again.
"""
import argparse
import contextlib
import fcntl
import glob
import os
import random
import shutil
import signal
import struct
import subprocess
import sys
import threading
import time
import zlib

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../lib"))
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), ".."))
from drawn_settings import Settings
from server import FOREVER
from sweep import build
from zk import DEADLINE_S, GET_CHILDREN, SEED, SYNC, Client, create, delete, free_ports, mode, read_data, set_data, text, wait

FS_IOC_SHUTDOWN = 0x8004587D
NO_LOG_FLUSH = 2
WINDOW = 20  # children that a connection leaves behind it
IN_FLIGHT = 64
CONNECTIONS = 4
LARGE_BYTES_MAX = 4_000_000
# Large enough for several consecutive rounds without purging. The image is a sparse file.
IMAGE_BYTES = 4 << 30
# Longer than the interval at which a server checks its files.
UPKEEP_S = 1.2
# Several times the log that a server writes before it recycles a segment.
RECYCLED_WITHIN_MB = 2000


def is_in_burst(root, index):
    """Whether a write is part of a burst of large znodes, with which cuts also hit batches of several MiB.

    The server admits few large writes at a time, so a single znode must have that size. Only rounds with a
    raised jute.maxbuffer allow it, and the names of their roots say so.
    """
    return b"-large-" in root and index % 400 >= 390


def payload(root, index):
    """The data of the znode that write `index` makes: its number, then up to 4 KiB, or for a while much more.

    Large writes make the log go on in segments that were not filled with zeros.
    """
    size_max = 600_000 if index % 2000 > 1000 and index % 50 == 0 else 4096
    if is_in_burst(root, index):
        size_max = LARGE_BYTES_MAX
    return struct.pack(">q", index) + bytes([index & 0xFF]) * ((index * 2654435761) % size_max)


def write_of(root, index):
    """Write `index` of a connection, as operation and record."""
    number, odd = divmod(index, 2)
    if not odd:
        name = b"%s/n%d" % (root, number)
        return create(name, payload(root, index))
    if number >= WINDOW:
        return delete(b"%s/n%d" % (root, number - WINDOW))
    return set_data(root, struct.pack(">q", index))


def state_after(count):
    """Children and data of the root after this many writes."""
    created, deleted = (count + 1) // 2, max(0, count // 2 - WINDOW)
    sets = [i for i in range(1, min(count, 2 * WINDOW), 2)]
    data = struct.pack(">q", sets[-1]) if sets else b""
    return {b"n%d" % n for n in range(deleted, created)}, data


class Writer(threading.Thread):
    """Writes below its root until the connection ends."""

    def __init__(self, port, root):
        super().__init__(daemon=True)
        self.client, self.root = Client(port), root
        code, _, _ = self.client.call(*create(root))
        if code != 0:
            raise SystemExit(f"create {root!r}: {code}")
        self.sent, self.acknowledged, self.zxid, self.refused = 0, 0, 0, None

    def run(self):
        try:
            while True:
                while self.sent - self.acknowledged < IN_FLIGHT:
                    op, record = write_of(self.root, self.sent)
                    self.sent += 1
                    self.client.send((op, record), xid=self.sent)
                xid, zxid, code = struct.unpack(">iqi", self.client.frame()[:16])
                if code != 0 or xid != self.acknowledged + 1:
                    self.refused = f"xid {xid} code {code}"
                    return
                self.acknowledged, self.zxid = xid, zxid
        except OSError:
            pass


class Disk:
    """A filesystem on a loop device."""

    def __init__(self, mount_point: str) -> None:
        self.mount_point, self.mounted = mount_point, False
        os.mkdir(mount_point)
        with open(f"{mount_point}.image", "wb") as image:
            image.truncate(IMAGE_BYTES)
        run("mkfs.ext4", "-q", "-F", image.name)
        self.loop = run("losetup", "--find", "--show", image.name).strip()
        run("blockdev", "--setrw", self.loop)

    def mount(self) -> None:
        run("mount", self.loop, self.mount_point)
        self.mounted = True

    def cut(self) -> None:
        fd = os.open(self.mount_point, os.O_RDONLY)
        fcntl.ioctl(fd, FS_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        os.close(fd)

    def unmount(self) -> None:
        run("umount", self.mount_point)
        self.mounted = False

    def close(self) -> None:
        if self.mounted:
            subprocess.run(["umount", self.mount_point], check=False)
        subprocess.run(["losetup", "-d", self.loop], check=False)


class Server:
    """The paths, ports and process of one server. Server 1 is the only voter."""

    def __init__(self, number: int, home: str, disks: list[Disk]) -> None:
        self.number, self.process = number, None
        self.config, self.log = f"{home}/zoo{number}.cfg", f"{home}/log{number}"
        self.data_dir, self.log_dir = (f"{disk.mount_point}/data{number}" for disk in (disks[0], disks[-1]))
        self.port, quorum_port, election_port = free_ports(3)
        role = "participant" if number == 1 else "observer"
        self.member_line = f"server.{number}=127.0.0.1:{quorum_port}:{election_port}:{role}"
        os.mkdir(self.data_dir)
        with open(f"{self.data_dir}/myid", "w") as myid:
            myid.write(f"{number}\n")
        run("sync", "--file-system", self.data_dir)

    def output(self) -> str:
        with open(self.log, errors="replace") as log:
            return log.read()

    def snapshots(self) -> set[str]:
        return set(glob.glob(f"{self.data_dir}/zk-agent/snapshot-*"))


class Machine:
    """The filesystems and the servers on them."""

    def __init__(self, binary):
        self.home, self.library = build()
        self.binary, self.disks, self.servers = binary, [], []

    def deploy(self, settings: Settings) -> None:
        for name in ["disk", "log-disk"] if settings.has_separate_log else ["disk"]:
            self.disks.append(Disk(os.path.join(self.home, name)))
        self.mount()
        self.servers = [Server(1 + index, self.home, self.disks) for index in range(1 + settings.number("observers"))]
        self.voter = self.servers[0]

    def configure(self, settings: Settings, *extra_lines: str) -> None:
        self.settings = settings
        for server in self.servers:
            lines = [f"dataDir={server.data_dir}", f"clientPort={server.port}", "clientPortAddress=127.0.0.1"]
            lines += ["agent.historyMaxMb=128", "4lw.commands.whitelist=*", *settings.lines(), *extra_lines]
            if len(self.disks) > 1:
                lines.append(f"dataLogDir={server.log_dir}")
            if len(self.servers) > 1:
                lines += ["standaloneEnabled=false", *(member.member_line for member in self.servers)]
            with open(server.config, "w") as config:
                config.write("\n".join(lines) + "\n")

    def mount(self):
        for disk in self.disks:
            disk.mount()

    def start(self, is_cached=False, may_diverge=False):
        for server in self.servers:
            if self.start_server(server, is_cached):
                continue
            # An observer that has kept writes which the voter lost leaves the decision to the operator.
            assert may_diverge and server is not self.voter, f"server {server.number} has diverged"
            server.process.kill()
            server.process.wait()
            self.tool(server, "set-aside")
            for directory in glob.glob(f"{self.home}/*disk/data*/zk-agent/aside-*"):
                shutil.rmtree(directory)
            assert self.start_server(server, is_cached), f"the empty server {server.number} has diverged"

    def start_server(self, server: Server, is_cached: bool) -> bool:
        """Returns True when the server is serving, or False if it reports that its data has diverged."""
        cached = {"LD_PRELOAD": self.library, "FAIL": f"direct:0:1:{FOREVER}"} if is_cached else {}
        with open(server.log, "ab") as log:
            offset = len(server.output())
            server.process = subprocess.Popen(
                [self.binary, "--config", server.config], stdout=log, stderr=log, env=os.environ | cached
            )

        def has_diverged() -> bool:
            return "history: diverged" in server.output()[offset:]

        wait("the server", lambda: server.process.poll() is not None or mode(server.port) or has_diverged())
        assert server.process.poll() is None, f"the server did not start: exit {server.process.returncode}"
        assert "repair: begun" not in server.output()[offset:], f"server {server.number} found damage"
        return not has_diverged()

    def tool(self, server: Server, *words: str) -> None:
        ran = subprocess.run([self.binary, *words, "--config", server.config], capture_output=True, text=True)
        findings = "".join(line for line in ran.stdout.splitlines(True) if line.startswith(("BAD", "skip")))
        assert ran.returncode == 0, f"`{' '.join(words)}` failed on server {server.number}: {findings}{ran.stderr}"

    def stop(self, how: signal.Signals) -> None:
        for server in reversed(self.servers):
            server.process.send_signal(how)
            code = server.process.wait(DEADLINE_S)
            assert code in (0, -signal.SIGKILL), f"server {server.number} exited with code {code}"

    def cut(self):
        for disk in self.disks:
            disk.cut()

    def end(self):
        """What became of the server: its exit code, or that it had to be ended."""
        try:
            code = self.voter.process.wait(3)
        except subprocess.TimeoutExpired:
            code = "ended by us"
        self.kill()
        for disk in self.disks:
            disk.unmount()
        return code

    def kill(self) -> None:
        for server in self.servers:
            if server.process is not None:
                server.process.kill()
                server.process.wait()

    def fail(self, why):
        started = [server for server in self.servers if server.process is not None]
        tail = "\n".join(f"{server.number}: {line}" for server in started for line in server.output().splitlines()[-30:])
        raise SystemExit(f"powercut: {why}\nsettings: {' '.join(self.settings.lines())}\n{tail}")

    def close(self):
        self.kill()
        for disk in self.disks:
            disk.close()
        shutil.rmtree(self.home, ignore_errors=True)


def run(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def read_state(client, root):
    code, record, _ = client.call(GET_CHILDREN, text(root) + b"\0")
    if code != 0:
        return None
    (count,) = struct.unpack(">i", record[:4])
    at, names = 4, set()
    for _ in range(count):
        (length,) = struct.unpack(">i", record[at : at + 4])
        names.add(record[at + 4 : at + 4 + length])
        at += 4 + length
    return names, read_data(client, root)


def check(client, writer, may_lose):
    """The number of writes that are there; an error when it is no such number."""
    state = read_state(client, writer.root)
    if state is None and may_lose:
        return 0, None
    for count in range(0 if may_lose else writer.acknowledged, writer.sent + 1):
        if state == state_after(count):
            break
    else:
        held = None if state is None else sorted(state[0])
        return None, (
            f"{writer.root!r}: {writer.acknowledged} of {writer.sent} writes acknowledged, and no "
            f"prefix that holds them leaves {held}"
        )
    for name in state[0]:
        if read_data(client, writer.root + b"/" + name) != payload(writer.root, int(name[1:]) * 2):
            return None, f"{writer.root!r}/{name!r}: wrong data"
    return count, None


def start_writers(machine: Machine, name: bytes) -> list[Writer]:
    if machine.settings.number("jute.maxbuffer") > LARGE_BYTES_MAX:
        name += b"-large"
    writers = [Writer(machine.voter.port, b"/%s-%d" % (name, c)) for c in range(CONNECTIONS)]
    for writer in writers:
        writer.start()
    wait("the first answers", lambda: all(writer.acknowledged for writer in writers))
    return writers


def check_writers(machine: Machine, writers: list[Writer], may_lose: bool, settled: dict, totals: dict) -> None:
    """Checks what the voter has kept of each writer's work, and records that state in `settled`."""
    client = Client(machine.voter.port)
    _, _, zxid = client.call(GET_CHILDREN, text(b"/") + b"\0")
    for writer in writers:
        assert may_lose or zxid >= writer.zxid, f"zxid {writer.zxid} acknowledged, {zxid} there"
        count, fault = check(client, writer, may_lose)
        assert not fault, fault
        totals["acknowledged"] += writer.acknowledged
        totals["survived"] += count
        totals["lost"] += max(0, writer.acknowledged - count)
        settled[writer.root] = read_subtree(client, writer.root)
        # The large znodes of all rounds together would not fit.
        for name in state_after(count)[0]:
            if is_in_burst(writer.root, int(name[1:]) * 2):
                assert client.call(*delete(writer.root + b"/" + name))[0] == 0


def read_subtree(client: Client, root: bytes) -> tuple | None:
    """Returns the data of a writer's root and the checksum of each child's data, apart from those of bursts."""
    state = read_state(client, root)
    if state is None:
        return None
    names = [name for name in state[0] if not is_in_burst(root, int(name[1:]) * 2)]
    return state[1], {name: zlib.crc32(read_data(client, root + b"/" + name)) for name in names}


def compare_trees(machine: Machine, settled: dict) -> None:
    for server in machine.servers:
        client = Client(server.port)
        client.call(SYNC, text(b"/"))
        for root, subtree in settled.items():
            assert read_subtree(client, root) == subtree, f"{root!r} changed later on server {server.number}"


def restart_under_load(machine: Machine, number: int, rng: random.Random, settled: dict, totals: dict) -> None:
    """Ends the processes but keeps the page cache, which must lose nothing even with forceSync=no."""
    client = Client(machine.voter.port)
    # Fill at least the smallest segments, and let the server's periodic work run on the unsynced log.
    for _ in range(8):
        assert client.call(*set_data(b"/", bytes(400_000)))[0] == 0
    time.sleep(UPKEEP_S)
    writers = start_writers(machine, b"restart%d" % number)
    machine.stop(rng.choice([signal.SIGTERM, signal.SIGKILL]))
    for writer in writers:
        writer.join()
    machine.start()
    check_writers(machine, writers, False, settled, totals)


def segments_with_old_records(server: Server) -> set[str]:
    """Returns the prepared segments whose first record has the tag of an earlier use."""
    found = set()
    for path in glob.glob(f"{server.log_dir}/zk-agent/log-*"):
        with contextlib.suppress(FileNotFoundError), open(path, "rb") as segment:
            start = segment.read(4096 + 12)
            if start[-4:] not in (start[24:28], bytes(4)):
                found.add(path)
    return found


def write_until_recycled(server: Server) -> None:
    client, seen = Client(server.port), set()
    for _ in range(RECYCLED_WITHIN_MB):
        assert client.call(*set_data(b"/", b"\xee" * 1_000_000))[0] == 0
        prepared = segments_with_old_records(server)
        if seen - prepared:
            return
        seen |= prepared
    raise AssertionError(f"no segment was recycled within {RECYCLED_WITHIN_MB} MB")


def round_of(machine, number, rng, settled, totals):
    settings = Settings.draw(rng)
    recycles = number % 3 == 2 and settings.purges and settings.number("autopurge.snapRetainCount") <= 10
    machine.configure(settings, *["snapSizeLimitInKb=32768"] if recycles else [])
    snapshots = machine.voter.snapshots()
    is_cached = number % 2 == 1
    if is_cached:
        for segment in glob.glob(f"{machine.voter.log_dir}/zk-agent/log-*"):
            run("fallocate", "--dig-holes", segment)
    machine.start(is_cached)
    if not settings.syncs:
        restart_under_load(machine, number, rng, settled, totals)
    if recycles:
        write_until_recycled(machine.voter)
        totals["recycled"] += 1
    writers = start_writers(machine, b"r%d" % number)
    time.sleep(rng.uniform(0.02, 0.6))
    machine.cut()
    code = machine.end()
    for writer in writers:
        writer.join()
        if writer.refused:
            totals["refused"] += 1
    totals["exits"][code] = totals["exits"].get(code, 0) + 1
    machine.mount()
    machine.start(may_diverge=not settings.syncs)
    check_writers(machine, writers, not settings.syncs, settled, totals)
    for server in machine.servers:
        settings.check_server(server.port)
    # The limit is so low that cuts also hit purges. A search for no znode reads all that they have left.
    machine.tool(machine.voter, "history", "/none")
    machine.stop(signal.SIGKILL)
    settings.check_retention(snapshots, machine.voter.snapshots())


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--cuts", type=int, default=50)
    parser.add_argument("--seed", type=int, default=SEED)
    options = parser.parse_args()
    binary = os.path.realpath(os.environ["ZK_AGENT_BIN"])
    print(f"powercut: seed {options.seed}", flush=True)
    rng, settled = random.Random(options.seed), {}
    totals = {"acknowledged": 0, "survived": 0, "lost": 0, "refused": 0, "recycled": 0, "exits": {}}
    machine = Machine(binary)
    try:
        machine.deploy(Settings.draw(rng))
        print(f"powercut: filesystems {len(machine.disks)}, observers {len(machine.servers) - 1}", flush=True)
        for number in range(options.cuts):
            stage = f"cut {number}"
            round_of(machine, number, rng, settled, totals)
        stage = "final checks"
        machine.start()
        machine.stop(signal.SIGTERM)
        for server in machine.servers:
            machine.tool(server, "verify", "--strict")
        machine.start()
        compare_trees(machine, settled)
    except AssertionError as error:
        machine.fail(f"{stage}: {error}")
    finally:
        machine.close()
    if totals["acknowledged"] < options.cuts * CONNECTIONS:
        raise SystemExit(f"powercut: too few writes to show anything: {totals}")
    print(
        f"powercut: {options.cuts} cuts, at least {totals['recycled']} of them in recycled segments, "
        f"{totals['acknowledged']} acknowledged writes, "
        f"{totals['survived']} survived, {totals['lost']} were lost with forceSync=no and none otherwise; "
        f"exit codes {totals['exits']}, connections refused at the end {totals['refused']}"
    )


if __name__ == "__main__":
    # In mounts of its own: a container that is started meanwhile would have a copy of ours, and
    # what is unmounted here would live on in there, still without power.
    if os.environ.pop("ZK_POWER_MOUNTS", None) is None:
        os.environ["ZK_POWER_MOUNTS"] = "own"
        os.execvp("unshare", ["unshare", "--mount", "--propagation", "private", sys.executable, *sys.argv])
    sys.exit(main())
