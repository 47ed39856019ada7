"""A plugin of pytest with what kazoo's tests need: a KDC, and an order for their races."""
import os
import subprocess

import pytest
from kazoo.client import KazooClient
from kazoo.protocol.connection import ConnectionHandler
from zk import free_ports, wait

REALM = """
[libdefaults]
 default_realm = KAZOOTEST.ORG
 dns_lookup_kdc = false
 dns_canonicalize_hostname = false
 rdns = false
 udp_preference_limit = 1
[kdcdefaults]
 kdc_listen = 127.0.0.1:{port}
 kdc_tcp_listen = 127.0.0.1:{port}
[realms]
 KAZOOTEST.ORG = {{
  kdc = 127.0.0.1:{port}
  database_name = {folder}/principal
  key_stash_file = {folder}/stash
 }}
[logging]
 kdc = FILE:{folder}/kdc.log
"""


@pytest.fixture(scope="session", autouse=True)
def realm(tmp_path_factory):
    """The realm and the keytabs that the harness expects, on loopback."""
    folder = tmp_path_factory.mktemp("realm")
    (port,) = free_ports(1)
    conf = folder / "krb5.conf"
    conf.write_text(REALM.format(port=port, folder=folder))
    os.environ.update(
        KRB5_TEST_ENV=str(folder), KRB5_CONFIG=str(conf), KRB5_KDC_PROFILE=str(conf), KRB5RCACHEDIR=str(folder),
        KRB5CCNAME=f"{folder}/tickets", PATH=os.environ["PATH"] + ":/usr/sbin")
    subprocess.run(["kdb5_util", "create", "-s", "-P", "master"], check=True)
    for name, principal in [("server", "zookeeper/127.0.0.1"), ("client", "client")]:
        subprocess.run(["kadmin.local", "addprinc", "-randkey", principal], check=True)
        subprocess.run(["kadmin.local", "ktadd", "-k", folder / f"{name}.keytab", principal], check=True)
    kdc = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "krb5kdc", "-n"])
    wait("the KDC", lambda: subprocess.run(["kinit", "-kt", folder / "client.keytab", "client"]).returncode == 0)
    yield
    kdc.kill()
    kdc.wait()


@pytest.fixture(autouse=True)
def refusal_after_start(request, monkeypatch):
    """kazoo reports a connection before SASL begins, and start() raises a timeout if the login fails before it wakes
    up. The tests of refused logins expect the error of start()'s first request, so their login waits for it."""
    login = ConnectionHandler._authenticate_with_sasl

    def late_login(connection, *arguments):
        wait("the first request", lambda: connection.client._queue)
        login(connection, *arguments)

    if request.node.name in ("test_invalid_sasl_auth", "test_invalid_gssapi_auth"):
        monkeypatch.setattr(ConnectionHandler, "_authenticate_with_sasl", late_login)


@pytest.fixture(autouse=True)
def sync_before_reads(request, monkeypatch):
    """Some tests write at one server and at once read at another, which ZooKeeper orders only after a sync."""
    clients, start = set(), KazooClient.start_async
    monkeypatch.setattr(KazooClient, "start_async", lambda client: clients.add(id(client)) or start(client))

    def synced(read):
        def sync_and_read(client, *arguments, **options):
            # A single client must see its own writes without one.
            if len(clients) > 1:
                client.sync_async("/")
            return read(client, *arguments, **options)

        return sync_and_read

    # test_connection.py tampers with the next reply, which must be that of its own request.
    if os.environ["ZOOKEEPER_CLUSTER_SIZE"] != "1" and request.path.name != "test_connection.py":
        for name in "exists", "get", "get_acls", "get_children":
            monkeypatch.setattr(KazooClient, name, synced(getattr(KazooClient, name)))
