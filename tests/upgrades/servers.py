"""Generates configuration files and container environments, and starts the previous and the current server with them.

An entry of a case is a variable if it starts with `$`, and otherwise a line of zoo.cfg.
"""

import contextlib
import os
import random
import re
import shutil
import socket
import subprocess
import time
from pathlib import Path

import zk
from model import CURRENT, PREVIOUS, TOP, Case, Outcome

ELECTION_S_MAX = 5
MEMBERS = tuple(f"server.{n}=127.0.0.{n}:2888:3888;2181" for n in (1, 2, 3))
STANDALONE = ("dataDir=/data", "clientPort=2181")
JAVA_VARIABLES = ("JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS", "JVMFLAGS", "SERVER_JVMFLAGS")
JAVA_OPTIONS = """-Xmx1g -Dfile.encoding=UTF-8 -Djute.maxbuffer=4194304 -Djute.maxbuffer=4M -Dzookeeper.skipACL=yes
    -Dzookeeper.server.principal=zk/host -Dzookeeper.sasl.client=false -Dzookeeper.sasl.clientconfig=Client
    -Dzookeeper.servers=zk:2181 -Dzookeeper.request.timeout=5000 -Dzookeeper.ssl.trustStore.location=/missing
    -Dzookeeper.dataLogDir=/other -Djava.security.auth.login.config=/missing -Dzookeeper.snapCount=5000"""
VARIABLES = """ZOO_TICK_TIME=500 ZOO_INIT_LIMIT=20 ZOO_SYNC_LIMIT=4 ZOO_MAX_CLIENT_CNXNS=0 ZOO_PORT=2182
    ZOO_STANDALONE_ENABLED=false ZOO_AUTOPURGE_PURGEINTERVAL=0 ZOO_AUTOPURGE_SNAPRETAINCOUNT=5 ZOO_MY_ID=1
    ZOO_ADMINSERVER_ENABLED=true ZOO_4LW_COMMANDS_WHITELIST=* ZOO_CFG_EXTRA=snapCount=5000 ZOO_DATA_DIR=/data/own
    ZOO_DATA_LOG_DIR=/data ZOO_LOG4J_PROP=INFO,CONSOLE ZOO_LOG_LEVEL=FATAL ZOO_LOG_LEVEL=WARNING ZOO_LOG_LEVEL=ERROR
    ZOO_LOG_LEVEL=verbose ZOO_PORT_NUMBER=2183 ZOO_AUTOPURGE_INTERVAL=1 ZOO_MAX_SESSION_TIMEOUT=60s ZOO_SNAPCOUNT=900
    ZOO_ENABLE_ADMIN_SERVER=no ZOO_RECONFIG_ENABLED=no ZOO_ENABLE_PROMETHEUS_METRICS=yes ZOO_HEAP_SIZE=1024
    ZOO_CFG_localSessionsEnabled=true ZOO_CFG_dataDir=/other ZOO_MY_IP=127.0.0.1 ZOO_SERVICE_HOST=127.0.0.1
    ZOO_ENABLE_AUTH=no ZOO_TLS_ENABLE=yes ZOO_TLS_ENABLE=no ZOO_PASSWORD=secret ZOO_TICK_TIME_FILE=/missing
    ALLOW_ANONYMOUS_LOGIN=yes ALLOW_ANONYMOUS_LOGIN=no ZOOKEEPER_CLIENT_PORT=2181 ZOOKEEPER_CLIENT_PORT=32181
    ZOOKEEPER_TICK_TIME=2500 ZOOKEEPER_SERVER_ID=1 ZOOKEEPER_SERVER_ID=2 ZOOKEEPER_DATA_DIR=/data/zookeeper
    ZOOKEEPER_DATA_LOG_DIR=/datalog/zookeeper ZOOKEEPER_SERVERS=zk:2181 ZOOKEEPER_SERVERS=zk1:2181,zk2:2181
    ZOOKEEPER_SERVERS=127.0.0.1:2888:3888;127.0.0.2:2888:3888 ZOOKEEPER_QUORUM=zk1,zk2,zk3 ZOOKEEPER_CONNECT=zk:2181
    ZOOKEEPER_PORT=tcp://127.0.0.1:2181 ZOOKEEPER_AUTH=digest:app:secret ZOOKEEPER_SASL_ENABLED=false
    ZOOKEEPER_SASL_ENABLED=true ZOOKEEPER_SET_ACL=true ZOOKEEPER_SSL_TRUSTSTORE_LOCATION=/missing
    KAFKA_OPTS=-Dzookeeper.4lw.commands.whitelist=* KAFKA_OPTS=-Djava.security.auth.login.config=/missing
    KAFKA_OPTS=-Dzookeeper.enforce.auth.enabled=true KAFKA_OPTS=-Dzookeeper.dataDir=/other"""

