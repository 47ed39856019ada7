#!/usr/bin/env python3
"""Tests the Debian packages on a disposable host that has cgroup v2 and no network. Needs root and tests/setup.sh.

A Debian release boots in systemd-nspawn and runs debian_checks.py. The host `vm` is Debian 13 with its own kernel
in QEMU, and runs vm_checks.py.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from cgroups import child_cgroups

HERE = Path(__file__).resolve().parent
PEERS = Path(os.environ.get("ZKPEER", "/opt/zkpeer"))
TIMEOUT_S = 1500
PASSED = "platform checks passed"
BOOT_OPTIONS = ["systemd.unit=checks.service", "systemd.show_status=no"]
UNIT = """\
[Unit]
Wants=zk-agent.service
After=zk-agent.service
SuccessAction=poweroff-force
FailureAction=poweroff-force

[Service]
Type=oneshot
WorkingDirectory=/srv/checks
Environment=DISPOSABLE_HOST=1 DEBIAN_FRONTEND=noninteractive
ExecStart=/usr/bin/python3 -u -m unittest --verbose {arguments}
ExecStart=/bin/echo {passed}
StandardOutput=tty
"""


def run(*command: str | Path) -> None:
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def prepare_root(root: Path, suite: str, debs: Path, arguments: str) -> None:
    """Unpacks a root file system, and adds the packages and a unit that runs the checks."""
    for directory in ("srv/checks", "srv/debs"):
        (root / directory).mkdir(parents=True)
    run("tar", "-C", root, "-xf", PEERS / f"root-{suite}/root.tar")
    for script in [*HERE.glob("*.py"), HERE.parents[1] / "lib/zk.py"]:
        shutil.copy(script, root / "srv/checks")
    for package in ("zk-agent", "zkctl"):
        (deb,) = debs.glob(f"{package}_*_amd64.deb")
        shutil.copy(deb, root / "srv/debs")
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n")
    (root / "etc/dpkg/dpkg.cfg.d/no-sync").write_text("force-unsafe-io\n")
    (root / "etc/systemd/system/checks.service").write_text(UNIT.format(arguments=arguments, passed=PASSED))


def boot(*command: str | Path) -> bool:
    """Prints the host's console until it powers off, and returns whether the checks passed."""
    passed = False
    limited = ["timeout", "--kill-after=30", str(TIMEOUT_S), *map(str, command)]
    with subprocess.Popen(limited, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, errors="replace") as host:
        assert host.stdout
        try:
            for line in host.stdout:
                print(line, end="", flush=True)
                passed |= PASSED in line
        finally:
            host.terminate()
    return passed


def boot_container(root: Path) -> bool:
    with child_cgroups(f"zk-platform-{os.getpid()}") as groups:
        enter = "".join(f"echo $$ > '{group}/cgroup.procs' && " for group in groups)
        # The private /run keeps systemd-nspawn from leaving files behind.
        script = enter + 'mount -t tmpfs tmpfs /run && SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 exec "$@"'
        return boot(
            *["unshare", "--mount", "sh", "-c", script, "sh"],
            *["systemd-nspawn", "--quiet", "--boot", f"--directory={root}", f"--machine=zk-{os.getpid()}"],
            *["--private-network", "--register=no", "--keep-unit", "--link-journal=no", "--system-call-filter=bpf"],
            *BOOT_OPTIONS,
        )


def boot_vm(root: Path) -> bool:
    """Boots a hardened host on which the packages are already installed and the data directory is on XFS."""
    for pattern in ("linux-image-[0-9]*.deb", "kmod_*.deb", "libkmod2_*.deb"):
        for deb in (PEERS / "kernel-trixie").glob(pattern):
            run("dpkg-deb", "--extract", deb, root)
    (kernel,) = root.glob("boot/vmlinuz-*")
    run("chroot", root, "depmod", kernel.name.removeprefix("vmlinuz-"))
    run("chroot", root, "sh", "-c", "dpkg --install /srv/debs/*.deb && systemctl enable zk-agent")
    (root / "etc/sysctl.d").mkdir(exist_ok=True)
    (root / "etc/sysctl.d/99-hardening.conf").write_text("user.max_user_namespaces = 0\n")
    # Without udev, systemd would wait forever for a device in /dev, so the mount names a link to it.
    (root / "srv/data-disk").symlink_to("/dev/vda")
    (root / "etc/modules-load.d/disk.conf").write_text("virtio_pci\nvirtio_blk\n")
    mount_options = "x-systemd.requires=systemd-modules-load.service"
    (root / "etc/fstab").write_text(f"/srv/data-disk /var/lib/zk-agent xfs {mount_options} 0 0\n")

    system_disk = root.parent / "system.img"
    data_disk = root.parent / "data.img"
    run("mke2fs", "-q", "-t", "ext4", "-d", root, system_disk, "1500M")
    run("mkfs.xfs", "-q", "-d", f"file,name={data_disk},size=2g")
    # The kernel numbers NVMe disks in random order, so the data disk uses another driver.
    disks = []
    for disk, device in [(system_disk, "nvme"), (data_disk, "virtio-blk-pci")]:
        disks += ["-drive", f"file={disk},format=raw,if=none,id={disk.stem},cache=unsafe"]
        disks += ["-device", f"{device},drive={disk.stem},serial={disk.stem}"]
    options = ["root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet panic=-1 mitigations=off", *BOOT_OPTIONS]
    return boot(
        *["qemu-system-x86_64", "-cpu", "Nehalem", "-m", "2048", "-display", "none", "-nic", "none", "-no-reboot"],
        *["-serial", "stdio", "-kernel", str(kernel), "-append", " ".join(options), *disks],
    )


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("host", choices=["bullseye", "bookworm", "trixie", "vm"])
    parser.add_argument("--debs", type=Path, required=True, help="the directory with the packages")
    parser.add_argument("--previous", type=Path, help="an earlier zk-agent program to exchange connections with")
    parser.add_argument("--only", action="append", default=[], help="run only the checks with this in their name")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    os.umask(0o022)
    selection = "".join(f" -k {name}" for name in options.only)
    with tempfile.TemporaryDirectory(prefix="zk-platform-") as work:
        root = Path(work) / "root"
        if options.host == "vm":
            prepare_root(root, "trixie", options.debs, "vm_checks" + selection)
            return 0 if boot_vm(root) else 1
        prepare_root(root, options.host, options.debs, "debian_checks" + selection)
        shutil.copytree(PEERS / f"needrestart-{options.host}", root / "srv/needrestart")
        if options.previous:
            shutil.copy(options.previous, root / "srv/previous")
        return 0 if boot_container(root) else 1


if __name__ == "__main__":
    sys.exit(main())
