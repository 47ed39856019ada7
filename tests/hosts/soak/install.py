"""Installs, secures, upgrades and downgrades the ensemble as the manual describes."""

from pathlib import Path

from hosts import CONFIG, HOSTS, NAMES, PATIENCE_S, Host, run

SAFE_TO_STOP = f"zkctl safe-to-stop --wait {PATIENCE_S}"
CERTIFICATES = "--ca zk-tls/ca.pem --cert zk-tls/client.pem"


def password(user: str) -> str:
    return f"password-of-{user}"


def copy_packages(source: Path, directory: str) -> None:
    for host in HOSTS:
        host.shell(f"mkdir /srv/{directory}")
        for package in ("zk-agent", "zkctl"):
            (deb,) = source.glob(f"{package}_*.deb")
            run("docker", "cp", "--follow-link", str(deb), f"{host}:/srv/{directory}/")


def install_packages(host: Host, directory: str) -> str:
    options = "--yes --allow-downgrades --option Dpkg::Options::=--force-confold"
    return host.shell(f"DEBIAN_FRONTEND=noninteractive apt-get install {options} /srv/{directory}/*.deb 2>&1")


def create_ensemble() -> None:
    for host in HOSTS:
        install_packages(host, "previous")
        host.shell(f"systemctl enable zk-agent; zkctl cluster init {NAMES}")
    for host in HOSTS:
        host.wait_until_synced()


def enable_tls() -> None:
    """Enables TLS, and copies the certificates to zk-tls in the current directory."""
    first, *others = HOSTS
    key = first.shell(f"""
        ssh-keygen -q -N '' -f ~/.ssh/id_ed25519
        ssh-keyscan -T {PATIENCE_S} {NAMES} > .ssh/known_hosts
        cat .ssh/id_ed25519.pub""")
    for host in others:
        host.shell(f"mkdir -p .ssh zk-tls; echo '{key}' > .ssh/authorized_keys")
    first.shell(f"zkctl tls init {NAMES}; zkctl -s {first}:2181 tls enable; rm zk-tls/ca.key")
    for host in others:
        first.shell(f"scp zk-tls/ca.pem zk-tls/client.pem {host}:zk-tls")
    run("docker", "cp", f"{first}:{first.shell('realpath zk-tls')}", ".")


def require_logins() -> None:
    """Adds the users and closes the plaintext port. The digest scheme is for ClickHouse, which has no SASL."""
    for host in HOSTS:
        for user in ("admin", "solr", "kazoo", "clickhouse"):
            host.shell(f"umask 077; echo {password(user)} > {user}.pw")
        host.shell(rf"""
            zkctl user add admin --super --password-file admin.pw
            for user in solr kazoo; do zkctl user add $user --password-file $user.pw; done
            printf '%s\n' enforce.auth.enabled=true enforce.auth.schemes=sasl,digest >> {CONFIG}
            sed -i -e '/^clientPort/d' -e '/^server\./s/;.*//' {CONFIG}
            {SAFE_TO_STOP}
            systemctl stop zk-agent
            systemctl start zk-agent
            zkctl context set local --servers {host}:2281 {CERTIFICATES} --user admin --password-file admin.pw \
                --admin /run/zk-agent/admin.sock
            zkctl context use local""")
        host.wait_until_synced()
    HOSTS[0].shell("""
        for user in solr kazoo; do zkctl create /$user --acl sasl:$user:cdrwa; done
        zkctl create /clickhouse --acl "digest:$(zkctl digest clickhouse --password-file clickhouse.pw):cdrwa"
        zkctl acl set / world:anyone:r,sasl:admin:cdrwa""")


def follow_recommendations() -> None:
    """Does what `ensemble status` recommends for an ensemble that was secured by hand."""
    HOSTS[0].shell("zkctl ensemble restart --set agent.privateSubtrees=true --yes; systemctl start zk-agent-backup")


def check_security() -> None:
    for host in HOSTS:
        assert not host.shell("ss -Hltn 'sport = :2181'"), f"{host} has a plaintext port"
        answer = host.shell(f"zkctl -s {host}:2281 {CERTIFICATES} ls / || echo $?")
        assert answer == "6", f"{host} must deny access without a login, but zkctl returned {answer}"
        host.shell(f"grep -x sslQuorum=true {CONFIG}; zkctl tls check {CONFIG}")


def change_version(host: Host, directory: str) -> None:
    before = host.metrics()["zk_version"]
    output = install_packages(host, directory)
    assert not host.shell("find /run -maxdepth 1 -name zk-agent-restart-required"), output
    host.wait_until_synced()
    assert host.metrics()["zk_version"] != before, f"{host} still runs {before}"


def upgrade(host: Host) -> None:
    change_version(host, "current")


def downgrade(host: Host) -> None:
    """Before the first host, gives the sessions passwords that the previous release accepts."""
    if len({member.metrics()["zk_version"] for member in HOSTS}) == 1:
        host.shell("zkctl cluster passwords formula")
    change_version(host, "previous")
