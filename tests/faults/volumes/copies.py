"""Steps that copy the directories of running servers and restore them."""

import shutil
from pathlib import Path
from signal import SIGKILL

from host import Host, newest_snapshot
from recovery import make_room, start_damaged, start_restored_ensemble
from scenario import Scenario, read_tree, wait_for_writes


def copy_of(host: Host, path: Path) -> Path:
    return host.home / "copy" / path.relative_to(host.home)


def copy_directories(scenario: Scenario, host: Host) -> int:
    """Copies files as tar does, with writes in the middle of each. Returns a zxid that the copy must reach."""
    initial_zxid = scenario.model.latest.zxid
    writes_per_file = scenario.random.choice([0, 1, 8])
    files = [file for file in host.files("*") if not file.is_dir()]
    scenario.random.shuffle(files)
    scenario.note(f"copy {host.name}, {writes_per_file} writes per file: {' '.join(file.name for file in files)}")
    for directory in host.directories:
        copy_of(host, directory).mkdir(parents=True)
    for file in files:
        try:
            size = file.stat().st_size
            source = file.open("rb", buffering=0)
        except FileNotFoundError:
            continue
        with source, copy_of(host, file).open("wb") as copy:
            copy.write(source.read(int(scenario.random.random() * size) // 4096 * 4096))
            if writes_per_file:
                scenario.write(host, scenario.mixed_sizes(writes_per_file))
            shutil.copyfileobj(source, copy)
    if all(file.exists() for file in files):
        return initial_zxid
    # The server purged files during the copy.
    return 0 if host.is_damaged else min(initial_zxid, newest_snapshot(copy_of(host, host.storage)))


def copy_and_restore(scenario: Scenario, hosts: list[Host]) -> int:
    """Stops the servers and replaces their files with hot copies. Returns a zxid that every copy must reach."""
    intact_zxid = min(copy_directories(scenario, host) for host in hosts)
    for host in hosts:
        host.stop(SIGKILL)
    for host in hosts:
        for directory in host.directories:
            shutil.rmtree(directory)
            shutil.move(copy_of(host, directory), directory)
        host.is_damaged = True
    return intact_zxid


def restore_member(scenario: Scenario) -> None:
    """Restores one member, which gets the later writes back from the others."""
    start_damaged(scenario, scenario.victim, copy_and_restore(scenario, [scenario.victim]))


def restore_all(scenario: Scenario) -> None:
    """Restores every server, so the writes made since the copies began may be lost."""
    intact_zxid = copy_and_restore(scenario, scenario.hosts)
    if len(scenario.hosts) > 1:
        start_restored_ensemble(scenario, intact_zxid)
    else:
        start_damaged(scenario, scenario.victim, intact_zxid)
    for host in scenario.hosts:
        wait_for_writes(host)
        make_room(scenario, host)
    tree, zxid = read_tree(scenario.victim)
    scenario.model.check("the restored server", tree, intact_zxid)
    scenario.model.roll_back(zxid)
