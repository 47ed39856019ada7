"""Starts and stops a cluster of etcd."""

import contextlib
import http.client
from pathlib import Path

import zk

from . import host
from .servers import PortSource, Servers
from .settings import Config

# The default of 2 GiB is too small for the large writes, because etcd keeps every version.
QUOTA_BYTES = 8 << 30


class Etcd(Servers):
    def __init__(
        self, config: Config, home: Path, certificates: Path | None = None, take_peer_ports: PortSource = zk.free_ports
    ) -> None:
        super().__init__(config, home, certificates, take_peer_ports)
        # `ports` are those of the metrics, which never have TLS.
        self.client_ports = zk.free_ports(config.size)

    def _answers(self, port: int) -> bool:
        return '"health":"true"' in page(port, "/health")

    def _leads(self, port: int) -> bool:
        return "\netcd_server_is_leader 1" in page(port, "/metrics")

    def _url(self, port: int) -> str:
        return f"{'https' if self.certificates else 'http'}://127.0.0.1:{port}"

    def _prepare(self, number: int, port: int, setting: str) -> list[object]:
        client, peer = self._url(self.client_ports[number - 1]), self._url(self.peer_ports[number - 1])
        options = {
            "name": number,
            "data-dir": self.data_directory(number),
            "listen-client-urls": client,
            "advertise-client-urls": client,
            "listen-peer-urls": peer,
            "initial-advertise-peer-urls": peer,
            "initial-cluster": ",".join(f"{name}={self._url(at)}" for name, at in enumerate(self.peer_ports, 1)),
            "listen-metrics-urls": f"http://127.0.0.1:{port}",
            "quota-backend-bytes": QUOTA_BYTES,
            "log-level": "warn",
        }
        if self.certificates:
            for side in "", "peer-":
                options[f"{side}cert-file"] = options[f"{side}key-file"] = self.certificates / "host.pem"
                options[f"{side}trusted-ca-file"] = self.certificates / "ca.pem"
        return [host.BIN / "etcd", *(f"--{name}={value}" for name, value in options.items()), *setting.split()]


def page(port: int, path: str) -> str:
    """Returns "" while the server does not answer."""
    try:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=5)) as link:
            link.request("GET", path)
            return link.getresponse().read().decode()
    except OSError:
        return ""
