"""Runs three servers of zk-agent or ZooKeeper that require client certificates and have a protected root."""

import os
from contextlib import ExitStack
from pathlib import Path

import zk
from programs import Program, run

SERVICE_ROOT = "/examples/service"


class SecureEnsemble:
    """The servers and the administrator have certificates from `ca`. Services use `old-ca`, and later `new-ca`."""

    def __init__(self, cleanup: ExitStack, kind: str, home: Path) -> None:
        self.cleanup = cleanup
        self.kind = kind
        self.home = home
        self.plain_ports = zk.free_ports(3)
        tls_ports = zk.free_ports(3)
        self.addresses = ",".join(f"127.0.0.1:{port}" for port in tls_ports)
        self.servers: dict[int, Program] = {}

        for authority in "ca", "old-ca", "new-ca":
            self._create_certificate(authority, "-addext", "keyUsage=keyCertSign")
        self.issue("server", "ca")
        self.issue("admin", "ca")
        self.trust("ca", "old-ca", "new-ca")

        members = ["server.{}=127.0.0.1:{}:{}".format(index + 1, *zk.free_ports(2)) for index in range(3)]
        for index, tls_port in enumerate(tls_ports):
            data = home / f"data-{index}"
            data.mkdir()
            (data / "myid").write_text(f"{index + 1}\n")
            settings = [
                f"dataDir={data}",
                "tickTime=2000",
                "initLimit=30",
                "syncLimit=10",
                "admin.enableServer=false",
                "4lw.commands.whitelist=srvr",
                "clientPortAddress=127.0.0.1",
                f"clientPort={self.plain_ports[index]}",
                "secureClientPortAddress=127.0.0.1",
                f"secureClientPort={tls_port}",
                "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
                f"ssl.keyStore.location={home}/server.pem",
                f"ssl.trustStore.location={home}/trusted.pem",
            ]
            (home / f"{index}.cfg").write_text("\n".join([*settings, *members, ""]))
            self.start(index)
        self.wait_until_serving()

        run(*self.zkctl("admin"), "create", "-p", SERVICE_ROOT)
        run(*self.zkctl("admin"), "acl", "set", SERVICE_ROOT, "x509:CN=service:cdrw")
        for path in "/examples", "/":
            run(*self.zkctl("admin"), "acl", "set", path, "x509:CN=admin:cdrwa")

    def _create_certificate(self, name: str, *options: str | Path) -> None:
        key = self.home / f"{name}.key"
        certificate = self.home / f"{name}.crt"
        run("openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", key)
        run("openssl", "req", "-x509", "-new", "-key", key, "-subj", f"/CN={name}", "-out", certificate, *options)
        (self.home / f"{name}.pem").write_text(certificate.read_text() + key.read_text())

    def issue(self, name: str, authority: str) -> None:
        """Writes or replaces NAME.crt and NAME.key, and NAME.pem, which contains both."""
        signer = ["-CA", f"{self.home}/{authority}.crt", "-CAkey", f"{self.home}/{authority}.key"]
        extensions = ["-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=IP:127.0.0.1"]
        self._create_certificate(name, *signer, *extensions)

    def trust(self, *authorities: str) -> None:
        """Sets the authorities that a server accepts after its next start."""
        certificates = [(self.home / f"{name}.crt").read_text() for name in authorities]
        (self.home / "trusted.pem").write_text("".join(certificates))

    def zkctl(self, name: str) -> list[str]:
        """Returns the command that connects with the certificate NAME.pem."""
        files = ["--ca", f"{self.home}/ca.crt", "--cert", f"{self.home}/{name}.pem"]
        return [os.environ["ZKCTL_BIN"], "--servers", self.addresses, "--timeout", str(zk.DEADLINE_S), *files]

    def start(self, index: int) -> None:
        if self.kind == "zk-agent":
            command = [os.environ["ZK_AGENT_BIN"], "--config"]
        else:
            jars = os.environ.get("ZKPEER", "/opt/zkpeer") + "/zk39"
            options = ["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", f"-XX:SharedArchiveFile={jars}.jsa"]
            command = ["java", *options, "-cp", f"{jars}/*", "org.apache.zookeeper.server.quorum.QuorumPeerMain"]
        self.servers[index] = Program(self.cleanup, [*command, self.home / f"{index}.cfg"])

    def modes(self) -> list[str]:
        return [zk.mode(port) for port in self.plain_ports]

    def wait_until_serving(self) -> None:
        zk.wait("all servers", lambda: sorted(self.modes()) == ["follower", "follower", "leader"])

    def kill_leader(self) -> None:
        self.servers[self.modes().index("leader")].kill()
        zk.wait("a new leader", lambda: sorted(self.modes()) == ["", "follower", "leader"])

    def restart_all(self) -> None:
        for server in self.servers.values():
            server.kill()
        for index in range(3):
            self.start(index)
        self.wait_until_serving()
