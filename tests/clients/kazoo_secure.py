"""kazoo with a certificate and DIGEST-MD5, against the server of with-tls.sh."""
import os
import queue
import socket

from kazoo.client import KazooClient
from kazoo.security import make_acl

# Shorter than the ping interval: a ping's answer would flush a reply that is stuck in TLS.
PATIENCE_S = 60

os.chdir(os.environ["ZK_FILES"])
client = KazooClient(
    os.environ["ZK_ADDRESS"], timeout=400, use_ssl=True, ca="ca.pem", certfile="alice.crt", keyfile="alice.key",
    sasl_options={"mechanism": "DIGEST-MD5", "username": "bob", "password": "bobsecret"})
client.start(PATIENCE_S)
states, events = queue.Queue(), queue.Queue()
client.add_listener(states.put)
large = os.urandom(1_000_000)
for scheme, name in [("x509", "CN=alice"), ("sasl", "bob")]:
    path = client.create(f"/{scheme}", large, [make_acl(scheme, name, all=True)], ephemeral=True)
    socket.socket.shutdown(client._connection._socket, socket.SHUT_RDWR)
    assert [states.get(timeout=PATIENCE_S) for _ in range(2)] == ["SUSPENDED", "CONNECTED"]
    assert client.get(path, events.put)[0] == large
    # The event and the reply leave the server together.
    client.set_async(path, b"").get(timeout=PATIENCE_S)
    assert events.get(timeout=PATIENCE_S).path == path
    print(f"ok      {scheme}: a megabyte, a watch, a reconnect")
client.stop()
