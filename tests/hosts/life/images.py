"""Prepares the root filesystem that all hosts of one Debian release share."""

import fcntl
import os
import shutil
import subprocess
from pathlib import Path

PEERS = Path(os.environ.get("ZKPEER", "/opt/zkpeer"))
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", Path(__file__).resolve().parents[3] / "target"))

# The hosts share their SSH keys, so that no host spends time on generating them.
CUSTOMIZE = r"""
apt-get -qq -o APT::Sandbox::User=root -o Acquire::Languages=none -o Acquire::Retries=5 update
DEBIAN_FRONTEND=noninteractive apt-get -qq -o APT::Sandbox::User=root -o Acquire::Retries=5 \
    --no-install-recommends install openssh-server openssh-client
apt-get clean
rm -r /var/lib/apt/lists/* /usr/sbin/policy-rc.d
mkdir -p -m 700 ~root/.ssh
ssh-keygen -q -N '' -t ed25519 -f ~root/.ssh/id_ed25519
cp ~root/.ssh/id_ed25519.pub ~root/.ssh/authorized_keys
echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" > ~root/.ssh/known_hosts
echo 'KexAlgorithms curve25519-sha256' > /etc/ssh/ssh_config.d/cheap.conf
: > /etc/resolv.conf
: > /etc/machine-id
"""


def prepare(suite: str) -> Path:
    """Returns the directory with the root from tests/setup.sh and an SSH server. Later runs reuse it."""
    archive = PEERS / f"root-{suite}/root.tar"
    if not archive.exists():
        raise SystemExit(f"{archive} is missing; run tests/setup.sh")
    image = TARGET.resolve() / f"hosts/life/{suite}-{archive.stat().st_mtime:.0f}"
    image.parent.mkdir(parents=True, exist_ok=True)
    with image.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not image.exists():
            _build(archive, image.with_suffix(".partial")).rename(image)
    return image


def _build(archive: Path, root: Path) -> Path:
    shutil.rmtree(root, ignore_errors=True)
    root.mkdir()
    subprocess.run(["tar", "-C", root, "-xf", archive], check=True)
    for name in ("hosts", "resolv.conf"):
        shutil.copy(Path("/etc", name), root / "etc")
    (root / "etc/dpkg/dpkg.cfg.d/no-sync").write_text("force-unsafe-io\n")
    policy = root / "usr/sbin/policy-rc.d"
    policy.write_text("#!/bin/sh\nexit 101\n")
    policy.chmod(0o755)
    result = subprocess.run(["chroot", root, "sh", "-ec", CUSTOMIZE], capture_output=True, text=True)
    if result.returncode:
        raise SystemExit(f"cannot prepare {root}:\n{result.stdout[-2000:]}{result.stderr[-2000:]}")
    return root
