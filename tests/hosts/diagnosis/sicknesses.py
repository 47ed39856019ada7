"""The sicknesses of the drill. Each function injects one, and describes what `ensemble status` must say."""

import time
from collections.abc import Callable
from dataclasses import dataclass, field

from hosts import ADMIN, CONFIG, MEMBERS, VOLUME, WORK, Host, Roles, run

DATA = f"{VOLUME}/zk-agent"
STOP = "systemctl stop zk-agent"
RESTART = "systemctl restart zk-agent"
MISSING = "ZkAgentMemberMissing"
NO_QUORUM = "ZkAgentNoQuorum"


@dataclass
class Expectation:
    # For each host at fault, a pattern that a finding which names the host must match.
    causes: dict[Host, str]
    # The alert that must fire, if the sickness costs a member.
    alert: str | None = None
    # The part of the remedy that is outside our tools.
    repair: Callable[[], object] = lambda: None
    # Values for the placeholders and options that the printed commands leave to the operator.
    completions: dict[str, str] = field(default_factory=dict)
    # The hosts that nothing can reach.
    down: list[Host] = field(default_factory=list)


Sickness = Callable[[Roles], Expectation]
SICKNESSES: dict[str, Sickness] = {}


def sickness(inject: Sickness) -> Sickness:
    SICKNESSES[inject.__name__.replace("_", "-")] = inject
    return inject


def edit_config(host: Host, script: str) -> Callable[[], object]:
    """Applies a sed script to a host's configuration, and returns the function that reverts it."""
    host.shell(f"cp {CONFIG} good.cfg && sed -i '{script}' {CONFIG}")
    return lambda: host.shell(f"cat good.cfg > {CONFIG}")


@sickness
def member_stopped(roles: Roles) -> Expectation:
    roles.sick.shell(STOP)
    return Expectation({roles.sick: "is stopped"}, MISSING)


@sickness
def two_stopped(roles: Roles) -> Expectation:
    for host in roles.sick, roles.other:
        host.shell(STOP)
    return Expectation({roles.sick: "is stopped", roles.other: "is stopped"}, NO_QUORUM)


@sickness
def host_down(roles: Roles) -> Expectation:
    roles.sick.drop("input", 'iifname != "lo"')
    return Expectation({roles.sick: "cannot be reached"}, MISSING, roles.sick.open_firewall, down=[roles.sick])


@sickness
def leader_hung(roles: Roles) -> Expectation:
    # The packaged watchdog would cure this within 20 seconds.
    drop_in = "/run/systemd/system/zk-agent.service.d"
    leader = roles.leader
    leader.shell(f"mkdir -p {drop_in} && printf '[Service]\\nWatchdogSec=0\\n' > {drop_in}/drill.conf")
    leader.shell(f"systemctl daemon-reload && {RESTART} && zkctl --timeout 60 wait --synced")
    leader.shell(f"zkctl cluster move-leader {leader.id} && systemctl kill --kill-whom=main -s STOP zk-agent")
    return Expectation(
        {leader: "does not answer"}, MISSING, lambda: leader.shell(f"rm -r {drop_in} && systemctl daemon-reload")
    )


@sickness
def bad_setting(roles: Roles) -> Expectation:
    revert = edit_config(roles.sick, "$a syncLimit=5s")
    roles.sick.shell(f"! {RESTART}")
    return Expectation({roles.sick: "cannot start.*syncLimit=5s"}, MISSING, revert)


@sickness
def unreadable_key(roles: Roles) -> Expectation:
    key = f"/etc/zk-agent/{roles.sick}.pem"
    roles.sick.shell(f"stat -c %a {key} > mode && chmod 0 {key} && ! {RESTART}")
    return Expectation(
        {roles.sick: f"cannot start.*{key}"}, MISSING, lambda: roles.sick.shell(f"chmod $(cat mode) {key}")
    )


@sickness
def port_taken(roles: Roles) -> Expectation:
    roles.sick.shell(f"{STOP} && systemd-run --unit squatter -p RuntimeMaxSec=600 python3 -m http.server 2281")
    roles.sick.shell(f"until ss -Hltn sport = 2281 | grep .; do sleep 0.2; done; ! {RESTART}")
    return Expectation({roles.sick: "cannot start.*2281"}, MISSING, lambda: roles.sick.shell("systemctl stop squatter"))


@sickness
def disk_full(roles: Roles) -> Expectation:
    roles.sick.shell(f"! cat /dev/zero > {VOLUME}/junk")
    # The server first uses up the space that it has reserved.
    ADMIN.shell(
        "head -c 600000 /dev/urandom | base64 > large; for n in $(seq 100); do zkctl set /load - < large || :; done"
    )
    return Expectation(
        {roles.sick: f"{VOLUME} is full"}, "ZkAgentDiskFull", lambda: roles.sick.shell(f"rm {VOLUME}/junk")
    )


@sickness
def disk_read_only(roles: Roles) -> Expectation:
    roles.sick.shell(f"{STOP} && mount -o remount,bind,ro {VOLUME} && ! {RESTART}")
    return Expectation(
        {roles.sick: f"{VOLUME} is mounted read-only"},
        MISSING,
        lambda: roles.sick.shell(f"mount -o remount,bind,rw {VOLUME}"),
    )


@sickness
def disk_wiped_while_one_is_stopped(roles: Roles) -> Expectation:
    roles.other.shell(STOP)
    roles.sick.shell(f"{STOP} && rm -r {DATA} && {RESTART}")
    return Expectation({roles.sick: "has no data", roles.other: "is stopped"}, NO_QUORUM)


@sickness
def host_reinstalled(roles: Roles) -> Expectation:
    roles.sick.shell(f"{STOP} && dpkg --purge zk-agent && rm -rf {VOLUME}/* /etc/zk-agent && dpkg -i zk-agent_*.deb")
    roles.sick.shell("systemctl enable --now zk-agent")
    return Expectation({roles.sick: "standalone"}, MISSING)


