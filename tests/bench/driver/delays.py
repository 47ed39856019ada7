"""A network and disks with the delays of a cloud, for this process and its children.

Every device and mount belongs to a private namespace, so the kernel removes them even if the driver is killed.
"""

import contextlib
import ctypes
import os
import signal
import socket
import statistics
import subprocess
import time
from pathlib import Path

import zk

from . import host

ROUND_TRIP_US = 1000
WRITE_US = 1000
IOPS = 3000
MEGABYTES_PER_S = 125
# These ports are below the range of zk.free_ports, so clients are never delayed.
DELAYED_PORTS = range(7000, 8000)
INTERFACE = "delay0"
ROUTING_TABLE = 9
PROBE_ROUND_TRIPS = 50
# The values of CLONE_NEWNS and CLONE_NEWNET in <sched.h>.
NAMESPACE_FLAGS = {"mnt": 0x20000, "net": 0x40000000}


class DelayedDevices:
    """Keeps the driver in new network and mount namespaces until the stack is closed."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        self.processes: list[subprocess.Popen[bytes]] = []
        self._stack = stack
        self._ports = iter(DELAYED_PORTS)
        # Returning to a mount namespace resets the working directory.
        stack.callback(os.chdir, Path.cwd())
        self._outer_mounts = self._enter_namespace("mnt")
        run("mount", "--make-rslave", "/")
        self._enter_namespace("net")
        self._create_network()

    def take_ports(self, count: int) -> list[int]:
        """Returns unused ports whose traffic is delayed in both directions."""
        return [next(self._ports) for _ in range(count)]

    def mount_disk(self, directory: Path, stack: contextlib.ExitStack) -> None:
        """Mounts a new disk with ext4 on the directory. Closing the stack discards the disk and frees its memory."""
        directory.mkdir(exist_ok=True)
        image = directory.with_suffix(".img")
        image.touch()
        with contextlib.ExitStack() as image_mount:
            with open("/dev/fuse", "r+b", buffering=0) as fuse:
                options = f"fd={fuse.fileno()},rootmode=100000,user_id=0,group_id=0"
                call_libc("mount", b"delaydisk", bytes(image), b"fuse", ctypes.c_ulong(0), options.encode())
                image_mount.callback(run, "umount", "--lazy", "--no-canonicalize", image)
                # The process must outlive the driver to serve the unmount, and must not keep the namespace alive.
                outside = ["nsenter", f"--mount={self._outer_mounts}", "taskset", "-c", host.GENERATOR_CORE[0]]
                command = [*outside, host.BIN / "delaydisk", IOPS, MEGABYTES_PER_S]
                process = self._start(list(map(str, command)), fuse.fileno())
                stack.callback(self.processes.remove, process)
                stack.callback(process.wait, zk.DEADLINE_S)
            run("mkfs.ext4", "-q", "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", image)
            stack.callback(unmount, directory)
            # The kernel releases a loop device that `mount` has set up when the file system is unmounted.
            run("mount", "-t", "ext4", "-o", "loop,noinit_itable", image, directory)
        # Without direct I/O, a loop device performs only one write at a time.
        run("losetup", "--direct-io=on", run("findmnt", "--noheadings", "--output=SOURCE", directory))

    def set_delays(self, round_trip_us: int = ROUND_TRIP_US, write_us: int = WRITE_US) -> None:
        """Starts or changes the delays. A device runs at full speed until the first call, and with a delay of 0."""
        network, *disks = self.processes
        for process, delay_us in (network, round_trip_us // 2), *((disk, write_us) for disk in disks):
            call_libc("sigqueue", process.pid, int(signal.SIGRTMIN), ctypes.c_void_p(delay_us))

    def round_trip_us(self) -> float:
        """Measures the median round trip between servers, which includes the overhead of the device."""
        address = ("127.0.0.1", self.take_ports(1)[0])
        times_s = []
        with (
            socket.create_server(address) as listener,
            socket.create_connection(address) as client,
            listener.accept()[0] as server,
        ):
            for _ in range(PROBE_ROUND_TRIPS):
                began_s = time.monotonic()
                client.sendall(b"x")
                server.sendall(server.recv(1))
                client.recv(1)
                times_s.append(time.monotonic() - began_s)
        return statistics.median(times_s) * 1e6

    def _enter_namespace(self, kind: str) -> str:
        """Returns a path to the namespace that the driver has left."""
        outer = os.open(f"/proc/self/ns/{kind}", os.O_RDONLY)
        self._stack.callback(os.close, outer)
        call_libc("unshare", NAMESPACE_FLAGS[kind])
        self._stack.callback(call_libc, "setns", outer, NAMESPACE_FLAGS[kind])
        return f"/proc/{os.getpid()}/fd/{outer}"

    def _create_network(self) -> None:
        process = self._start(host.on_cores(host.GENERATOR_CORE, host.BIN / "delaynet", INTERFACE))
        self._stack.callback(process.wait)
        self._stack.callback(process.kill)
        for interface in "all", INTERFACE:
            for name, value in {"route_localnet": "1", "accept_local": "1", "rp_filter": "0"}.items():
                Path("/proc/sys/net/ipv4/conf", interface, name).write_text(value)
        ports = f"{DELAYED_PORTS[0]}-{DELAYED_PORTS[-1]}"
        for command in (
            "link set lo up",
            f"link set {INTERFACE} mtu 65535 txqueuelen 10000 up",
            # CUBIC is the default of Linux. A host that uses BBR would pace large values, even on loopback.
            "route replace local 127.0.0.1 dev lo table local congctl cubic",
            f"route add 127.0.0.1 dev {INTERFACE} src 127.0.0.1 table {ROUTING_TABLE} congctl cubic",
            # Outgoing packets match `iif lo`. When the device returns them, they reach the local table.
            f"rule add pref 1 iif lo dport {ports} table {ROUTING_TABLE}",
            f"rule add pref 2 iif lo sport {ports} table {ROUTING_TABLE}",
            "rule add pref 3 table local",
            "rule del pref 0",
        ):
            run("ip", *command.split())

    def _start(self, command: list[str], stdin: int | None = None) -> subprocess.Popen[bytes]:
        # Real-time priority keeps the delays accurate, and a separate session shields the process from Ctrl-C.
        process = subprocess.Popen(
            ["chrt", "--fifo", "1", *command], stdin=stdin, stdout=subprocess.PIPE, start_new_session=True
        )
        if not process.stdout or not process.stdout.readline():
            raise host.BenchError(f"{' '.join(command)} exited with code {process.wait()}")
        self.processes.append(process)
        return process


def check_requirements() -> None:
    for device in "/dev/net/tun", "/dev/fuse", "/dev/loop-control":
        if os.geteuid() != 0 or not os.path.exists(device):
            raise host.BenchError(f"the delayed devices need root and {device}; --suites jobs runs without delays")


def unmount(directory: Path) -> None:
    if directory.is_mount():
        run("umount", "--lazy", directory)


def run(*command: object) -> str:
    return subprocess.check_output(list(map(str, command)), text=True).strip()


def call_libc(function: str, *arguments: object) -> None:
    if ctypes.CDLL(None, use_errno=True)[function](*arguments):
        raise host.BenchError(f"{function}: {os.strerror(ctypes.get_errno())}")