# Each of these is also in an option file, /conf/INDEX.options.
QUOTABLE_OPTIONS = (*JAVA_OPTIONS.split(), "-Dzookeeper.snapCount=7000", "-Dzookeeper.superUser='a b'")


def offered_keys() -> list[str]:
    return (TOP / "tests/fixtures/offers/keys.txt").read_text().split()


def has_reported_ready(manager: socket.socket) -> bool:
    """Reads the pending notifications. A server sends several others before it reports that it is ready."""
    with contextlib.suppress(BlockingIOError):
        while True:
            if b"READY=1" in manager.recv(4096):
                return True
    return False


def await_election(port: int) -> None:
    """Waits for an ensemble of one, which reports that it is ready before it accepts sessions."""
    deadline_s = time.monotonic() + ELECTION_S_MAX
    # A server that refuses the test's sessions for another reason only delays the comparison.
    while time.monotonic() < deadline_s:
        with contextlib.suppress(OSError), contextlib.closing(zk.Client(port)):
            return
        time.sleep(0.02)


def access_znode(port: int, writes: bool) -> str:
    """Creates or reads the test's znode. Returns "present", or why the request failed."""
    try:
        with contextlib.closing(zk.Client(port, seconds=10)) as client:
            code, _, _ = client.call(*(zk.create("/kept") if writes else zk.read(zk.EXISTS, "/kept")))
    except OSError as error:
        return repr(error)
    return "present" if code == 0 else f"error code {code}"


class ServerRoot:
    """A root directory with the previous and the current server, like the container image."""

    def __init__(self, path: Path) -> None:
        self.path = path
        programs = {PREVIOUS: f"{os.environ['ZK_EARLIER_SERVERS']}/{PREVIOUS}", CURRENT: os.environ["ZK_AGENT_BIN"]}
        for directory in ("bin", "dev", "etc", "proc"):
            (path / directory).mkdir(parents=True)
        for release, program in programs.items():
            shutil.copy(program, path / "bin" / release)
            libraries = re.findall(r"/\S+", subprocess.check_output(["ldd", program], text=True))
            subprocess.run(["cp", "--parents", "--target-directory", path, *libraries], check=True)
        # The linker finds the libgcc of a compiler that is not the distribution's only through this file.
        shutil.copy("/etc/ld.so.cache", path / "etc")
        subprocess.run(["cp", "--archive", "/dev/urandom", path / "dev"], check=True)
        subprocess.run(["mount", "-t", "proc", "proc", path / "proc"], check=True)
        (path / "etc/hosts").write_text("127.0.0.1 localhost\n")
        (path / "etc/passwd").write_text("root:x:0:0::/:/sbin/nologin\n")
        self.image = set(path.iterdir())

    def reset(self, case: Case) -> None:
        """Removes all data, and writes the configuration file if the case has one."""
        for entry in set(self.path.iterdir()) - self.image:
            shutil.rmtree(entry) if entry.is_dir() else entry.unlink()
        for directory in ("conf", "data", "datalog"):
            (self.path / directory).mkdir()
        (self.path / "conf/java.env").write_text("export JVMFLAGS=-Xmx1g\n")
        for index, option in enumerate(QUOTABLE_OPTIONS):
            (self.path / f"conf/{index}.options").write_text(f"{option}\n")
        if lines := [entry for entry in case.base + case.additions if not entry.startswith("$")]:
            (self.path / "conf/zoo.cfg").write_text("\n".join(lines) + "\n")
            (self.path / "data/myid").write_text("1\n")

    def run(self, release: str, case: Case, arguments: list[str]) -> Outcome:
        """Starts a server, reads its settings and stops it."""
        variables = dict(entry[1:].split("=", 1) for entry in case.base + case.additions if entry.startswith("$"))
        program = ["/usr/sbin/chroot", str(self.path), f"/bin/{release}"]
        (self.path / "notify").unlink(missing_ok=True)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager, (self.path / "output").open("w") as log:
            manager.bind(str(self.path / "notify"))
            manager.setblocking(False)
            environment = variables | {"NOTIFY_SOCKET": "/notify"}
            server = subprocess.Popen(program + arguments, env=environment, stdout=log, stderr=log)
            try:
                zk.wait(
                    f"{release} to start with {case}",
                    lambda: server.poll() is not None or has_reported_ready(manager),
                )
                if server.poll() is not None:
                    return Outcome(refusal=(self.path / "output").read_text().splitlines()[-1])
                return Outcome(self.inspect(program, variables, writes=release != CURRENT))
            finally:
                server.kill()
                server.wait()

    def inspect(self, program: list[str], variables: dict[str, str], writes: bool) -> dict[str, str]:
        files = [*self.path.glob("conf/zoo.cfg"), *self.path.glob("data/**/conf/zoo.cfg")]
        config = max(files, key=lambda file: file.stat().st_mtime_ns).relative_to(self.path)
        printed = subprocess.check_output([*program, "check-config", f"/{config}"], env=variables, text=True)
        meaning = dict(re.findall(r"^([^#=\n]+)=(.*)$", printed, re.MULTILINE))
        with contextlib.suppress(FileNotFoundError):
            meaning["stored ID"] = (self.path / meaning["dataDir"].lstrip("/") / "myid").read_text()
        # A member without a quorum, or a server that requires a login, serves no znodes.
        if "server.2" not in meaning:
            port = int(meaning.get("clientPort", 0))
            if "server.1" in meaning:
                await_election(port)
            result = access_znode(port, writes)
            # If the release could not store the znode, there is nothing to compare.
            if result == "present" or not writes:
                meaning["stored znode"] = result
        return meaning


