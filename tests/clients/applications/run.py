#!/usr/bin/env python3
"""run.py [TRIAL..] - the applications of docs/guides/connect-*.md, as shown.

Goal: each does its main job on our ensemble, also while the leader is killed, and loses neither data nor its session.
Its connections to the other servers stay open. TRIALS also lists trials with other goals, which their classes state.
Method: the page's blocks are the settings of the three servers and of the application, with zk1:2181 and the others
replaced by ports on loopback. The application works in rounds; each creates something, writes to it and reads it.
  ZK_AGENT_BIN, ZKCTL_BIN  our programs          ZKPEER  the folder that tests/setup.sh fills
Needs root, because everything runs in a network namespace that has only loopback.
"""

import http.client
import os
import re
import subprocess
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import zk  # noqa: E402
from clickhouse_existing import ExistingClickHouseTrial  # noqa: E402
from clickhouse_features import KeeperFeaturesTrial, WideXidTrial  # noqa: E402
from clickhouse_migration import MigrationTrial, SecuredMigrationTrial  # noqa: E402
from namespace import isolate_network  # noqa: E402
from trial import EARLIER_SERVERS, HERE, PATIENCE_S, ZKPEER, Trial  # noqa: E402

# The values that ClickHouse's documentation suggests for ZooKeeper, with forceSync=no added.
TUNED_SETTINGS = """
    initLimit=300 syncLimit=10 maxClientCnxns=2000 maxSessionTimeout=60000000 autopurge.snapRetainCount=10
    autopurge.purgeInterval=1 preAllocSize=131072 snapCount=3000000 leaderServes=yes standaloneEnabled=false
    forceSync=no jute.maxbuffer=8388608
"""


class SecuredTrial(Trial):
    """An ensemble that accepts only TLS and has a protected root, with the Java client on it."""

    heading = "Java client"

    def server_settings(self, at: int) -> list[str]:
        return [
            *(member.split(";")[0] for member in self.members()),
            *self.tls_settings(at),
            f"sasl.users={self.home}/users",
            "superUser=admin",
        ]

    def run(self) -> None:
        self.shell(f"""
            umask 077
            echo PASSWORD > password
            printf '%s:PASSWORD\\n' admin alice > users
            zkctl tls init 127.0.0.1
            zkctl context set local --servers 127.0.0.1:{self.ports[0]} --ca zk-tls/ca.pem --cert zk-tls/client.pem \
                --user admin --password-file password
            zkctl context use local""")
        for at in range(3):
            self.start_server(at)
        protect_root = "zkctl acl set / world:anyone:r,sasl:admin:cdrwa"
        zk.wait("a quorum", lambda: self.shell(protect_root) == "", ignore=(subprocess.CalledProcessError,))
        self.check_java_client()

    def check_java_client(self) -> None:
        self.run_commands()
        for name, language in ("jaas.conf", "text"), ("zk.options", "properties"), ("WhoAmI.java", "java"):
            (self.home / name).write_text(self.blocks(language))
        [verification] = re.findall(r"To verify,.*`(java .*?)`", self.section())
        identities = self.shell(f"CLASSPATH='{ZKPEER}/zookeeper/*' {verification}").splitlines()
        assert {"x509 CN=alice", "sasl alice"} <= set(identities), identities
        print(f"applications: ok: {self.name} with TLS and a login")


class TunedUpgradeTrial(Trial):
    """ClickHouse inserts rows while a tuned ensemble is upgraded from the latest release and then fully restarted."""

    heading = "ClickHouse"
    rows = 0

    def server_settings(self, at: int) -> list[str]:
        return [*self.members(), *TUNED_SETTINGS.split(), f"dataLogDir={self.home}/log{at}"]

    def query(self, replica: int, sql: str) -> str:
        with closing(http.client.HTTPConnection(f"127.0.0.1:812{replica}", timeout=PATIENCE_S)) as server:
            server.request("POST", "/?wait_end_of_query=1", sql)
            return server.getresponse().read().decode().strip()

    def expect(self, replica: int, sql: str, result: str) -> None:
        zk.wait(sql, lambda: self.query(replica, sql) == result, state=lambda: self.query(replica, sql))

    def insert_until(self, is_done: threading.Event) -> None:
        """Repeats a failed insert, as an application would. ClickHouse stores a repeated block only once."""
        while not is_done.wait(0.1):
            self.expect(1 + self.rows % 2, f"INSERT INTO db.events VALUES ({100 + self.rows})", "")
            self.rows += 1

    def wait_for_rows(self) -> None:
        self.leader()
        wanted = self.rows + 10
        zk.wait("more rows", lambda: self.rows >= wanted, seconds=PATIENCE_S)

    def restart(self, *servers: int) -> None:
        for at in servers:
            self.servers[at].terminate()
            assert self.servers[at].wait(PATIENCE_S) == 0
        for at in servers:
            self.shell(f"{self.program} verify --strict --config zk{at}.cfg")
            self.start_server(at)
        self.wait_for_rows()

    def run(self) -> None:
        release = (HERE.parents[1] / "releases.txt").read_text().strip()
        self.program = f"{EARLIER_SERVERS}/{release}"
        for at in range(3):
            self.start_server(at)
        self.leader()
        self.start_application("--serve")
        zk.wait("ClickHouse", lambda: self.said("ready for clients"), seconds=PATIENCE_S)
        # These rows are znodes, and fill several log segments.
        for first in range(100, 20_100, 2_000):
            self.expect(1, f"INSERT INTO map SELECT number, 2 FROM numbers({first}, 2000)", "")

        is_done = threading.Event()
        with ThreadPoolExecutor() as pool:
            inserts = pool.submit(self.insert_until, is_done)
            try:
                self.wait_for_rows()
                self.program = os.environ["ZK_AGENT_BIN"]
                for at in range(3):
                    self.restart(at)
                self.restart(0, 1, 2)
            finally:
                is_done.set()
                inserts.result()
        for replica in 1, 2:
            self.expect(replica, "SELECT count() FROM db.events WHERE key >= 100", str(self.rows))
            self.expect(replica, "SELECT count() FROM map", "20100")
        assert not list(self.home.glob("*/zk-agent/damaged-*")), "a server had to repair itself"
        print(f"applications: ok: ClickHouse has all {self.rows} rows after an upgrade from {release} and a restart")


DEFAULT_TRIALS: dict[str, type[Trial]] = {
    "ClickHouse": Trial,
    "Solr": Trial,
    "HBase": Trial,
    "Kafka": Trial,
    "secured": SecuredTrial,
    "keeper-features": KeeperFeaturesTrial,
    "wide-xids": WideXidTrial,
    "migration": MigrationTrial,
    "secured-migration": SecuredMigrationTrial,
    "existing-clickhouse": ExistingClickHouseTrial,
}
# The remaining trial needs the server of the previous release.
TRIALS = {**DEFAULT_TRIALS, "tuned": TunedUpgradeTrial}


def main() -> None:
    isolate_network()
    for name in sys.argv[1:] or DEFAULT_TRIALS:
        with tempfile.TemporaryDirectory() as home, ExitStack() as stack:
            try:
                TRIALS[name](name, Path(home), stack).run()
            except Exception:
                for log in sorted(Path(home).glob("*.log"), reverse=True):
                    print(f"---- {log.name}", *log.read_text(errors="replace").splitlines()[-60:], sep="\n")
                raise


main()
