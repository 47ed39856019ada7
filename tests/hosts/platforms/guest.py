"""Utilities for the checks that run inside a disposable host. They must work with Debian 11's Python 3.9."""

import contextlib
import os
import socket
import subprocess
import unittest
from collections.abc import Iterator
from pathlib import Path

import zk

if os.environ.get("DISPOSABLE_HOST") != "1":
    raise SystemExit("these checks reconfigure the host that they run on; start them with run.py")

PORT = 2181
CONFIG = Path("/etc/zk-agent/zoo.cfg")
SESSION_MS = 600_000
# The long timeouts keep sessions and held connections alive on a busy or emulated machine.
SETTINGS = f"maxSessionTimeout={SESSION_MS}\nagent.holdMs=60000\nmaxClientCnxns=0\n4lw.commands.whitelist=*\n"


def shell(command: str) -> str:
    """Returns the output of a command that must succeed."""
    result = subprocess.run(command, shell=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert result.returncode == 0, f"{command}: exit code {result.returncode}\n{result.stdout}\n{journal()}"
    return result.stdout.strip()


def journal() -> str:
    return subprocess.getoutput("journalctl --lines=25 --output=cat")


def unit_property(name: str, unit: str = "zk-agent") -> str:
    return shell(f"systemctl show --value --property={name} {unit}")


def wait_until_serving(port: int = PORT) -> None:
    zk.wait(f"a server on port {port}", lambda: zk.mode(port), journal)


def can_connect(source: str, port: int = PORT) -> bool:
    """Returns whether the kernel accepts a connection from this loopback address."""
    try:
        socket.create_connection(("127.0.0.1", port), 2, (source, 0)).close()
    except OSError:
        return False
    return True


def is_connected(client: zk.Client) -> bool:
    try:
        return client.call(*zk.read(zk.EXISTS, "/"))[0] == 0
    except ConnectionError:
        return False


def set_drop_in(lines: str, unit: str = "zk-agent.service") -> None:
    directory = Path(f"/run/systemd/system/{unit}.d")
    directory.mkdir(exist_ok=True)
    section = unit.rpartition(".")[2].capitalize()
    (directory / "check.conf").write_text(f"[{section}]\n{lines}\n")
    shell("systemctl daemon-reload")


class HostTest(unittest.TestCase):
    """Starts each check with an empty standalone server under the packaged unit."""

    extra_settings = ""
    drop_in = ""

    def setUp(self) -> None:
        shell("systemctl stop zk-agent 'zk-agent@*'")
        shell("rm -rf /run/systemd/system/*.d/check.conf /var/lib/zk-agent/*")
        CONFIG.write_text(Path("/usr/share/zk-agent/zoo.cfg").read_text() + SETTINGS + self.extra_settings)
        set_drop_in(self.drop_in)
        shell("systemctl start zk-agent")

    def connect(self) -> zk.Client:
        client = zk.Client(PORT, seconds=SESSION_MS / 2000, session_ms=SESSION_MS)
        self.addCleanup(client.close)
        return client

    @contextlib.contextmanager
    def unnoticed_restart(self) -> Iterator[None]:
        """Asserts that the block restarts the server, and that clients keep their connections and ephemeral znodes."""
        clients = [self.connect() for _ in range(5)]
        for client in clients:
            self.assertEqual(client.call(*zk.create(f"/{client.id}", "kept", flags=1))[0], 0)
        previous_pid = unit_property("MainPID")
        yield
        self.assertNotEqual(unit_property("MainPID"), previous_pid, journal())
        self.assertTrue(all(map(is_connected, clients)), journal())
        for client in clients:
            self.assertEqual(zk.read_data(client, f"/{client.id}"), b"kept")
