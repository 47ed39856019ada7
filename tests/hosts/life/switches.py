"""The steps that change which program runs on a host, or try to."""

import shlex

from commands import attempt, complete, execute, perform
from ensemble import Ensemble, Member, Program
from hosts import PATIENCE_S, Host, log, wait
from invariants import check_member
from plan import Release, Security
from sessions import Access
from zookeeper import DEFAULT_CONFIG, DEPENDENT

BACKUPS = "/var/lib/zk-agent-backup"
GUARD = "zkctl migrate guard"
# `timeout` exits with this code if the command was still running, and with a higher one if it could not run.
TIMED_OUT = 124
# A server that must refuse to start has this long to exit.
REFUSAL_S = 60


def install_packages(host: Host, release: Release, names: str = "{zk-agent,zkctl}") -> None:
    log(f"{host}: install {names} of the {release} release")
    host.shell(f"apt-get install --yes --reinstall --allow-downgrades /srv/packages/{release}/{names}_*.deb")


def install_and_reboot(ensemble: Ensemble) -> None:
    """An installed package must not take ZooKeeper's place at the next boot."""
    member = ensemble.rng.choice(ensemble.members)
    _install_beside_zookeeper(ensemble, member)
    _reboot(ensemble, member)


def migrate(ensemble: Ensemble) -> None:
    for member in ensemble.leader_last(ensemble.running("zookeeper")):
        _migrate_member(ensemble, member)


def migrate_one(ensemble: Ensemble) -> None:
    _migrate_member(ensemble, ensemble.leader_last(ensemble.members)[0])


def roll_back(ensemble: Ensemble) -> None:
    for member in ensemble.leader_last(ensemble.running("zk-agent")):
        _roll_back_member(ensemble, member)


def roll_back_one(ensemble: Ensemble) -> None:
    _roll_back_member(ensemble, ensemble.leader_last(ensemble.members)[0])


def add_guards(ensemble: Ensemble) -> None:
    """Follows the warning about hosts that the previous release has migrated."""
    status = f"{ensemble.zkctl()} ensemble status"
    unguarded = [member for member in ensemble.members if member.has_switched]
    assert not unguarded or GUARD in attempt(ensemble.admin, status).output, f"`{status}` does not name `{GUARD}`"
    for member in unguarded:
        perform(ensemble, member.host, GUARD, lines=1)
        # The previous release's migration may have stopped this service.
        execute(member.host, f"systemctl start {DEPENDENT}")
    wait("the warning about the guard to end", lambda: GUARD not in attempt(ensemble.admin, status).output)


def reboot(ensemble: Ensemble) -> None:
    """Reboots one host, or cuts the power of all, so that no member can rely on the others' data."""
    if ensemble.rng.random() < 0.7:
        _reboot(ensemble, ensemble.rng.choice(ensemble.members))
        return
    log("cut the power of all members")
    ensemble.applications.stop()
    for member in ensemble.members:
        member.host.cut_power()
    for member in ensemble.members:
        member.host.boot()
    ensemble.deploy_applications()


def start_wrong_server(ensemble: Ensemble) -> None:
    """Tries to start the replaced server, first beside the current one, and then while its ports are free."""
    switched = [member for member in ensemble.members if member.has_switched]
    if not switched:
        log("every host that had both servers has been replaced")
        reboot(ensemble)
        return
    member = ensemble.rng.choice(switched)
    host, unit = member.host, ensemble.unit(member.program)
    wrong: Program = "zookeeper" if member.program == "zk-agent" else "zk-agent"
    wrong_unit = ensemble.unit(wrong)
    through_dependent = f"systemctl restart {DEPENDENT}"
    if wrong == "zk-agent" or not member.has_dependent:
        through_dependent = f"systemd-run --wait --property={{Wants,After}}={wrong_unit} true"
    ways = ensemble.rng.sample([f"systemctl start {wrong_unit}", through_dependent], 2)

    process = host.unit(unit, "MainPID")
    for way in ways:
        attempt(host, way)
        assert host.unit(unit, "MainPID") == process, f"`{way}` has stopped {member.program} on {member}"
        _wait_until_refused(ensemble, member, wrong)

    execute(host, f"systemctl stop {unit}")
    # The earlier attempts may have reached the unit's start limit.
    host.shell("systemctl reset-failed")
    attempt(host, ways[0])
    _wait_until_refused(ensemble, member, wrong)
    result = attempt(host, _by_hand(ensemble, member, wrong))
    assert 0 < result.code < TIMED_OUT, f"{wrong} has not refused to start by hand on {member}: {result}"
    execute(host, f"systemctl start {unit} {DEPENDENT if member.has_dependent else ''}")


def _wait_until_refused(ensemble: Ensemble, member: Member, wrong: Program) -> None:
    def has_ended() -> bool:
        _check_not_serving(ensemble, member, wrong)
        return member.host.unit(ensemble.unit(wrong), "ActiveState") in ("inactive", "failed")

    wait(f"{wrong} to refuse to start on {member}", has_ended)


def _check_not_serving(ensemble: Ensemble, member: Member, wrong: Program) -> None:
    # The outdated configuration may have another port than the current one.
    for access in {ensemble.access, Access()}:
        status = access.status(str(member))
        assert not status or status[0] != wrong, (
            f"{wrong} has started on its outdated files on {member}, and is serving"
        )


