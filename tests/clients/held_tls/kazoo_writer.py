"""kazoo_writer.py SERVER PATH - kazoo, with a SASL login on top of TLS. See main.py."""

import sys
import time
from pathlib import Path

from kazoo.client import KazooClient  # type: ignore[import-not-found,import-untyped,unused-ignore]
from kazoo.exceptions import KazooException  # type: ignore[import-not-found,import-untyped,unused-ignore]
from kazoo.security import make_acl  # type: ignore[import-not-found,import-untyped,unused-ignore]


def report(line: str) -> None:
    # Two threads report, and print() would write the line ending separately.
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


server, path = sys.argv[1:]
login = {"mechanism": "DIGEST-MD5", "username": "bob", "password": Path("bob.pw").read_text().strip()}
client = KazooClient(
    server, timeout=30, use_ssl=True, ca="ca.pem", certfile="kazoo.pem", keyfile="kazoo.pem", sasl_options=login
)
client.start(60)
client.add_listener(lambda state: None if state == "CONNECTED" else report("disconnected"))
client.create(path, acl=[make_acl("sasl", "bob", all=True)], ephemeral=True)
while True:
    try:
        report(f"wrote {client.set(path, bytes(100)).version}")
    except KazooException as error:
        report(f"failed {error!r}")
    time.sleep(0.05)
