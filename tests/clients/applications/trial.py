"""Runs an application on an ensemble of three with the manual's settings, and kills the leader."""

import os
import re
import subprocess
import textwrap
from contextlib import ExitStack
from pathlib import Path

import jvm
import zk
from namespace import DIES_WITH_PARENT

HERE = Path(__file__).resolve().parent
PAGES = "\n".join(page.read_text() for page in HERE.parents[2].glob("docs/guides/connect-*.md"))
ZKPEER = os.environ.get("ZKPEER", "/opt/zkpeer")
EARLIER_SERVERS = f"{os.environ.get('CARGO_TARGET_DIR', HERE.parents[2] / 'target')}/earlier"
[KEEPER_FEATURES] = re.findall(r"ensemble restart --set (agent.keeper\S+)", PAGES)
# A JVM's start on a busy machine.
PATIENCE_S = 240
# The packages that bin/hbase opens.
OPENS = [f"--add-opens=java.base/{name}=ALL-UNNAMED" for name in ("java.nio", "sun.nio.ch", "java.lang")]


class Trial:
    """An ensemble of three, and one application on it."""

    # The heading of the manual's section, if it differs from the trial's name.
    heading = ""

    def __init__(self, name: str, home: Path, stack: ExitStack) -> None:
        self.name, self.home, self.stack = self.heading or name, home, stack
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
        command = (*DIES_WITH_PARENT, *command)
        process = subprocess.Popen(command, cwd=self.home, stdin=subprocess.PIPE, stdout=output, stderr=output)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def members(self) -> list[str]:
        ports = self.ports
        return [f"server.{n + 1}=127.0.0.1:{ports[3 + n]}:{ports[6 + n]};127.0.0.1:{ports[n]}" for n in range(3)]

    def server_settings(self, at: int) -> list[str]:
        return self.members()

    def tls_settings(self, at: int) -> list[str]:
        return [
            f"secureClientPort={self.ports[at]}",
            f"ssl.keyStore.location={self.home}/zk-tls/127.0.0.1.pem",
            f"ssl.trustStore.location={self.home}/zk-tls/ca.pem",
        ]

    def server_command(self) -> list[str]:
        return [self.program, "--config"]

    def start_server(self, at: int) -> None:
        data, settings = self.home / f"zk{at}", self.home / f"zk{at}.cfg"
        data.mkdir(exist_ok=True)
        (data / "myid").write_text(str(at + 1))
        lines = [f"dataDir={data}", "tickTime=2000", "initLimit=10", "syncLimit=5", self.blocks("ini")]
        lines += self.server_settings(at)
        if os.environ.get("LINEARIZABLE_READS"):
            lines.append("agent.linearizableReads=true")
        lines.append("agent.privateSubtrees=true")
        lines.append(f"agent.adminSocket={self.home}/zk{at}.sock")
        words = [*re.findall("whitelist=(.*)", self.blocks("ini")), "cons"]
        lines.append(f"4lw.commands.whitelist={','.join(words)}")
        settings.write_text("\n".join(lines))
        self.servers[at] = self.spawn(f"zk{at}", *self.server_command(), str(settings))

    def status(self, at: int) -> str:
        return zk.ask(self.ports[at], "srvr")

    def leader(self) -> int:
        """Waits until all servers have joined a leader, and returns the leader's index."""

        def settled_modes() -> list[str] | None:
            modes = re.findall(r"Mode: (\w+)", "".join(map(self.status, range(3))))
            return modes if sorted(modes) == ["follower", "follower", "leader"] else None

        return zk.wait("all servers", settled_modes).index("leader")

    def move_leader(self, at: int) -> None:
        if (leader := self.leader()) != at:
            self.shell(f"zkctl --admin {self.home}/zk{leader}.sock cluster move-leader {at + 1}")
            assert self.leader() == at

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
        if self.name == "ClickHouse":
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
        self.close_subtrees()
        owners, leader = self.owners(), self.leader()
        assert owners, f"{self.name} has not registered"
        others = {0, 1, 2} - {leader}
        if not self.connections(owners, others):
            self.move_leader(min(others))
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

    def close_subtrees(self) -> None:
        """Protects the root, and gives the top-level znodes to the application's address."""
        zkctl = f"zkctl -s 127.0.0.1:{self.ports[0]}"
        for name in set(self.shell(f"{zkctl} ls /").split()) - {"zookeeper"}:
            self.shell(f"{zkctl} acl set /{name} ip:127.0.0.1:cdrwa")
        self.shell(f"{zkctl} acl set / world:anyone:r")

    def finish(self, job: subprocess.Popen[bytes]) -> None:
        job.communicate(b"end\n", timeout=PATIENCE_S)
        assert job.returncode == 0, f"{self.name} has lost something"
        print(f"applications: ok: {self.name}:", *self.said(r"all \d+ rounds are there"))
