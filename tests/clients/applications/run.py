#!/usr/bin/env python3
"""run.py [ClickHouse|Solr|HBase|Kafka|secured|tuned ..] - the applications of docs/guides/connect-*.md, as shown.

Goal: each does its main job on our ensemble, also while the leader is killed, and loses neither data nor its session.
Its connections to the other servers stay open. "secured" runs the Java client and ClickHouse with TLS and logins.
Method: the page's blocks are the settings of the three servers and of the application, with zk1:2181 and the others
replaced by ports on loopback. The application works in rounds; each creates something, writes to it and reads it.
  ZK_AGENT_BIN, ZKCTL_BIN  our programs          ZKPEER  the folder that tests/setup.sh fills
Needs root, because everything runs in a network namespace that has only loopback.
"""

import ctypes
import http.client
import os
import re
import socket
import subprocess
import sys
import tempfile
import textwrap
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "lib"))
import jvm  # noqa: E402
import zk  # noqa: E402

PAGES = "\n".join(page.read_text() for page in HERE.parents[2].glob("docs/guides/connect-*.md"))
ZKPEER = os.environ.get("ZKPEER", "/opt/zkpeer")
# A JVM's start on a busy machine.
PATIENCE_S = 240
# The packages that bin/hbase opens on Java 17.
OPENS = [f"--add-opens=java.base/{name}=ALL-UNNAMED" for name in ("java.nio", "sun.nio.ch", "java.lang")]
# The values that ClickHouse's documentation suggests for ZooKeeper, with forceSync=no added.
TUNED_SETTINGS = """
    initLimit=300 syncLimit=10 maxClientCnxns=2000 maxSessionTimeout=60000000 autopurge.snapRetainCount=10
    autopurge.purgeInterval=1 preAllocSize=131072 snapCount=3000000 leaderServes=yes standaloneEnabled=false
    forceSync=no jute.maxbuffer=8388608
"""
CLONE_NEWUTS = 0x04000000
CLONE_NEWNET = 0x40000000


class Trial:
    """An ensemble of three, and one application on it."""

    def __init__(self, name: str, home: Path, stack: ExitStack) -> None:
        self.name, self.home, self.stack = name, home, stack
        self.ports = zk.free_ports(11)
        self.program = os.environ["ZK_AGENT_BIN"]
        self.servers: dict[int, subprocess.Popen[bytes]] = {}

    def section(self) -> str:
        """The application's section of the page, with the addresses of this ensemble."""
        [text] = re.findall(rf"^#+ (?:Connect )?{self.name}\n(.*?)^#", PAGES, re.M | re.S)
        address = r"zk([123])(:|</host><port>)2[12]81"
        return re.sub(address, lambda found: f"127.0.0.1{found[2]}{self.ports[int(found[1]) - 1]}", text)

    def blocks(self, *languages: str) -> str:
        blocks = re.findall(r"```(\w*)\n(.*?)```", self.section(), re.S)
        return "".join(textwrap.dedent(body) for language, body in blocks if language in languages)

    def spawn(self, log: str, *command: str) -> subprocess.Popen[bytes]:
        output = self.stack.enter_context((self.home / f"{log}.log").open("ab"))
        process = subprocess.Popen(command, cwd=self.home, stdin=subprocess.PIPE, stdout=output, stderr=output)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def members(self) -> list[str]:
        ports = self.ports
        return [f"server.{n + 1}=127.0.0.1:{ports[3 + n]}:{ports[6 + n]};127.0.0.1:{ports[n]}" for n in range(3)]

    def server_settings(self, at: int) -> list[str]:
        return self.members()

    def start_server(self, at: int) -> None:
        data, settings = self.home / f"zk{at}", self.home / f"zk{at}.cfg"
        data.mkdir(exist_ok=True)
        (data / "myid").write_text(str(at + 1))
        lines = [f"dataDir={data}", "tickTime=2000", "initLimit=10", "syncLimit=5", self.blocks("ini")]
        lines += self.server_settings(at)
        lines.append(f"agent.adminSocket={self.home}/zk{at}.sock")
        words = [*re.findall("whitelist=(.*)", self.blocks("ini")), "cons"]
        lines.append(f"4lw.commands.whitelist={','.join(words)}")
        settings.write_text("\n".join(lines))
        self.servers[at] = self.spawn(f"zk{at}", self.program, "--config", str(settings))

    def leader(self) -> int:
        zk.wait("all servers", lambda: all(map(zk.mode, self.ports[:3])))
        return [zk.mode(port) for port in self.ports[:3]].index("leader")

    def shell(self, script: str) -> str:
        path = f"{Path(os.environ['ZKCTL_BIN']).parent}:{os.environ['PATH']}"
        environment = {"PATH": path, "HOME": str(self.home)}
        return subprocess.check_output(["bash", "-ec", script], cwd=self.home, env=environment, text=True)

    def owners(self) -> set[str]:
        """The sessions that own ephemerals, by which the application's servers are registered."""
        return set(re.findall(r"0x[0-9a-f]+", self.shell(f"zkctl -s 127.0.0.1:{self.ports[0]} ephemerals /")))

    def connections(self, sessions: set[str], servers: set[int]) -> set[str]:
        """The clients' addresses of these sessions at these servers."""
        listed = "".join(zk.ask(self.ports[at], "cons") for at in servers)
        return {address for address, session in re.findall(r"/(\S+?)\[.*sid=(\w+)", listed) if session in sessions}

    def run_commands(self) -> None:
        for command, output in re.findall(r"\$ (.*)\n([^$]*)", self.blocks("console")):
            assert self.shell(command) == output, f"{command} does not print {output}"

    def start_application(self, *options: str) -> subprocess.Popen[bytes]:
        self.run_commands()
        if self.name.startswith("ClickHouse"):
            python = f"{ZKPEER}/clickhouse-venv/bin/python"
            return self.spawn("job", python, str(HERE / "clickhouse.py"), self.blocks("xml"), *options)
        java = jvm.compiled([HERE / "Job.java", HERE / f"{self.name}Job.java"], self.name.lower(), self.home)
        return self.spawn("job", *java, *OPENS, f"{self.name}Job", self.blocks("properties", "xml"), str(self.ports[9]))

    def said(self, pattern: str) -> list[str]:
        return re.findall(pattern, (self.home / "job.log").read_text(errors="replace"))

    def work(self, job: subprocess.Popen[bytes], rounds: int) -> None:
        wanted = len(self.said(r"round \d+ is done")) + rounds
        zk.wait(
            f"{wanted} rounds",
            lambda: job.poll() is not None or len(self.said(r"round \d+ is done")) >= wanted,
            seconds=PATIENCE_S,
        )
        assert job.poll() is None, f"{self.name} has failed"

    def run(self) -> None:
        for at in range(3):
            self.start_server(at)
        self.leader()
        job = self.start_application()
        self.work(job, 2)
        [verification] = re.findall(r"To verify,.*`(zkctl .*?)`", self.section())
        assert self.shell(verification), f"{verification} lists nothing"
        owners, leader = self.owners(), self.leader()
        assert owners, f"{self.name} has not registered"
        others = {0, 1, 2} - {leader}
        if not self.connections(owners, others):
            self.shell(f"zkctl --admin {self.home}/zk{leader}.sock cluster move-leader {min(others) + 1}")
            leader = self.leader()
            others = {0, 1, 2} - {leader}
        held = self.connections(owners, others)
        assert held, "a session must be connected to a follower"
        self.servers[leader].kill()
        self.work(job, 3)
        assert held <= self.connections(owners, others), "a connection to another server has ended"
        self.start_server(leader)
        self.leader()
        assert self.owners() == owners, "a session has ended"
        self.finish(job)

    def finish(self, job: subprocess.Popen[bytes]) -> None:
        job.communicate(b"end\n", timeout=PATIENCE_S)
        assert job.returncode == 0, f"{self.name} has lost something"
        print(f"applications: ok: {self.name}:", *self.said(r"all \d+ rounds are there"))


