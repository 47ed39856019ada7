"""Starts servers after a fault, and follows their advice as an operator would."""

import json
import os
import re
import shutil

import zk
from host import MIB, Host, describe
from scenario import Scenario, sufficient_mib

REFUSED = 78
ADVICE = re.compile(r"zk-agent recover --config \S+ --from ([\w/.-]*\w)")
REMOVAL_ADVICE = re.compile(r"(\S+/(?:identity|epochs|members|provenance)): .*(move it away|remove it|remove the file)")
LOST_HEADER = re.compile("too few for a header|header checksum|first eight bytes")
DIVERGED = "history: diverged"
MEMBER_ADVICE = "zkctl cluster recover"


def make_room(scenario: Scenario, host: Host) -> None:
    """Deletes the directories that were set aside, but only if they leave less space than a server needs."""
    directories = host.files("aside-*", "damaged-*")
    used = sum(file.stat().st_size for directory in directories for file in directory.rglob("*"))
    if shutil.disk_usage(host.volume).total - used < sufficient_mib(scenario.settings) * MIB:
        for directory in directories:
            shutil.rmtree(directory)


def has_refused(host: Host) -> bool:
    assert host.exit_code() in (None, REFUSED), f"{host.name} exited with code {host.exit_code()}"
    return host.exit_code() == REFUSED


def comes_up(host: Host) -> bool:
    zk.wait(f"{host.name} to serve or exit", lambda: has_refused(host) or host.is_serving())
    return not has_refused(host)


def set_aside(scenario: Scenario, host: Host) -> None:
    scenario.note(f"set-aside on {host.name}")
    result = host.tool("set-aside")
    assert result.returncode == 0, describe(result)
    make_room(scenario, host)
    host.is_damaged = False


def recoverable_zxid(host: Host) -> int:
    result = host.tool("recover", "--from", host.data_dir, "--dry-run", "--json")
    return 0 if result.returncode else int(json.loads(result.stdout)["zxid"], 16)


def accept_loss(scenario: Scenario, zxid: int, intact_zxid: int) -> None:
    """Forgets the writes after `zxid`, unless the files still held some of them."""
    required = scenario.model.at(intact_zxid).zxid
    assert zxid >= required, f"the remedy keeps the writes up to {zxid:#x}, but {required:#x} should have survived"
    scenario.model.roll_back(zxid)


def recover(scenario: Scenario, host: Host, source: str, intact_zxid: int) -> None:
    scenario.note(f"recover on {host.name}")
    old_files = {file.name for file in host.files("log-*", "snapshot-*") if file.stat().st_size}
    result = host.tool("recover", "--from", source, "--json")
    assert result.returncode == 0, describe(result)
    destroyed = old_files - {file.name for file in host.files("aside-*/*")}
    assert not destroyed, f"recover kept no copy of {sorted(destroyed)}"
    accept_loss(scenario, int(json.loads(result.stdout)["zxid"], 16), intact_zxid)
    make_room(scenario, host)
    host.is_damaged = False


def start_damaged(scenario: Scenario, host: Host, intact_zxid: int) -> None:
    """Starts a server that may refuse its files. No remedy may lose the writes up to `intact_zxid`."""
    verified = host.tool("verify")
    host.start()
    if comes_up(host):
        if "repair: begun" in host.output():
            scenario.note(f"{host.name} repairs itself")
            zk.wait(f"the repair of {host.name}", lambda: "repair: done" in host.output())
            make_room(scenario, host)
        return
    assert verified.returncode, f"{host.name} refuses files that verify accepted"
    refusal = host.output().splitlines()[-1]
    if len(scenario.hosts) == 1 and (removal := REMOVAL_ADVICE.search(refusal)):
        scenario.note(f"remove {removal[1]}, as advised")
        os.unlink(removal[1])
        start_damaged(scenario, host, intact_zxid)
        return
    # No record of a segment can be read without its header, and there may be no snapshot either.
    is_lost = "no complete state" in refusal or (LOST_HEADER.search(refusal) and not recoverable_zxid(host))
    if len(scenario.hosts) > 1:
        set_aside(scenario, host)
    elif not is_lost and (advice := ADVICE.search(refusal)):
        recover(scenario, host, advice[1], intact_zxid)
    else:
        assert not recoverable_zxid(host), "recover finds a complete state, but the refusal does not name the command"
        scenario.note("`zk-agent recover` finds no complete state")
        accept_loss(scenario, 0, intact_zxid)
        set_aside(scenario, host)
    host.start()


def join_restored_ensemble(scenario: Scenario, host: Host, intact_zxid: int) -> None:
    """Waits for a restored member to join. If its copy is newer than the leader's, its data has to be set aside."""
    zk.wait(f"{host.name} to join", lambda: has_refused(host) or host.is_serving() or DIVERGED in host.output())
    if has_refused(host):
        start_damaged(scenario, host, intact_zxid)
    elif DIVERGED in host.output():
        host.kill()
        set_aside(scenario, host)
        host.start()


def start_restored_ensemble(scenario: Scenario, intact_zxid: int) -> None:
    """Starts members that were all restored from copies. They must form a quorum or ask for a recovery."""
    hosts = scenario.hosts
    voters = [host for host in hosts if not host.is_observer]

    def needs_recovery() -> bool:
        return sum(has_refused(host) or MEMBER_ADVICE in host.output() for host in voters) > len(voters) // 2

    for host in hosts:
        host.start()
    zk.wait("a quorum or the advice to recover", lambda: needs_recovery() or any(map(Host.is_serving, hosts)))
    if not needs_recovery():
        for host in hosts:
            join_restored_ensemble(scenario, host, intact_zxid)
        return
    for host in hosts:
        host.kill()
    newest = max(voters, key=recoverable_zxid)
    for host in hosts:
        if host is newest and recoverable_zxid(host):
            recover(scenario, host, str(host.data_dir), intact_zxid)
        else:
            set_aside(scenario, host)
    for host in hosts:
        host.start()