class ServerSubject:
    arguments: list[str]

    def __init__(self, root: ServerRoot) -> None:
        self.root = root

    def install(self, release: str, case: Case) -> Outcome:
        self.root.reset(case)
        return self.root.run(release, case, self.arguments)

    def upgrade(self, release: str, case: Case) -> Outcome:
        return self.root.run(release, case, self.arguments)


class ConfigurationFiles(ServerSubject):
    arguments = ["--config", "/conf/zoo.cfg"]

    def generate(self, rng: random.Random) -> Case:
        base = rng.choice([STANDALONE, ("dataDir=/data", "initLimit=10", "syncLimit=5", *MEMBERS)])
        return Case(base, tuple(self.line(rng) for _ in range(rng.randint(1, 3))))

    def line(self, rng: random.Random) -> str:
        """Returns a line for any key of the previous release, sometimes with a typical mistake."""
        key = rng.choice(offered_keys()).replace("*", "1")
        if re.search("Address$|Host$", key):
            values = ["127.0.0.1", "0.0.0.0", "localhost"]
        elif re.search("Port$", key):
            values = ["2181", "7000", "8080"]
        elif re.search("Dir$|File$|Path$|location$|config$|conf$", key):
            values = ["/other", ""]
        elif re.search("(?i)enable|require|unification", key):
            values = ["true", "false", "TRUE", "yes", ""]
        else:
            values = ["0", "1", "-1", "100", "5000", "60000", "0x100", "true", "false", ""]
        name = rng.choice([key] * 8 + [f"-Dzookeeper.{key}", f"zookeeper.{key}", f"\ufeff{key}", key.lower()])
        return name + rng.choice(["=", "=", " = ", ": "]) + rng.choice(values) + rng.choice(["", "", " ", "\r"])


class Environments(ServerSubject):
    arguments = ["container"]

    def generate(self, rng: random.Random) -> Case:
        base = rng.choice([(), (), ("$ZOO_MY_ID=1", f"$ZOO_SERVERS={' '.join(MEMBERS)}"), STANDALONE])
        variables = dict(entry.split("=", 1) for entry in rng.sample(VARIABLES.split(), rng.randint(1, 4)))
        if rng.random() < 0.4:
            variables[rng.choice(JAVA_VARIABLES)] = rng.choice(JAVA_OPTIONS.split())
        # The official variables come first, because they take precedence, and Java's own come last.
        names = sorted(variables, key=lambda name: (name in JAVA_VARIABLES, VARIABLES.find(f"{name}=")))
        return Case(base, tuple(f"${name}={variables[name]}" for name in names))


class JavaOptions(ServerSubject):
    """Quoted options and option files. A case repeats a few options, so that they meet in several variables."""

    arguments = ["container"]

    def generate(self, rng: random.Random) -> Case:
        base = rng.choice([(), ("$ZOOKEEPER_CLIENT_PORT=2181",), STANDALONE])
        options = rng.sample(QUOTABLE_OPTIONS, 3)
        additions = []
        for name in rng.sample((*JAVA_VARIABLES, "KAFKA_OPTS", "KAFKA_HEAP_OPTS"), rng.randint(1, 3)):
            words = [self.spell(rng, option) for option in rng.sample(options, rng.randint(1, 2))]
            additions.append(f"${name}={' '.join(words)}")
        return Case(base, tuple(additions))

    def spell(self, rng: random.Random, option: str) -> str:
        file = f"/conf/{QUOTABLE_OPTIONS.index(option)}.options"
        quoted = [f'"{option}"', f"'-Xms1g {option} -Xmx1g'", f"-Dchild='-Xms1g {option} -Xmx1g'"]
        in_file = [f"@{file}", f"'@{file}'", f"-XX:VMOptionsFile={file}", "@/missing"]
        return rng.choice([option, option, *quoted, *in_file])
