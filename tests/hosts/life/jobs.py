"""The steps that an administrator takes on a running ensemble."""

import itertools

import protections
import zk
from commands import complete, execute, perform
from ensemble import Ensemble, Member
from hosts import HOME, log, wait
from invariants import check_data, check_ensemble
from plan import Security
from sessions import Access
from switches import BACKUPS, add_guards, install_packages

QUOTA_BYTES = 1000
SETTINGS = {"/shop/settings": b"root", "/shop/settings/colors": b"", "/shop/settings/colors/sky": b"blue"}
application_numbers = itertools.count(1)


def secure_start(ensemble: Ensemble) -> None:
    """Adds TLS, and moves the application to it."""
    perform(ensemble, ensemble.admin, f"{ensemble.zkctl()} ensemble secure start", lines=22)
    ensemble.security = Security.STARTED
    # The previous release takes no list of paths.
    access = _add_application(ensemble, "shop", " /shop" * (ensemble.release == "current"))
    with ensemble.reader_lock:
        ensemble.access = access
    ensemble.deploy_applications()
    ensemble.protections.append(protections.encrypted_quorum(ensemble.access))


def secure(ensemble: Ensemble) -> None:
    if ensemble.security == Security.OPEN:
        secure_start(ensemble)
    stranger = _add_application(ensemble, "stranger")
    gained = protections.private_subtree(stranger) if ensemble.release == "current" else []
    if ensemble.security < Security.FINISHED:
        gained += protections.required_login(ensemble.access)
        for protection in gained:
            is_blind = protection.is_enforced(str(ensemble.members[0]))
            assert not is_blind, f"this check passes on an open ensemble: {protection.description}"
        gained.append(protections.closed_root(stranger))
    perform(ensemble, ensemble.admin, "zkctl ensemble secure finish --yes", lines=14)
    ensemble.security = Security.FINISHED
    ensemble.protections += gained


def upgrade(ensemble: Ensemble) -> None:
    """Upgrades from the previous release, and takes the steps that the changelog and the warnings ask for."""
    admin = ensemble.admin
    install_packages(admin, "current", "zkctl")
    ensemble.release = "current"
    files = "/srv/packages/current/zk-agent_*.deb /srv/packages/current/zkctl_*.deb"
    perform(ensemble, admin, f"{ensemble.zkctl()} ensemble upgrade {files}", lines=7)
    for member in ensemble.members:
        member.host.shell("""
            dpkg-deb --fsys-tarfile /srv/packages/current/zk-agent_*.deb | tar -xO ./usr/bin/zk-agent |
                cmp - /proc/$(systemctl show --value --property=MainPID zk-agent)/exe""")
    add_guards(ensemble)
    if ensemble.security:
        _add_application(ensemble, "shop", " /shop")
    if ensemble.security == Security.FINISHED:
        perform(ensemble, admin, "zkctl ensemble secure finish --yes", lines=14)
        ensemble.protections += protections.private_subtree(ensemble.copy_certificate("stranger"))


def add_application(ensemble: Ensemble) -> None:
    """Adds an application with a quota, and sometimes retires it again."""
    name = f"app{next(application_numbers)}"
    access = _add_application(ensemble, name, f" --hard-bytes {QUOTA_BYTES}")
    for member in ensemble.members:
        with access.session(str(member)) as session:
            session.must(zk.create(f"/{name}/{member}"))
    if ensemble.rng.random() < 0.5:
        perform(ensemble, ensemble.admin, f"zkctl ensemble revoke {name}", lines=4)
        ensemble.protections.append(protections.revocation(name, access))
    elif ensemble.security == Security.FINISHED:
        ensemble.protections.append(protections.quota(name, access, QUOTA_BYTES))


def add_member(ensemble: Ensemble) -> None:
    _join(ensemble, "")


def replace_member(ensemble: Ensemble) -> None:
    failed = ensemble.rng.choice(ensemble.members)
    log(f"{failed} fails permanently")
    failed.host.cut_power()
    ensemble.members.remove(failed)
    ensemble.applications.wait_for_progress()
    _join(ensemble, f" --replace {failed.id}")
    if ensemble.security:
        perform(ensemble, ensemble.admin, f"zkctl ensemble revoke {failed}", lines=4)


def remove_member(ensemble: Ensemble) -> None:
    """The removed host stays up, so the background reader notices if it still serves."""
    leaving = ensemble.rng.choice(ensemble.members)
    ensemble.members.remove(leaving)
    perform(ensemble, ensemble.admin, f"{ensemble.zkctl()} ensemble remove-member {leaving}", lines=11)
    ensemble.deploy_applications()


def undelete(ensemble: Ensemble) -> None:
    """Deletes znodes that are older than the first migration, and gets them back."""
    member = ensemble.rng.choice(ensemble.running("zk-agent"))
    zkctl = ensemble.zkctl(member)
    execute(ensemble.admin, f"{zkctl} rm -r --yes /shop/settings")
    assert _read_settings(ensemble) == dict.fromkeys(SETTINGS), "the znodes have not been deleted"
    complete(ensemble, ensemble.admin, f"{zkctl} undelete /shop/settings --yes")
    restored = _read_settings(ensemble)
    assert restored == SETTINGS, f"undelete has restored {restored}"


def restore(ensemble: Ensemble) -> None:
    """Takes a backup while the applications write, and restores it after they have written more."""
    applications = ensemble.applications
    member = ensemble.rng.choice(ensemble.members)
    kept = len(applications.writes)
    check_data(ensemble, member)
    if ensemble.rng.random() < 0.5:
        backup = BACKUPS
        execute(member.host, "systemctl start zk-agent-backup")
    else:
        backup = f"{HOME}/zk.backup"
        execute(member.host, f"(umask 077; zk-agent backup --config /etc/zk-agent/zoo.cfg --to - > {backup})")
    # The first round of progress may still report writes from before the end of the backup.
    applications.wait_for_progress()
    applications.wait_for_progress()
    applications.stop()
    applications.check()
    discarded = applications.writes[-1].name
    with ensemble.reader_lock:
        del applications.writes[kept:]
    perform(ensemble, ensemble.admin, f"{ensemble.zkctl()} ensemble restore {member}:{backup} --yes", lines=12)
    for restored in ensemble.members:
        assert discarded not in check_data(ensemble, restored), f"{restored} has data from after the backup"
    ensemble.deploy_applications()


def _add_application(ensemble: Ensemble, name: str, options: str = "") -> Access:
    perform(ensemble, ensemble.admin, f"zkctl ensemble add-app {name}{options}", lines=12)
    return ensemble.copy_certificate(name)


def _join(ensemble: Ensemble, options: str) -> None:
    host = ensemble.boot_host()
    install_packages(host, ensemble.release)
    perform(ensemble, ensemble.admin, f"{ensemble.zkctl()} ensemble add-member {host}{options}", lines=12)
    server_id = int(host.shell("cat $(sed -n 's/^dataDir=//p' /etc/zk-agent/zoo.cfg)/myid"))
    ensemble.members.append(Member(server_id, host, "zk-agent"))
    check_ensemble(ensemble)
    ensemble.deploy_applications()


def _read_settings(ensemble: Ensemble) -> dict[str, bytes | None]:
    def read() -> dict[str, bytes | None]:
        with ensemble.access.session(str(ensemble.members[0])) as session:
            return {path: zk.read_data(session, path) for path in SETTINGS}

    return wait("a session", read)
