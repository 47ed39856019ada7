"""Checks installation, restarts and upgrades under the systemd of a Debian release. See run.py."""

import os
import unittest
from pathlib import Path

import zk
from guest import (
    CONFIG,
    PORT,
    HostTest,
    can_connect,
    is_connected,
    journal,
    set_drop_in,
    shell,
    unit_property,
    wait_until_serving,
)

# A reinstallation replaces the programs and runs the same maintainer scripts as an upgrade.
UPGRADE = "dpkg --install /srv/debs/*.deb"
RESTART = "systemctl restart zk-agent"
OUTSIDER = "127.0.0.2"
ALLOW_LIST = "IPAddressDeny=any\nIPAddressAllow=127.0.0.1 127.0.0.7 127.0.0.9 ::1"
# Imitates how RHEL 8 prints an environment in which one variable contains a space.
SYSTEMCTL_239 = """#!/bin/sh
case "$*" in
    *'--property=Environment '*) echo 'ZKCTL_ADMIN=/run/zk-agent/admin.sock [unprintable]' ;;
    *) exec /bin/systemctl "$@" ;;
esac
"""


def setUpModule() -> None:
    shell("systemctl start dbus")
    shell("apt-get install --yes /srv/debs/*.deb && systemctl enable --now zk-agent")
    wait_until_serving()
    shell("zkctl health")
    print(shell("systemctl --version").splitlines()[0])


def start_two_of_three() -> None:
    """Starts an ensemble in which no member is safe to stop. Member N has the ports 218N, 288N and 388N."""
    shell("systemctl stop zk-agent")
    servers = "".join(f"server.{n}=127.0.0.1:288{n}:388{n};127.0.0.1:218{n}\n" for n in (1, 2, 3))
    for member in (1, 2, 3):
        data = f"/var/lib/zk-agent/{member}"
        Path(f"/etc/zk-agent/{member}.cfg").write_text(f"dataDir={data}\ninitLimit=10\nsyncLimit=5\n{servers}")
        shell(f"install -d -o zk-agent -g zk-agent {data} && echo {member} > {data}/myid")
        shell(f"systemctl start zk-agent@{member}")
    for port in (2181, 2182, 2183):
        wait_until_serving(port)
    shell("systemctl stop zk-agent@3")
    for port in (2181, 2182):
        wait_until_serving(port)


class Service(HostTest):
    def test_restart_keeps_clients(self) -> None:
        with self.unnoticed_restart():
            shell(RESTART)

    def test_envi_describes_the_host_from_inside_the_sandbox(self) -> None:
        self.assertEqual(unit_property("PrivateUsers"), "yes")
        values = dict(line.split("=", 1) for line in zk.ask(PORT, "envi").splitlines()[1:])
        self.assertEqual(values["os.version"], os.uname().release)
        self.assertEqual(values["host.name"], os.uname().nodename)
        self.assertEqual(values["user.name"], "zk-agent")
        total_mib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 20
        self.assertEqual(values["os.memory.total"], f"{total_mib}MB")
        self.assertNotEqual(values["os.memory.free"], "0MB")


class NetworkRestrictions(HostTest):
    def test_a_restart_applies_each_change_and_otherwise_keeps_clients(self) -> None:
        shell(RESTART)
        wider_list = f"{ALLOW_LIST} {OUTSIDER}"
        for rules, is_allowed in [(ALLOW_LIST, False), (wider_list, True), (ALLOW_LIST, False), ("", True)]:
            client = self.connect()
            set_drop_in(rules)
            shell(RESTART)
            self.assertEqual(can_connect(OUTSIDER), is_allowed, rules)
            self.assertFalse(is_connected(client), "its socket has the old rules")
            with self.unnoticed_restart():
                set_drop_in(f"{rules}\nTasksMax=300")
                shell(RESTART)
            self.assertEqual(can_connect(OUTSIDER), is_allowed, rules)

    def test_an_automatic_restart_applies_a_change(self) -> None:
        shell(RESTART)
        set_drop_in(ALLOW_LIST)
        shell(f"kill -KILL {unit_property('MainPID')}")
        wait_until_serving()
        self.assertFalse(can_connect(OUTSIDER), journal())

    def test_a_private_network_closes_the_port(self) -> None:
        set_drop_in("PrivateNetwork=yes")
        shell(RESTART)
        self.assertFalse(can_connect("127.0.0.1"))

    def test_the_rules_of_a_slice_reach_the_peer_ports_of_an_instance(self) -> None:
        start_two_of_three()
        shell("systemctl start zk-agent@3 && systemctl restart zk-agent@1")
        ports = [2181, 2881, 3881]
        self.assertEqual([port for port in ports if can_connect(OUTSIDER, port)], ports)
        set_drop_in(ALLOW_LIST, "system-zk.slice")
        shell("systemctl restart zk-agent@1")
        wait_until_serving()
        self.assertEqual([port for port in ports if can_connect(OUTSIDER, port)], [])