def _by_hand(ensemble: Ensemble, member: Member, wrong: Program) -> str:
    if wrong == "zookeeper":
        command = shlex.join(ensemble.zookeeper.command.split())
    else:
        release = ensemble.rng.choice(["previous", ensemble.release])
        member.host.shell(f"dpkg-deb --extract /srv/packages/{release}/zk-agent_*.deb /tmp/{release}")
        command = f"/tmp/{release}/usr/bin/zk-agent --config /etc/zk-agent/zoo.cfg"
    # Each server's user has the name of the program.
    return f"cd /; timeout {REFUSAL_S} setpriv --reuid={wrong} --regid={wrong} --init-groups {command}"


def _reboot(ensemble: Ensemble, member: Member) -> None:
    if member.program == "zk-agent":
        execute(member.host, f"zkctl safe-to-stop --wait {PATIENCE_S}")
    attempt(member.host, "systemctl reboot")
    member.host.wait_until_down()
    member.host.boot()
    ensemble.wait_until_serving(member)


def _install_beside_zookeeper(ensemble: Ensemble, member: Member) -> None:
    if member.host.path("/usr/bin/zk-agent").exists():
        return
    if ensemble.release == "current":
        install_packages(member.host, "current")
        return
    # The previous release's package would enable and start an empty server on ZooKeeper's port.
    member.host.shell("printf '#!/bin/sh\\nexit 101\\n' | install /dev/stdin /usr/sbin/policy-rc.d")
    install_packages(member.host, "previous")
    member.host.shell("rm /usr/sbin/policy-rc.d && systemctl disable --no-reload zk-agent")


def _migrate_member(ensemble: Ensemble, member: Member) -> None:
    host, zookeeper = member.host, ensemble.zookeeper
    _install_beside_zookeeper(ensemble, member)
    command = f"zkctl migrate from-zookeeper{_credentials(ensemble, member)}"
    if zookeeper.config != DEFAULT_CONFIG:
        command += f" {zookeeper.conf_option}"
    if ensemble.release == "previous" and zookeeper.unit != "zookeeper.service":
        command += f" --stop 'systemctl disable --now {zookeeper.unit}'"
    preview = complete(ensemble, host, f"{command} --dry-run").output
    command += " --yes"

    dependent_process = host.unit(DEPENDENT, "MainPID")
    backups = set(host.path(BACKUPS).glob("zk-*"))
    sequel = ensemble.rng.choice(["repeat", "revert", "power cut"])

    def after_interruption() -> None:
        nonlocal dependent_process
        if sequel == "revert":
            _revert_interrupted_migration(ensemble, member)
        if sequel == "power cut":
            dependent_process = _cut_power_and_boot(member)

    perform(ensemble, host, command, lines=10, after_interruption=after_interruption)
    member.program, member.has_switched = "zk-agent", True
    check_member(ensemble, member)

    if ensemble.release == "current":
        assert set(host.path(BACKUPS).glob("zk-*")) - backups, f"the migration of {member} has left no backup"
        assert host.unit(DEPENDENT, "MainPID") == dependent_process, f"the migration has stopped {DEPENDENT}"
        assert DEPENDENT in preview or not member.has_dependent, f"the dry run does not name {DEPENDENT}:\n{preview}"


def _revert_interrupted_migration(ensemble: Ensemble, member: Member) -> None:
    command = f"zkctl migrate back-to-zookeeper --yes{_credentials(ensemble, member)}"
    # The command may refuse if the migration had changed nothing yet. ZooKeeper must then still be running.
    result = attempt(member.host, command)
    is_running = member.host.unit(ensemble.zookeeper.unit, "ActiveState") == "active"
    assert is_running, f"ZooKeeper stays down after an interrupted migration:\n{member}# {command}\n{result}"
    check_member(ensemble, member)


def _cut_power_and_boot(member: Member) -> str:
    """Returns the new process ID of the dependent service."""
    log(f"cut the power of {member}")
    member.host.cut_power()
    member.host.boot()
    return member.host.unit(DEPENDENT, "MainPID")


def _roll_back_member(ensemble: Ensemble, member: Member) -> None:
    host, zookeeper = member.host, ensemble.zookeeper
    command = f"zkctl migrate back-to-zookeeper --yes{_credentials(ensemble, member)}"
    if not member.has_zookeeper:
        zookeeper.install(host, member.id, {other.id: str(other) for other in ensemble.members})
        member.has_zookeeper = True
        command += f" {zookeeper.conf_option}"
    if ensemble.release == "previous" and zookeeper.unit != "zookeeper.service":
        command += f" --start 'systemctl enable --now {zookeeper.unit}'"
    dependent_process = host.unit(DEPENDENT, "MainPID")
    perform(ensemble, host, command, lines=6)
    member.program, member.has_switched = "zookeeper", True
    check_member(ensemble, member)
    if ensemble.release == "current":
        assert host.unit(DEPENDENT, "MainPID") == dependent_process, f"the rollback has stopped {DEPENDENT}"


def _credentials(ensemble: Ensemble, member: Member) -> str:
    """Gives a member that accepts only TLS the administrator's certificate, and returns the options for it."""
    if ensemble.security < Security.FINISHED:
        return ""
    member.host.shell("mkdir -p zk-tls")
    ensemble.admin.shell(f"scp zk-tls/ca.pem zk-tls/admin.pem {member}:zk-tls")
    return " --ca zk-tls/ca.pem --cert zk-tls/admin.pem"
