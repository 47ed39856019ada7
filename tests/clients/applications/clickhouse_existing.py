"""A ClickHouse that already has tables and a CA of its own moves to TLS, as the manual describes.

Goal: ClickHouse keeps its tables, its counters and its CA, and refuses a certificate for another host. Its existing
znodes become private.
"""

import shutil
import subprocess
from xml.etree import ElementTree

import zk
from clickhouse_server import QueryError, expect, query, start_replica
from trial import HERE, Trial


class ExistingClickHouseTrial(Trial):
    heading = "Move an existing ClickHouse to TLS"
    clickhouse: subprocess.Popen[bytes] | None = None

    def server_settings(self, at: int) -> list[str]:
        # The client ports accept both protocols. The first member's admin port plays the company's HTTPS server.
        settings = [*self.members(), "client.portUnification=true", *self.tls_settings(at)[1:]]
        if at == 0:
            settings += [f"admin.serverPort={self.ports[9]}", "admin.forceHttps=true"]
            settings.append(f"ssl.quorum.keyStore.location={self.home}/company/127.0.0.1.pem")
        return settings

    def restart_clickhouse(self, settings: str) -> None:
        if self.clickhouse:
            self.clickhouse.kill()
            self.clickhouse.wait()
            shutil.rmtree(self.home / "clickhouse1/config.d")
        self.clickhouse = self.stack.enter_context(start_replica(1, settings, self.home))
        self.stack.callback(self.clickhouse.kill)
        expect(1, "SELECT 1", "1")

    def use_clickhouse(self, round_number: int) -> None:
        expect(1, "SELECT is_readonly FROM system.replicas", "0")
        query(1, f"INSERT INTO events VALUES ({round_number})")
        assert query(1, "SELECT count(), generateSerialID('id') FROM events") == f"{round_number + 1},{round_number}"
        assert query(1, f"SELECT * FROM url('https://127.0.0.1:{self.ports[9]}/health/live', LineAsString)") == '"ok"'

    def edited_settings(self) -> str:
        """Follows the manual's table, for a ClickHouse without a root and an identity, but with a caConfig."""
        text = (HERE / "clickhouse-tls.xml").read_text().format(ports=self.ports, tls=self.home / "zk-tls")
        settings = ElementTree.fromstring(text)
        [zookeeper], [ca_config] = settings.iter("zookeeper"), settings.iter("caConfig")
        zookeeper.remove(next(zookeeper.iter("root")))
        ca_config.text = f"{self.home}/company-cas.pem"
        self.shell("cat zk-tls/ca.pem >> company-cas.pem")
        return ElementTree.tostring(settings, encoding="unicode")

    def run(self) -> None:
        self.shell("""
            zkctl tls init 127.0.0.1
            zkctl tls client clickhouse
            zkctl tls init 127.0.0.1 other.test --dir company
            cp company/ca.pem company-cas.pem""")
        for at in range(3):
            self.start_server(at)
        self.leader()
        self.restart_clickhouse(f"""<clickhouse>
            <zookeeper><node><host>127.0.0.1</host><port>{self.ports[0]}</port></node></zookeeper>
            <openSSL><client><caConfig>{self.home}/company-cas.pem</caConfig></client></openSSL>
        </clickhouse>""")
        engine = "ReplicatedMergeTree('/clickhouse/tables/events', 'replica')"
        query(1, f"CREATE TABLE events (key Int8) ENGINE = {engine} ORDER BY key")
        self.use_clickhouse(0)

        assert self.blocks("sh").splitlines() == ["zkctl ensemble add-app clickhouse", "zkctl ensemble secure finish"]
        self.restart_clickhouse(self.edited_settings())
        self.use_clickhouse(1)
        # The job needs SSH, so this is its only change to ClickHouse's znodes. Those below keep their open ACLs.
        zkctl = f"zkctl -s 127.0.0.1:{self.ports[0]} --ca zk-tls/ca.pem --cert"
        self.shell(f"{zkctl} zk-tls/clickhouse.pem acl set /clickhouse x509:CN=clickhouse:cdrwa")
        exit_code = self.shell(f"{zkctl} zk-tls/client.pem ls /clickhouse/tables/events || echo $?")
        assert exit_code.strip() == "6", "another client must be denied access to an existing table"
        self.use_clickhouse(2)

        # The members now present a certificate from a CA that ClickHouse trusts, but for another host.
        self.shell("cp company/other.test.pem zk-tls/127.0.0.1.pem")
        for at in range(3):
            self.servers[at].kill()
            self.servers[at].wait()
            self.start_server(at)
        self.leader()
        zk.wait("ClickHouse to refuse the certificate", lambda: "certificate" in self.connection_error().lower())
        print(f"applications: ok: {self.name}: the tables, the counter and the CA are kept")

    def connection_error(self) -> str:
        try:
            query(1, "SELECT count() FROM system.zookeeper WHERE path = '/' SETTINGS insert_keeper_max_retries = 0")
        except QueryError as error:
            return str(error)
        return ""
