"""Installs ZooKeeper as a site might have done, together with a service that depends on it."""

from hosts import JAVA_HOME, Host
from images import PEERS
from plan import Setup

DEPENDENT = "kafka.service"
JAVA = f"{JAVA_HOME}/bin/java -Xmx96m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData"
DEFAULT_CONFIG = "/etc/zookeeper/conf/zoo.cfg"
# The configuration file and the data directory that go with each unit name.
LAYOUTS = {
    "zookeeper": (DEFAULT_CONFIG, "/var/lib/zookeeper"),
    "confluent-zookeeper": ("/etc/kafka/zookeeper.properties", "/var/lib/confluent/zookeeper"),
    "zk-main": ("/opt/zookeeper/conf/zoo.cfg", "/srv/zookeeper"),
}


class ZooKeeper:
    """The installation that every host of a sequence gets."""

    def __init__(self, setup: Setup) -> None:
        self.setup = setup
        self.unit = f"{setup.unit}.service"
        self.config, self.data = LAYOUTS[setup.unit]
        self.config_directory = self.config.rpartition("/")[0]
        self.directories = [self.data, f"{self.data}-log"] if setup.has_log_directory else [self.data]
        self.command = (
            f"{JAVA} -XX:SharedArchiveFile={PEERS}/zookeeper.jsa -Dlog4j2.level=WARN -cp {PEERS}/zookeeper/* "
            f"org.apache.zookeeper.server.quorum.QuorumPeerMain {self.config}"
        )

    @property
    def conf_option(self) -> str:
        return f"--conf {self.config_directory if self.config.endswith('/zoo.cfg') else self.config}"

    def install(self, host: Host, server_id: int, servers: dict[int, str]) -> None:
        """Installs the files and a stopped, disabled unit."""
        lines = ["tickTime=2000", "initLimit=10", "syncLimit=5", "admin.enableServer=false"]
        lines += [f"{key}={path}" for key, path in zip(["dataDir", "dataLogDir"], self.directories, strict=False)]
        if self.setup.has_reconfig:
            lines += ["reconfigEnabled=true", "standaloneEnabled=false"]
            lines += [f"server.{number}={name}:2888:3888;2181" for number, name in servers.items()]
        else:
            lines += ["clientPort=2181"]
            lines += [f"server.{number}={name}:2888:3888" for number, name in servers.items()]
        host.write(self.config, "\n".join(lines) + "\n")
        host.write(f"{self.data}/myid", f"{server_id}\n")
        host.write(
            f"/etc/systemd/system/{self.unit}",
            f"[Service]\nUser=zookeeper\nExecStart={self.command}\nSuccessExitStatus=143\nRestart=on-failure\n"
            "[Install]\nWantedBy=multi-user.target\n",
        )
        # With reconfigEnabled, ZooKeeper rewrites its configuration.
        owned = " ".join(self.directories + [self.config_directory] * self.setup.has_reconfig)
        host.shell(f"""
            useradd --system --user-group zookeeper
            mkdir -p {owned}
            chown -R zookeeper: {owned}
            systemctl daemon-reload""")

    def start_with_dependent(self, host: Host) -> None:
        host.write(
            f"/etc/systemd/system/{DEPENDENT}",
            f"[Unit]\n{self.setup.dependency}={self.unit}\nAfter={self.unit}\n"
            "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n",
        )
        host.shell(f"systemctl enable --now {self.unit} {DEPENDENT}")
