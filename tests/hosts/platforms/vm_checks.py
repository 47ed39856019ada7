"""Checks what needs a separate kernel: the memory controller of cgroup v2, XFS, and no user namespaces. See run.py."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import zk
from guest import HostTest, is_connected, shell, unit_property, wait_until_serving

VALUE = bytes(500_000)
SYSTEM_ERROR = -1
LIMIT_MIB = 128


def setUpModule() -> None:
    assert shell("cat /proc/sys/user/max_user_namespaces") == "0"
    assert shell("stat --file-system --format=%T /sys/fs/cgroup /var/lib/zk-agent").split() == ["cgroup2fs", "xfs"]
    # The service must have started at boot, without a daemon-reload after the sysctl took effect.
    wait_until_serving()
    print(shell("uname --kernel-name --kernel-release"))


class HardenedHost(HostTest):
    def test_all_services_run_without_user_namespaces(self) -> None:
        self.assertEqual(self.connect().call(*zk.create("/saved"))[0], 0)
        Path("/etc/zk-agent/other.cfg").write_text("dataDir=/var/lib/zk-agent/other\nclientPort=2182\n")
        for unit in ("zk-agent-quorum", "zk-agent-backup", "zk-agent-verify", "zk-agent@other"):
            shell(f"systemctl start {unit}")
        wait_until_serving(2182)

    def test_data_on_xfs_survives_a_restart_and_a_crash(self) -> None:
        with self.unnoticed_restart():
            shell("systemctl restart zk-agent")
        self.assertEqual(self.connect().call(*zk.create("/durable", VALUE))[0], 0)
        shell(f"kill -KILL {unit_property('MainPID')}")
        wait_until_serving()
        self.assertEqual(zk.read_data(self.connect(), "/durable"), VALUE)


class MemoryLimit(HostTest):
    extra_settings = "ioThreads=1\n"
    drop_in = f"MemoryMax={LIMIT_MIB}M\nRestart=no"

    def setUp(self) -> None:
        super().setUp()
        self.assertEqual(self.connect().call(*zk.create("/large", VALUE))[0], 0)

    def test_slow_readers_do_not_get_the_server_killed(self) -> None:
        """Has clients request 600 MB without reading it, while another client fills the tree."""
        writer = self.connect()
        statistics = Path(f"/sys/fs/cgroup{unit_property('ControlGroup')}/memory.stat")
        readers = [self.connect() for _ in range(200)]
        for reader in readers:
            reader.send(*[zk.read(zk.GET_DATA, "/large")] * 6)
        socket_mib = 0
        for count in range(200):
            code = writer.call(*zk.create(f"/n{count}", VALUE))[0]
            counters = dict(line.split() for line in statistics.read_text().splitlines())
            socket_mib = max(socket_mib, int(counters["sock"]) >> 20)
            if code != 0:
                break
        print(f"{count // 2} MB of znodes, {int(counters['anon']) >> 20} MiB of heap, {socket_mib} MiB in sockets")
        self.assertEqual(code, SYSTEM_ERROR, "the tree must reach its budget")
        self.assertLess(socket_mib, LIMIT_MIB // 4)
        self.assertTrue(is_connected(writer))

    def test_a_burst_of_large_writes_is_served(self) -> None:
        def write(client: zk.Client) -> list[int]:
            client.send(*[zk.set_data("/large", VALUE)] * 8)
            return [client.answer()[0] for _ in range(8)]

        clients = [self.connect() for _ in range(30)]
        with ThreadPoolExecutor(len(clients)) as pool:
            self.assertEqual(list(pool.map(write, clients)), [[0] * 8] * len(clients))


class MemoryLimitWithNetworkThreads(MemoryLimit):
    extra_settings = "ioThreads=2\n"
