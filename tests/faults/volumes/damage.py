"""Steps that delete or damage a server's files."""

import os
import time
from pathlib import Path
from random import Random
from signal import SIGKILL, SIGTERM

import zk
from host import newest_snapshot
from recovery import start_damaged
from scenario import Scenario

SMALL_FILES = ["identity", "epochs", "members", "provenance", "extent", "generation"]
NOTICE = "the server writes a new snapshot"
# A server notices deleted files within about 2 seconds.
NOTICE_S = 5


def choose_files(random: Random, files: list[Path]) -> list[Path]:
    any_index = int(random.random() * len(files))
    return random.choice([files, files[:1], files[-1:], files[-2:-1], files[any_index : any_index + 1]]) or files


def flip_bit(file: Path, offset: int) -> None:
    with file.open("r+b") as opened:
        byte = os.pread(opened.fileno(), 1, offset)[0]
        os.pwrite(opened.fileno(), bytes([byte ^ 0x10]), offset)


def cleanup_job(scenario: Scenario) -> None:
    """Deletes files of a running server, which still has all data in memory and must lose nothing."""
    host = scenario.victim
    patterns = scenario.random.choice([["log-*"], ["log-*", "spare-*"], ["snapshot-*", "log-*"], SMALL_FILES])
    files = choose_files(scenario.random, host.files(*patterns))
    offset = len(host.output())
    scenario.note(f"delete {' '.join(file.name for file in files)} on {host.name}")
    host.is_damaged = True
    for file in files:
        file.unlink(missing_ok=True)
    scenario.try_writes(host, scenario.mixed_sizes(scenario.random.choice([1, 60])), NOTICE_S)

    # An unused segment or a part of the history may go without a message.
    time.sleep(NOTICE_S)
    if NOTICE in host.output()[offset:]:
        zk.wait("a snapshot", lambda: "snapshot: taken" in host.output().rpartition(NOTICE)[2])
    scenario.settle()
    scenario.write(host, scenario.mixed_sizes(20))
    host.stop(scenario.random.choice([SIGTERM, SIGKILL]))
    if patterns == SMALL_FILES:
        start_damaged(scenario, host, scenario.model.latest.zxid)
    else:
        host.start()


def damage_files(scenario: Scenario) -> None:
    """Deletes, truncates or corrupts files of one kind while the server is stopped."""
    host = scenario.victim
    # Damage to a write that immediately precedes a crash is indistinguishable from an incomplete write.
    # With forceSync=no, that applies to every write in the current segment.
    time.sleep(0.5)
    host.stop(scenario.random.choice([SIGTERM, SIGKILL]) if scenario.settings.syncs else SIGTERM)
    patterns = scenario.random.choice([["log-*"], ["log-*"], ["snapshot-*"], SMALL_FILES])
    if not host.files(*patterns):
        patterns = SMALL_FILES
    intact_zxid = 0
    if patterns == SMALL_FILES:
        intact_zxid = scenario.model.latest.zxid
    elif patterns == ["log-*"] and not host.is_damaged:
        intact_zxid = newest_snapshot(host.storage)
    action = scenario.random.choice(["delete", "delete", "truncate", "corrupt", "corrupt"])
    for file in choose_files(scenario.random, host.files(*patterns)):
        used = len(file.read_bytes().rstrip(b"\0"))
        offset = int(scenario.random.random() * used)
        scenario.note(f"{action} {file.name} on {host.name}" + ("" if action == "delete" else f" at offset {offset}"))
        if action == "delete":
            file.unlink()
        elif action == "truncate":
            os.truncate(file, offset)
        elif used:
            flip_bit(file, offset)
    host.is_damaged = True
    start_damaged(scenario, host, intact_zxid)


def damage_record(scenario: Scenario) -> None:
    """Corrupts one write in the log. Earlier writes must survive, and all must if a snapshot covers the damage."""
    host = scenario.victim
    host.stop(SIGTERM)
    snapshot_zxid = newest_snapshot(host.storage)
    writes = scenario.model.states[1:]
    covered = [state for state in writes if state.zxid <= snapshot_zxid]
    target = scenario.random.choice((scenario.random.choice([covered, writes]) or writes)[-20:])
    for file in host.files("log-*"):
        if (offset := file.read_bytes().find(target.label)) >= 0:
            scenario.note(f"corrupt {target.zxid:#x} in {file.name} on {host.name}; snapshot at {snapshot_zxid:#x}")
            flip_bit(file, offset)
    is_harmless = target.zxid <= snapshot_zxid and not host.is_damaged
    host.is_damaged = True
    if is_harmless:
        host.start()
    else:
        start_damaged(scenario, host, target.zxid - 1)
