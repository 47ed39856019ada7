"""ClickHouse while its ensemble moves from ZooKeeper to zk-agent, and gains Keeper's features.

Goal: no insert fails or is lost from ZooKeeper onward, and a refreshable view survives failures and restarts.
Method: the members restart one at a time on the same data, with another program or setting. ClickHouse never restarts,
and every workload must make progress after each step.
"""

import os
import re
import socket
import ssl

import clickhouse_checks as checks
from clickhouse_server import REPLICAS, query, start_replicas
from clickhouse_workloads import ContinuousInserts, RefreshingView
from trial import HERE, KEEPER_FEATURES, PAGES, PATIENCE_S, ZKPEER, Trial

ZOOKEEPER = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
JARS = f"{ZKPEER}/zookeeper"
JAVA_OPTIONS = ["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", f"-XX:SharedArchiveFile={JARS}.jsa"]


class MigrationTrial(Trial):
    heading = "ClickHouse"
    has_keeper_features = False
    view: RefreshingView | None = None

    def server_settings(self, at: int) -> list[str]:
        features = [KEEPER_FEATURES] if self.has_keeper_features else []
        return [*self.members(), "admin.enableServer=false", *features]

    def server_command(self) -> list[str]:
        if self.program == ZOOKEEPER:
            return ["java", *JAVA_OPTIONS, "-cp", f"{JARS}/*", ZOOKEEPER]
        return super().server_command()

    def run(self) -> None:
        self.program = ZOOKEEPER
        self.start()
        self.migrate()
        self.has_keeper_features = True
        self.rolling_restart()
        [verification] = re.findall(r"To verify,.*`(SELECT enabled_feature_flags .*?)`", PAGES)
        for replica in REPLICAS:
            assert "MULTI_READ" in query(replica, verification)

        self.view = RefreshingView()
        self.wait_for_progress()
        # The first failure leaves the session of replica 1 intact, and the second ends it.
        member = self.ports.index(int(query(1, "SELECT port FROM system.zookeeper_connection")))
        self.kill_as_leader((member + 1) % 3)
        self.kill_as_leader(member)
        self.rolling_restart()
        self.inserts.finish()
        print(f"applications: ok: {self.name}: all {self.inserts.rows} rows after a migration, and the view refreshes")

    def start(self) -> None:
        for at in range(3):
            self.start_server(at)
        self.leader()
        start_replicas(self.stack, self.add_application(), self.home)
        self.inserts = ContinuousInserts(self.stack)
        self.wait_for_progress()

    def add_application(self) -> str:
        """Creates ClickHouse's root znode, and returns ClickHouse's settings."""
        self.run_commands()
        return self.blocks("xml")

    def migrate(self) -> None:
        self.program = os.environ["ZK_AGENT_BIN"]
        self.rolling_restart()

    def rolling_restart(self) -> None:
        leader = self.leader()
        for at in (*({0, 1, 2} - {leader}), leader):
            self.servers[at].terminate()
            self.servers[at].wait(PATIENCE_S)
            self.start_server(at)
            self.leader()
            self.wait_for_progress()

    def kill_as_leader(self, at: int) -> None:
        self.move_leader(at)
        self.servers[at].kill()
        self.servers[at].wait()
        self.wait_for_progress()
        self.start_server(at)

    def wait_for_progress(self) -> None:
        self.inserts.wait_for_progress()
        if self.view:
            self.view.wait_for_progress()


class SecuredMigrationTrial(MigrationTrial):
    """The members accept only clients with certificates, and ClickHouse may write only below its own root."""

    heading = "ClickHouse with TLS and authentication"

    def members(self) -> list[str]:
        return [member.split(";")[0] for member in super().members()]

    def server_settings(self, at: int) -> list[str]:
        return [
            *super().server_settings(at),
            *self.tls_settings(at),
            "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
            "X509AuthenticationProvider.superUser=CN=admin",
        ]

    def status(self, at: int) -> str:
        try:
            with (
                socket.create_connection(("127.0.0.1", self.ports[at]), 5) as connection,
                self.tls.wrap_socket(connection, server_hostname="127.0.0.1") as secured,
                secured.makefile() as reply,
            ):
                secured.sendall(b"srvr")
                return reply.read()
        except OSError:
            return ""

    def run(self) -> None:
        self.shell(f"""
            zkctl tls init 127.0.0.1
            zkctl tls client admin
            zkctl tls client clickhouse
            zkctl context set local --servers 127.0.0.1:{self.ports[0]} --ca zk-tls/ca.pem --cert zk-tls/admin.pem
            zkctl context use local""")
        self.tls = ssl.create_default_context(cafile=self.home / "zk-tls/ca.pem")
        self.tls.load_cert_chain(self.home / "zk-tls/admin.pem")
        super().run()

        [verification] = re.findall(r"To verify,.*`(zkctl .*?)`", self.section())
        for command in verification, "zkctl acl get /clickhouse/live":
            acl = self.shell(command)
            assert "CN=clickhouse" in acl and "world" not in acl, acl
        exit_code = self.shell("zkctl --cert zk-tls/client.pem set /clickhouse/tables/stream x || echo $?")
        assert exit_code.strip() == "6", "another client must be denied access to a table"

    def add_application(self) -> str:
        self.shell("zkctl create /clickhouse --acl x509:CN=clickhouse:cdrwa; zkctl acl set / world:anyone:r")
        return (HERE / "clickhouse-tls.xml").read_text().format(ports=self.ports, tls=self.home / "zk-tls")

    def migrate(self) -> None:
        super().migrate()
        # A secured ensemble must also work without Keeper's features.
        checks.replicated_database()
        checks.keeper_map()
        checks.users_and_functions()
