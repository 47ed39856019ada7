"""A plugin of pytest with the KDC that kazoo's tests expect. It changes nothing in kazoo."""
import os
import subprocess

import pytest
from zk import free_ports, wait

# `rdns` is set as in kazoo's own init_krb5.sh: its client asks for a ticket for 127.0.0.1.
REALM = """
[libdefaults]
 default_realm = KAZOOTEST.ORG
 dns_lookup_kdc = false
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
