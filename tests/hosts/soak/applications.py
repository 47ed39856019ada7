"""Runs ClickHouse and SolrCloud from tests/clients/applications with TLS and logins, and writes to them."""

import http.client
import json
import os
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path

import jvm
import zk
from hosts import HOSTS, SERVERS, wait
from install import password
from writer import Writer

HERE = Path(__file__).resolve().parent
JOBS = HERE.parents[1] / "clients/applications"


def serve(stack: ExitStack, name: str, *command: str) -> None:
    log = Path(f"{name}.log")
    with log.open("w") as output:
        job = subprocess.Popen([*command, "--serve"], stdin=subprocess.PIPE, stdout=output, stderr=output)
    stack.enter_context(job)
    stack.callback(job.kill)
    wait(f"{name} to start", lambda: job.poll() is not None or b"ready for clients" in log.read_bytes())
    assert job.poll() is None, f"{name} has failed; see {log}"


def request(port: int, path: str, body: str | None = None) -> str:
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=2 * zk.DEADLINE_S)) as server:
        server.request("POST" if body else "GET", path, body, {"Content-Type": "application/json"})
        response = server.getresponse()
        answer = response.read().decode()
    if response.status != http.HTTPStatus.OK:
        raise OSError(answer)
    return answer


class ClickHouse(Writer):
    """Inserts rows into a replicated table. Every insert and merge is recorded in the ensemble."""

    PORTS = (8121, 8122)

    def __init__(self, stack: ExitStack) -> None:
        super().__init__()
        settings = (
            (HERE / "clickhouse.xml").read_text().format(tls=Path.cwd() / "zk-tls", password=password("clickhouse"))
        )
        python = f"{os.environ['ZKPEER']}/clickhouse-venv/bin/python"
        serve(stack, self.name, python, str(JOBS / "clickhouse.py"), settings)
        self.query(self.PORTS[0], "CREATE TABLE db.soak (key UInt64) ENGINE = ReplicatedMergeTree ORDER BY key")

    def query(self, port: int, sql: str) -> str:
        return request(port, "/?wait_end_of_query=1", sql)

    def write(self, number: int) -> None:
        self.query(self.PORTS[number % 2], f"INSERT INTO db.soak VALUES ({number})")

    def read_replicas(self) -> list[list[int]]:
        return [list(map(int, self.query(port, "SELECT key FROM db.soak").split())) for port in self.PORTS]


class Solr(Writer):
    """Indexes documents. Indexing alone writes no znodes, so it also changes properties and creates collections."""

    PORTS = (8983, 8984)
    WRITES_PER_COLLECTION = 60

    def __init__(self, stack: ExitStack) -> None:
        super().__init__()
        module = "org.apache.zookeeper.server.auth.DigestLoginModule"
        Path("jaas.conf").write_text(f'Client {{ {module} required username="solr" password="{password("solr")}"; }};')
        options = [
            "-XX:+UseSerialGC",
            "-Dzookeeper.client.secure=true",
            "-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty",
            "-Dzookeeper.ssl.keyStore.location=zk-tls/client.pem",
            "-Dzookeeper.ssl.trustStore.location=zk-tls/ca.pem",
            "-Djava.security.auth.login.config=jaas.conf",
            # In its default FIPS mode, the Java client refuses to use DIGEST-MD5.
            "-Dzookeeper.fips-mode=false",
            "-DzkACLProvider=org.apache.solr.common.cloud.SaslZkACLProvider",
        ]
        java = jvm.compiled([JOBS / "Job.java", JOBS / "SolrJob.java"], "solr", Path.cwd())
        serve(stack, self.name, *java, *options, "SolrJob", f"ZK_HOST={SERVERS}/solr", str(self.PORTS[0]))
        self.create_collection("soak")
        self.first_sessions = self.sessions()
        assert len(self.first_sessions) == len(self.PORTS), self.first_sessions

    def sessions(self) -> list[str]:
        """Returns the owner and the path of each node's ephemeral znode."""
        return HOSTS[0].shell("zkctl sync / >&2; zkctl ephemerals /solr/live_nodes").splitlines()

    def administer(self, port: int, action: str) -> None:
        request(port, f"/solr/admin/collections?action={action}")

    def create_collection(self, name: str) -> None:
        self.administer(self.PORTS[0], f"CREATE&name={name}&collection.configName=ids&numShards=1&replicationFactor=2")

    def write(self, number: int) -> None:
        port = self.PORTS[number % 2]
        if number % self.WRITES_PER_COLLECTION == 0:
            self.create_collection(f"scratch{number}")
            self.administer(port, f"DELETE&name=scratch{number}")
        self.administer(port, f"COLLECTIONPROP&name=soak&propertyName=latest&propertyValue={number}")
        request(port, "/solr/soak/update?commitWithin=60000", json.dumps([{"id": str(number)}]))

    def read_replicas(self) -> list[list[int]]:
        request(self.PORTS[0], "/solr/soak/update?commit=true")
        select = f"/solr/soak/select?q=*:*&distrib=false&fl=id&rows={2 * self.attempts}&wt=csv&csv.header=false"
        return [list(map(int, request(port, select).split())) for port in self.PORTS]