@sickness
def log_damaged_while_one_is_stopped(roles: Roles) -> Expectation:
    ADMIN.shell(f"for n in $(seq 10); do zkctl set /load {'damageme' * 100}; done")
    roles.sick.wait_until_synced()
    roles.other.shell(STOP)
    roles.sick.shell(f"""{STOP}; log=$(grep -l damageme {DATA}/log-* | tail -n 1)
        printf yyyy | dd of=$log bs=1 conv=notrunc seek=$(grep -abo damageme $log | head -n 1 | cut -d: -f1)
        {RESTART}""")
    return Expectation({roles.sick: "damaged", roles.other: "is stopped"}, NO_QUORUM)


@sickness
def quorum_port_blocked(roles: Roles) -> Expectation:
    roles.sick.drop("output", "tcp dport 2888")
    return Expectation({roles.sick: "cannot connect.*quorum port 2888.*firewall"}, MISSING, roles.sick.open_firewall)


@sickness
def serving_voter_unreachable(roles: Roles) -> Expectation:
    roles.sick.drop("input", "tcp dport { 2888, 3888 } ct state new")
    return Expectation(
        {roles.sick: "cannot be reached by.*port 3888.*firewall"}, "ZkAgentMemberUnreachable", roles.sick.open_firewall
    )


@sickness
def wrong_dns_entry(roles: Roles) -> Expectation:
    edit = f"sed -E 's/[.]1[0-9](\\s+{roles.leader})$/.99\\1/' good.hosts > /etc/hosts"
    roles.sick.shell(f"cp /etc/hosts good.hosts && {edit} && {RESTART}")
    return Expectation(
        {roles.sick: rf"resolves the name {roles.leader} to [\d.]+99.*/etc/hosts"},
        MISSING,
        lambda: roles.sick.shell("cat good.hosts > /etc/hosts"),
    )


@sickness
def quorum_tls_turned_off(roles: Roles) -> Expectation:
    revert = edit_config(roles.sick, "s/^sslQuorum=.*/sslQuorum=false/")
    roles.sick.shell(RESTART)
    return Expectation({roles.sick: "sslQuorum=false"}, MISSING, revert)


@sickness
def certificates_expired(roles: Roles) -> Expectation:
    for name in "ca.pem", "ca.key":
        (WORK / name).write_text(ADMIN.shell(f"cat zk-tls/{name}") + "\n")
    sign = ("-CA", str(WORK / "ca.pem"), "-CAkey", str(WORK / "ca.key"), "-days", "0")
    for member in MEMBERS:
        current = WORK / "current.pem"
        current.write_text(ADMIN.shell(f"cat zk-tls/{member}.pem") + "\n")
        copy = ("openssl", "x509", "-copy_extensions", "copy")
        request = run(*copy, "-x509toreq", "-in", str(current), "-key", str(current))
        expired = run(*copy, "-req", *sign, stdin=request) + "\n" + run("openssl", "pkey", "-in", str(current))
        member.shell(f"cat > /etc/zk-agent/{member}.pem", expired + "\n")
    time.sleep(2)
    for member in roles.sick, roles.other, roles.leader:
        member.shell(RESTART)
    return Expectation(dict.fromkeys(MEMBERS, "have expired"), NO_QUORUM)


@sickness
def user_missing(roles: Roles) -> Expectation:
    roles.sick.shell("sed -i /^shop:/d /etc/zk-agent/users && systemctl reload zk-agent")
    return Expectation({roles.sick: "the user shop"}, completions={"add-user shop": "add-user shop < shop.pw"})


@sickness
def setting_differs(roles: Roles) -> Expectation:
    edit_config(roles.sick, "$a agent.linearizableReads=true")
    roles.sick.shell(RESTART)
    return Expectation({roles.sick: "agent.linearizableReads"}, completions={"VALUE": "false"})


@sickness
def leaders_disk_slow(roles: Roles) -> Expectation:
    volume = str(WORK / roles.leader.name)
    ADMIN.shell(
        "systemd-run --unit writer -E HOME=/root -p RuntimeMaxSec=300 sh -c 'while :; do zkctl set /load x; done'"
    )
    for _ in range(8):
        run("sh", "-c", f"fsfreeze --freeze {volume}; sleep 1; fsfreeze --unfreeze {volume}; sleep 0.3")
    ADMIN.shell("systemctl stop writer")
    return Expectation({roles.leader: "the disk is slow"})


@sickness
def connection_limit(roles: Roles) -> Expectation:
    flood = f"""import socket, time
held = []
while True:
    try:
        held.append(socket.create_connection(("{roles.sick}", 2281)))
    except OSError:
        pass
    time.sleep(0.05)
    held = held[-500:]"""
    roles.other.shell("cat > flood.py && systemd-run --unit flood -p RuntimeMaxSec=300 python3 $PWD/flood.py", flood)
    return Expectation({roles.sick: "maxClientCnxns"}, repair=lambda: roles.other.shell("systemctl stop flood"))


@sickness
def restore_interrupted(roles: Roles) -> Expectation:
    flaky = '#!/bin/sh\ncase "$2" in *set-aside*) exit 255 ;; esac\nexec ssh "$@"\n'
    ADMIN.shell("rm -f zk.backup && zkctl backup zk.backup && install /dev/stdin flaky-ssh", flaky)
    ADMIN.shell("! zkctl ensemble restore zk.backup --yes --ssh ./flaky-ssh --wait 20s")
    return Expectation(
        {ADMIN: "a restore is unfinished"}, NO_QUORUM, completions={"restore": "restore zk.backup --yes"}
    )
