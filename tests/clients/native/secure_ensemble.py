"""Runs three servers of zk-agent or ZooKeeper that require client certificates and have a protected root."""

import os
from contextlib import ExitStack
from pathlib import Path

import zk
from launcher import QUICK_JVM, Ensemble, zk_agent_command, zookeeper_command
from programs import run

SERVICE_ROOT = "/examples/service"


class SecureEnsemble:
    """The servers and the administrator have certificates from `ca`. Services use `old-ca`, and later `new-ca`."""

    def __init__(self, cleanup: ExitStack, kind: str, home: Path) -> None:
        self.home = home
        tls_ports = zk.free_ports(3)
        self.addresses = ",".join(f"127.0.0.1:{port}" for port in tls_ports)

        for authority in "ca", "old-ca", "new-ca":
            self._create_certificate(authority, "-addext", "keyUsage=keyCertSign")
        self.issue("server", "ca")
        self.issue("admin", "ca")
        self.trust("ca", "old-ca", "new-ca")

        def settings(index: int) -> list[str]:
            return [
                "initLimit=30",
                "syncLimit=10",
                "secureClientPortAddress=127.0.0.1",
                f"secureClientPort={tls_ports[index]}",
                "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
                f"ssl.keyStore.location={home}/server.pem",
                f"ssl.trustStore.location={home}/trusted.pem",
            ]

        command = zk_agent_command() if kind == "zk-agent" else zookeeper_command(*QUICK_JVM)
        self.servers = Ensemble(cleanup, command, settings=settings)
        self.servers.wait_until_serving()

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

    def kill_leader(self) -> None:
        self.servers.kill(*self.servers.with_mode("leader"))
        zk.wait("a new leader", lambda: sorted(self.servers.modes()) == ["", "follower", "leader"])

    def restart_all(self) -> None:
        for port in self.servers.ports:
            self.servers.kill(port)
        for port in self.servers.ports:
            self.servers.start(port)
        self.servers.wait_until_serving()
