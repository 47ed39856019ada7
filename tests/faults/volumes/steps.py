"""The steps that a seed chooses from. Each step begins and ends with all servers running."""

import re
import shutil
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from signal import SIGKILL, SIGTERM

import answers
import zk
from copies import restore_all, restore_member
from damage import cleanup_job, damage_files, damage_record
from host import MIB, Host, describe, full_volume, newest_snapshot
from other_program import fill_and_free
from scenario import LARGEST_WRITE, Scenario, wait_for_writes
from spares import displace_spares

Step = Callable[[Scenario], None]
# Long enough for the checks of the clock and of free space that a server makes every second.
REACTION_S = 2
# If purging is off, a flood and its snapshots must fit into the space that is provided beforehand.
UNPURGED_FLOOD_BYTES = 40 * MIB
BURSTS_MAX = 15
# Reaching a higher snapCount would take too many writes.
CHECKED_SNAP_COUNT_MAX = 100


def flood(scenario: Scenario) -> None:
    """Writes a large part of the volume's size, or more than all of it."""
    size = scenario.random.choice([100_000, 500_000, LARGEST_WRITE])
    volume_bytes = shutil.disk_usage(scenario.victim.volume).total
    share = scenario.random.choice([0.3, 1.2])
    host = scenario.random.choice(scenario.hosts)
    count = int(volume_bytes * share if scenario.settings.purges else UNPURGED_FLOOD_BYTES) // size
    retained = scenario.settings.number("autopurge.snapRetainCount")
    if not retained or not scenario.settings.purges:
        scenario.note(f"{count} writes of {size} bytes")
        scenario.write(host, [size] * count)
        return

    # A configured retention keeps the log however long it gets, so the writes must not outrun the snapshots.
    # Each burst is at least as large as the log that the space budget allows between two snapshots.
    burst = volume_bytes // (2 * (retained + 1)) // size + 1
    bursts = min(count // burst, BURSTS_MAX)
    scenario.note(f"{bursts} bursts of {burst} writes of {size} bytes")
    for _ in range(bursts):
        write_and_expect_snapshots(scenario, host, [size] * burst)


def write_and_expect_snapshots(scenario: Scenario, host: Host, sizes: list[int]) -> None:
    zxid = scenario.model.latest.zxid
    scenario.write(host, sizes)
    zk.wait("a new snapshot", lambda: all(newest_snapshot(each.storage) > zxid for each in scenario.hosts))


def restart(scenario: Scenario) -> None:
    """Stops one server or all of them in the middle of writes."""
    hosts = scenario.random.choice([scenario.hosts, [scenario.random.choice(scenario.hosts)]])
    how = scenario.random.choice([SIGTERM, SIGKILL])
    delay = scenario.random.uniform(0, 0.1)
    scenario.note(f"{how.name} to {' '.join(host.name for host in hosts)}")
    writer = threading.Thread(target=scenario.try_writes, args=(hosts[0], scenario.mixed_sizes(200), zk.DEADLINE_S))
    writer.start()
    time.sleep(delay)
    for host in hosts:
        host.stop(how)
    writer.join()
    for host in hosts:
        host.start()


def fall_behind(scenario: Scenario) -> None:
    """Keeps a member down during writes, so that it catches up from the leader's log or snapshot."""
    absent, present = scenario.random.sample(scenario.hosts, 2)
    count = scenario.random.choice([5, 50])
    scenario.note(f"{absent.name} misses {count} large writes")
    absent.stop(SIGTERM)
    wait_for_writes(present)
    scenario.write(present, [LARGEST_WRITE] * count)
    absent.start()
    scenario.settle()
    answers.history(scenario, absent)


def full_disk(scenario: Scenario) -> None:
    """Fills one volume or all of them for a while. Writes may fail until the space is free again."""
    host = scenario.victim
    hosts = scenario.random.choice([scenario.hosts, [host]])
    free_bytes = scenario.random.choice([0, 0, 64 << 10, 3 * MIB])
    scenario.note(f"leave {free_bytes} bytes free on {' '.join(each.name for each in hosts)}")
    with ExitStack() as volumes:
        for each in hosts:
            for volume in scenario.random.choice([each.volumes, each.volumes[:1], each.volumes[-1:]]):
                scenario.note(f"fill {each.name}/{volume.name}")
                volumes.enter_context(full_volume(volume, free_bytes))
        failure = scenario.try_writes(host, scenario.mixed_sizes(30) + [LARGEST_WRITE] * 12, REACTION_S)
        scenario.note(f"first failure: {failure}")
        if scenario.random.random() < 0.4:
            scenario.note("backup to the full volume")
            target = host.volume / "backups"
            result = host.tool("backup", "--to", target)
            # A member may have acknowledged writes that only the others could log. Its backup must say so.
            warning = re.search(r"committed transactions after (0x\w+)", result.stderr)
            oldest_zxid = int(warning[1], 16) if warning and len(scenario.hosts) > 1 else scenario.model.latest.zxid
            answers.check_backup(scenario, host, result, target, oldest_zxid)
        if scenario.random.random() < 0.5:
            scenario.note(f"restart {host.name}")
            host.stop(scenario.random.choice([SIGTERM, SIGKILL]))
            host.start()
            time.sleep(1)
    time.sleep(REACTION_S)


def clock_jump(scenario: Scenario) -> None:
    shift = scenario.random.choice([-86400, -60, 8 * 3600, 400 * 86400])
    for seconds in scenario.random.choice([[shift], [shift, 0]]):
        scenario.note(f"the clock is off by {seconds} s")
        scenario.clock.shift(seconds)
        time.sleep(REACTION_S)
        scenario.write(scenario.victim, scenario.mixed_sizes(5))
    scenario.settle()
    answers.present_state(scenario, scenario.victim)


def use_servers(scenario: Scenario) -> None:
    """Follows every step: checks the trees, writes some more, and checks the answer of one tool."""
    check = scenario.random.choice(answers.CHECKS)
    host = scenario.random.choice([scenario.victim, *scenario.hosts])
    scenario.settle()
    scenario.write(host, scenario.mixed_sizes(scenario.random.choice([3, 20, 60])))
    scenario.settle()
    scenario.note(f"check {check.__name__} on {host.name}")
    check(scenario, host)


def snapshot_names(host: Host) -> set[str]:
    return {file.name for file in host.files("snapshot-*")}


def check_settings(scenario: Scenario) -> None:
    """Asserts that every server still applies its settings after the faults."""
    settings = scenario.settings
    for host in scenario.hosts:
        settings.check_server(host.port)
        assert (zk.mode(host.port) == "observer") == host.is_observer, f"{host.name} has the wrong role"
        log_directories = {file.parent for file in host.files("log-*")}
        assert log_directories == {host.directories[-1]}, f"the log of {host.name} is in {log_directories}"

    if 0 < (snap_count := settings.number("snapCount")) <= CHECKED_SNAP_COUNT_MAX:
        write_and_expect_snapshots(scenario, scenario.victim, [100] * (snap_count + 1))


def stop_verify_and_restart(scenario: Scenario) -> None:
    """Ends every seed. Files that no step has damaged must be flawless, and a restart must lose nothing."""
    for host in scenario.hosts:
        host.stop(SIGTERM)
    for host in scenario.hosts:
        result = host.tool("verify", "--strict")
        assert result.returncode == 0 or host.is_damaged, describe(result) + result.stdout[-600:]
    for host in scenario.hosts:
        host.start()
    scenario.settle()


DAMAGING: list[Step] = [cleanup_job, damage_files, damage_record, restore_all]
STANDALONE: list[Step] = [flood, restart, full_disk, fill_and_free, displace_spares, clock_jump, *DAMAGING]
ENSEMBLE: list[Step] = [*STANDALONE, fall_behind, restore_member]
