"""ClickHouse's features with `agent.keeperFeatures`.

Goal: every feature works and uses Keeper's operations. No query causes an election or ends a session.
Method: ClickHouse connects through a proxy that counts opcodes and measures frames. Its server is the leader, whose
pauses would cause an election, and becomes a follower only for the leader kill.
"""

import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import clickhouse_checks as checks
import opcode_proxy as opcodes
import zk
from clickhouse_server import REPLICAS, expect, query, start_replicas
from opcode_proxy import MULTI_READ, OpcodeProxy, Operation
from trial import HERE, KEEPER_FEATURES, PAGES, PATIENCE_S, ZKPEER, Trial

# The limits for other clients, which the large scans must exceed.
ORDINARY_REQUEST_BYTES_MAX = 1 << 20
ORDINARY_REPLY_BYTES_MAX = 32 << 20
TRANSACTIONS_ROOT = "/clickhouse/clickhouse/txn"


def sessions() -> list[str]:
    return [query(replica, "SELECT client_id FROM system.zookeeper_connection") for replica in REPLICAS]


class KeeperFeaturesTrial(Trial):
    heading = "ClickHouse"
    # Additional elements of ClickHouse's `zookeeper` section, and the protocol version that they select.
    options = ""
    protocol_version = 0

    def server_settings(self, at: int) -> list[str]:
        return [*self.members(), KEEPER_FEATURES]

    def run(self) -> None:
        for at in range(3):
            self.start_server(at)
        self.move_leader(0)
        self.run_commands()
        self.proxy = OpcodeProxy(self.ports[0])
        self.settings = re.sub(r"<port>\d+", f"<port>{self.proxy.port}", self.blocks("xml"))
        self.settings = self.settings.replace("</zookeeper>", f"{self.options}</zookeeper>")
        epoch = self.epoch()

        self.check(
            self.transactions,
            (opcodes.LIST_WITH_STAT_AND_DATA,),
            (MULTI_READ, opcodes.LIST_WITH_STAT_AND_DATA),
            (MULTI_READ, opcodes.GET_CHILDREN2),
            (zk.MULTI, opcodes.CHECK_STAT),
        )
        start_replicas(self.stack, self.settings, self.home)
        original_sessions = sessions()
        self.check(
            checks.replicated_inserts,
            (opcodes.FILTERED_LIST,),
            (MULTI_READ, opcodes.FILTERED_LIST),
            (zk.MULTI, opcodes.CHECK_NOT_EXISTS),
            (zk.MULTI, opcodes.CREATE_IF_NOT_EXISTS),
        )
        self.check(checks.replicated_database)
        self.check(checks.refreshable_view, (MULTI_READ,), (zk.MULTI, opcodes.CREATE_IF_NOT_EXISTS))
        self.check(checks.keeper_map, (MULTI_READ, zk.EXISTS), (MULTI_READ, zk.GET_DATA))
        self.check(checks.s3_queue, (zk.MULTI, opcodes.CHECK_NOT_EXISTS))
        self.check(checks.users_and_functions)
        self.check(checks.backup)
        self.check(self.large_scans, (MULTI_READ, zk.GET_DATA))
        assert self.epoch() == epoch, "a query has caused an election"
        self.check(self.leader_killed)
        assert sessions() == original_sessions, "a session has ended"
        assert self.proxy.protocol_versions == {self.protocol_version}, self.proxy.protocol_versions

    def check(self, feature: Callable[[], None], *operations: Operation) -> None:
        """Checks a feature, which must send each of the operations."""
        self.proxy.take_counts()
        feature()
        counts = self.proxy.take_counts()
        assert all(counts[operation] for operation in operations), f"expected {operations}, but got {counts}"
        sent = (f"[{' in '.join(map(str, reversed(operation)))}: {counts[operation]}]" for operation in operations)
        print(f"applications: ok: ClickHouse with Keeper features: {feature.__name__}", *sent, flush=True)

    def epoch(self) -> int:
        [zxid] = re.findall(r"Zxid: (\w+)", self.status(self.leader()))
        return int(zxid, 16) >> 32

    def transactions(self) -> None:
        python = f"{ZKPEER}/clickhouse-engine-venv/bin/python"
        job = self.spawn("job", python, str(HERE / "clickhouse_transactions.py"), self.settings)
        zk.wait("commits", lambda: job.poll() is not None or self.said("are committed"), seconds=PATIENCE_S)
        assert job.poll() is None, "a transaction has failed"

        def children(name: str) -> list[str]:
            return self.shell(f"zkctl -s 127.0.0.1:{self.ports[0]} ls {TRANSACTIONS_ROOT}/{name}").split()

        # Only the cleanup sends CHECK_STAT. The engine does not advance its tail pointer, so do that here.
        entries = children("log")
        [pointer] = (name for name in children("replicas") if name.endswith("_tail_ptr"))
        self.shell(f"zkctl -s 127.0.0.1:{self.ports[0]} set {TRANSACTIONS_ROOT}/replicas/{pointer} {max(entries)}")
        zk.wait("the log's cleanup", lambda: len(children("log")) < len(entries), state=lambda: self.proxy.counts)
        job.communicate(timeout=PATIENCE_S)
        assert job.returncode == 0, "a transaction has failed after the cleanup"

    def large_scans(self) -> None:
        """With one thread, ClickHouse reads each of these tables in a single multiRead."""
        for table, rows, value_bytes in ("table_with_many_rows", 20_000, 1), ("table_with_large_rows", 400, 90_000):
            query(1, f"CREATE TABLE {table} (key UInt64, value String) ENGINE = KeeperMap('/{table}') PRIMARY KEY key")
            batch = rows // 40
            for first in range(0, rows, batch):
                query(
                    1, f"INSERT INTO {table} SELECT number, repeat('x', {value_bytes}) FROM numbers({first}, {batch})"
                )
            totals = query(1, f"SELECT count(), sum(length(value)) FROM {table} SETTINGS max_threads = 1")
            assert totals == f"{rows},{rows * value_bytes}", totals
        assert self.proxy.multi_read_bytes_max > ORDINARY_REQUEST_BYTES_MAX, self.proxy.multi_read_bytes_max
        assert self.proxy.reply_bytes_max > ORDINARY_REPLY_BYTES_MAX, self.proxy.reply_bytes_max

    def leader_killed(self) -> None:
        """No insert may fail, even without ClickHouse's retries."""
        checks.create_table("busy")
        self.move_leader(2)
        leader = self.servers[2]

        def insert(key: int) -> None:
            if key == 20:
                leader.kill()
            query(REPLICAS[key % 2], f"INSERT INTO busy SETTINGS insert_keeper_max_retries = 0 VALUES ({key})")

        with ThreadPoolExecutor(4) as pool:
            list(pool.map(insert, range(100)))
        for replica in REPLICAS:
            expect(replica, "SELECT count(), sum(key) FROM busy", "100,4950")


class WideXidTrial(KeeperFeaturesTrial):
    """The same checks with the manual's option for 64-bit xids."""

    [options] = re.findall(r"`(<use_xid_64>.*?)`", PAGES)
    protocol_version = opcodes.WIDE_XID_VERSION
