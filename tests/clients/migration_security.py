"""Secures the ensemble of migration.py: TLS and SASL passwords, both for clients and between the servers."""

from pathlib import Path

from host_certificate import issue_certificates

USER, PASSWORD = "bob", "bobsecret"
LOGIN_MODULE = "org.apache.zookeeper.server.auth.DigestLoginModule required"
JAAS = f"""\
Server {{ {LOGIN_MODULE} user_{USER}="{PASSWORD}"; }};
Client {{ {LOGIN_MODULE} username="{USER}" password="{PASSWORD}"; }};
QuorumServer {{ {LOGIN_MODULE} user_zk="quorumsecret"; }};
QuorumLearner {{ {LOGIN_MODULE} username="zk" password="quorumsecret"; }};
"""
# ZooKeeper rejects SASL passwords in FIPS mode, which is its default.
SETTINGS = """\
fips-mode=false
serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
secureClientPort={port}
secureClientPortAddress=127.0.0.1
ssl.keyStore.location={key_store}
ssl.trustStore.location={trust_store}
sslQuorum=true
ssl.quorum.keyStore.location={key_store}
ssl.quorum.trustStore.location={trust_store}
quorum.auth.enableSasl=true
quorum.auth.learnerRequireSasl=true
quorum.auth.serverRequireSasl=true
"""


class Security:
    """Creates the certificates and the JAAS file in `home`, and provides the settings that refer to them."""

    def __init__(self, home: str) -> None:
        issue_certificates(Path(home))
        Path(home, "jaas.conf").write_text(JAAS)
        self.key_store = f"{home}/host.pem"
        self.trust_store = f"{home}/ca.pem"
        self.jaas_option = f"-Djava.security.auth.login.config={home}/jaas.conf"

    def server_settings(self, secure_port: int) -> str:
        return SETTINGS.format(port=secure_port, key_store=self.key_store, trust_store=self.trust_store)

    def java_client_options(self) -> list[str]:
        return [
            self.jaas_option,
            "-Dzookeeper.fips-mode=false",
            "-Dzookeeper.client.secure=true",
            "-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty",
            f"-Dzookeeper.ssl.keyStore.location={self.key_store}",
            f"-Dzookeeper.ssl.trustStore.location={self.trust_store}",
        ]

    def kazoo_options(self) -> dict[str, object]:
        return {
            "use_ssl": True,
            "ca": self.trust_store,
            "certfile": self.key_store,
            "keyfile": self.key_store,
            "sasl_options": {"mechanism": "DIGEST-MD5", "username": USER, "password": PASSWORD},
        }
