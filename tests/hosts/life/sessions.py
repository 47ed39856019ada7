"""Talks to one server directly, with or without TLS."""

import contextlib
import socket
import ssl
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import zk

PLAINTEXT_PORT, TLS_PORT = 2181, 2281
TIMEOUT_S = 20
CLOSE_SESSION = -11


@dataclass(frozen=True)
class Access:
    """A way to connect. Without a CA, it uses the plaintext port."""

    ca: Path | None = None
    certificate: Path | None = None

    @property
    def port(self) -> int:
        return TLS_PORT if self.ca else PLAINTEXT_PORT

    def connect(self, host: str, port: int | None = None) -> socket.socket:
        link = socket.create_connection((host, port or self.port), TIMEOUT_S)
        if not self.ca:
            return link
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.ca)
        if self.certificate:
            context.load_cert_chain(self.certificate)
        return context.wrap_socket(link, server_hostname=host)

    def status(self, host: str) -> tuple[str, str] | None:
        """Returns the program ("zookeeper" or "zk-agent") and the role of a server, or None if it does not serve."""
        answer = b""
        with contextlib.suppress(OSError), self.connect(host) as link:
            link.sendall(b"srvr")
            while part := link.recv(4096):
                answer += part
        role = answer.decode().partition("Mode: ")[2].partition("\n")[0]
        return ("zk-agent" if b"zk-agent" in answer else "zookeeper", role) if role else None

    @contextlib.contextmanager
    def session(self, host: str) -> Iterator[Session]:
        """Raises OSError if the server does not grant a session."""
        with self.connect(host) as link:
            session = Session(link)
            try:
                yield session
            finally:
                with contextlib.suppress(OSError):
                    session.call(CLOSE_SESSION, b"")
                session.close()


class Session(zk.Client):
    """A new session. Creating it is a write, so it sees every write that was acknowledged before."""

    def __init__(self, link: socket.socket) -> None:
        self.socket = link
        self.input = link.makefile("rb")
        link.sendall(zk.text(struct.pack(">iqiq", 0, 0, 1000 * TIMEOUT_S, 0) + zk.text(bytes(16)) + b"\0"))
        self.frame()

    def must(self, request: zk.Request) -> bytes:
        code, record, _ = self.call(*request)
        assert code == 0, f"the request {request} failed with code {code}"
        return record

    def children(self, path: str) -> set[str]:
        record = self.must(zk.read(zk.GET_CHILDREN, path))[4:]
        names = set()
        while record:
            name = zk.first_text(record)
            names.add(name.decode())
            record = record[4 + len(name) :]
        return names