class Upgrade(HostTest):
    def test_upgrade_keeps_clients(self) -> None:
        with self.unnoticed_restart():
            shell(UPGRADE)

    @unittest.skipUnless(Path("/srv/previous").exists(), "needs --previous")
    def test_clients_are_handed_to_and_from_the_previous_release(self) -> None:
        with self.unnoticed_restart():
            shell(f"install /srv/previous /usr/bin/zk-agent && {RESTART}")
        with self.unnoticed_restart():
            shell(UPGRADE)

    def test_upgrade_without_dbus(self) -> None:
        self.addCleanup(shell, "systemctl unmask --runtime dbus.socket dbus && systemctl start dbus")
        shell("systemctl mask --runtime --now dbus.socket dbus && rm -f /run/dbus/system_bus_socket")
        with self.unnoticed_restart():
            shell(UPGRADE)

        pid = unit_property("MainPID")
        CONFIG.write_text(CONFIG.read_text() + "tickTime=soon\n")
        self.assertRegex(shell(UPGRADE), "configuration check failed: .*tickTime")
        self.assertEqual(unit_property("MainPID"), pid)
        self.assertEqual(Path("/run/zk-agent-restart-required").read_text(), "zk-agent.service\n")
        self.assertEqual(shell("systemctl list-units --all --no-legend 'zk-agent-check-*'"), "")

    def test_the_configuration_check_follows_drop_ins(self) -> None:
        self.addCleanup(set_drop_in, "")
        start = "ExecStart=\nExecStart=/usr/bin/zk-agent --config"
        for lines in (
            r'Environment=A=pa$word "B=a`b \\$c"',
            "WorkingDirectory=-/missing",
            f"BindReadOnlyPaths=-/missing /etc/zk-agent:/mnt\n{start} /mnt/zoo.cfg",
            start + " ${CONFIGURATION_DIRECTORY}/zoo.cfg",
        ):
            with self.subTest(lines):
                set_drop_in(lines)
                shell("/usr/lib/zk-agent/check-unit-config zk-agent.service")

        set_drop_in("WorkingDirectory=/missing")
        self.assertIn("status 200", shell("! /usr/lib/zk-agent/check-unit-config zk-agent.service"))

    def test_the_configuration_check_reads_variables_that_systemctl_hides(self) -> None:
        self.addCleanup(set_drop_in, "")
        systemctl = Path("/srv/systemd-239/systemctl")
        systemctl.parent.mkdir(exist_ok=True)
        systemctl.write_text(SYSTEMCTL_239)
        systemctl.chmod(0o755)
        check = f"PATH={systemctl.parent}:$PATH /usr/lib/zk-agent/check-unit-config zk-agent.service"

        set_drop_in(r'Environment="JVMFLAGS=-Xmx1g -DmaxCnxns=100" "B=a\"b \\$c"')
        shell(check)
        set_drop_in('Environment="JVMFLAGS=-Xmx1g -DmaxCnxns=many"')
        self.assertIn("maxCnxns", shell(f"{check}; test $? = 78"))
        self.assertIn("EnvironmentFile=", shell(f"DBUS_SYSTEM_BUS_ADDRESS=unix:path=/missing {check}; test $? = 1"))

    def test_checks_pass_no_pipes_through_dbus(self) -> None:
        """With SELinux, D-Bus would reject them and every upgrade would leave the old server running."""
        streams = shell("true | /usr/lib/zk-agent/run-in-unit /bin/readlink /dev/fd/0 /dev/fd/1 /dev/fd/2")
        self.assertEqual(len(streams.splitlines()), 3, streams)
        self.assertNotIn("pipe:", streams)

    def test_needrestart_does_not_break_the_quorum(self) -> None:
        shell("dpkg --install /srv/needrestart/*.deb")
        start_two_of_three()
        members = "zk-agent@1 zk-agent@2"
        pids = unit_property("MainPID", members)
        self.assertIn("not safe to stop", shell(UPGRADE))
        self.assertIn("zk-agent@1.service", shell("needrestart -l -r a"), "it must notice the replaced program")
        self.assertEqual(unit_property("MainPID", members), pids)