class SecuredTrial(Trial):
    """An ensemble that accepts only TLS and has a protected root, with the Java client and ClickHouse on it."""

    def section(self) -> str:
        return super().section().replace("/etc/clickhouse-server", str(self.home))

    def server_settings(self, at: int) -> list[str]:
        return [
            *(member.split(";")[0] for member in self.members()),
            f"secureClientPort={self.ports[at]}",
            f"ssl.keyStore.location={self.home}/zk-tls/127.0.0.1.pem",
            f"ssl.trustStore.location={self.home}/zk-tls/ca.pem",
            f"sasl.users={self.home}/users",
            "superUser=admin",
        ]

    def run(self) -> None:
        self.name = "Java client"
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
        self.name = "ClickHouse with TLS and authentication"
        self.check_clickhouse()

    def check_java_client(self) -> None:
        self.run_commands()
        for name, language in ("jaas.conf", "text"), ("zk.options", "properties"), ("WhoAmI.java", "java"):
            (self.home / name).write_text(self.blocks(language))
        [verification] = re.findall(r"To verify,.*`(java .*?)`", self.section())
        identities = self.shell(f"CLASSPATH='{ZKPEER}/zk39/*' {verification}").splitlines()
        assert {"x509 CN=alice", "sasl alice"} <= set(identities), identities
        print(f"applications: ok: {self.name} with TLS and a login")

    def check_clickhouse(self) -> None:
        job = self.start_application()
        self.work(job, 2)
        [verification] = re.findall(r"To verify,.*`(zkctl .*?)`", self.section())
        acl = self.shell(verification)
        assert "CN=clickhouse" in acl and "world" not in acl, acl
        exit_code = self.shell("zkctl --user alice --password-file password set /clickhouse/tables/0 x || echo $?")
        assert exit_code.strip() == "6", "another user must be denied access to a table"
        self.finish(job)


class TunedUpgradeTrial(Trial):
    """ClickHouse inserts rows while a tuned ensemble is upgraded from the latest release and then fully restarted."""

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
        self.name = "ClickHouse"
        release = (HERE.parents[1] / "releases.txt").read_text().split()[-1]
        self.program = f"{os.environ.get('CARGO_TARGET_DIR', HERE.parents[2] / 'target')}/earlier/{release}"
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


def isolate_network() -> None:
    if ctypes.CDLL(None).unshare(CLONE_NEWNET | CLONE_NEWUTS):
        sys.exit("applications: cannot create a network namespace; run this as root")
    socket.sethostname("localhost")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


def main() -> None:
    isolate_network()
    for name in sys.argv[1:] or ["ClickHouse", "Solr", "HBase", "Kafka", "secured"]:
        with tempfile.TemporaryDirectory() as home, ExitStack() as stack:
            try:
                trial = {"secured": SecuredTrial, "tuned": TunedUpgradeTrial}.get(name, Trial)
                trial(name, Path(home), stack).run()
            except Exception:
                for log in sorted(Path(home).glob("*.log"), reverse=True):
                    print(f"---- {log.name}", *log.read_text(errors="replace").splitlines()[-60:], sep="\n")
                raise


main()
