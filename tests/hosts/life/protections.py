"""The protections of a secured ensemble, each with a client that tests it on one member."""

import ssl
import uuid

import zk
from applications import WRITES
from ensemble import Protection
from hosts import wait
from sessions import Access

ELECTION_PORT = 3888
NO_AUTH, QUOTA_EXCEEDED = -102, -125


def _is_locked_out(access: Access, host: str) -> bool:
    """Returns whether a client cannot even read the root znode, which every admitted client may."""
    try:
        with access.session(host) as session:
            return session.call(*zk.read(zk.GET_DATA, "/"))[0] != 0
    except OSError:
        return True


def _fails_with(code: int, access: Access, host: str, request: zk.Request) -> bool:
    def answer() -> tuple[int, bytes, int]:
        with access.session(host) as session:
            return session.call(*request)

    return wait(f"a session on {host} with {access.certificate}", answer)[0] == code


def encrypted_quorum(access: Access) -> Protection:
    def is_enforced(host: str) -> bool:
        try:
            access.connect(host, ELECTION_PORT).close()
        except ssl.SSLError as error:
            # A member may reject an application's certificate, but only a TLS server sends an alert.
            return "ALERT" in str(error.reason)
        except ConnectionResetError, TimeoutError:
            return False
        return True

    return Protection("the members talk TLS to each other", None, is_enforced)


def required_login(access: Access) -> list[Protection]:
    return [
        Protection("plaintext clients are locked out", None, lambda host: _is_locked_out(Access(), host)),
        Protection(
            "clients without a certificate are locked out",
            None,
            lambda host: _is_locked_out(Access(access.ca), host),
        ),
    ]


def closed_root(stranger: Access) -> Protection:
    return Protection(
        "applications cannot create top-level znodes",
        None,
        lambda host: _fails_with(NO_AUTH, stranger, host, zk.create("/intruder")),
    )


def private_subtree(stranger: Access) -> list[Protection]:
    return [
        Protection(
            "other applications cannot read /shop",
            None,
            lambda host: _fails_with(NO_AUTH, stranger, host, zk.read(zk.GET_DATA, "/shop")),
        ),
        Protection(
            f"other applications cannot read {WRITES}, which has the open ACL",
            r"(?i)private ?subtree",
            lambda host: _fails_with(NO_AUTH, stranger, host, zk.read(zk.GET_DATA, WRITES)),
        ),
    ]


def quota(name: str, access: Access, limit_bytes: int) -> Protection:
    def is_enforced(host: str) -> bool:
        request = zk.create(f"/{name}/{uuid.uuid4()}", bytes(2 * limit_bytes))
        return _fails_with(QUOTA_EXCEEDED, access, host, request)

    return Protection(f"{name} cannot exceed its quota", None, is_enforced)


def revocation(name: str, access: Access) -> Protection:
    return Protection(f"{name} is revoked", r"(?i)revo[ck]|crl", lambda host: _is_locked_out(access, host))
