"""Checks that a tool that exits with code 0 gave the complete answer, and that tools work on intact files."""

import json
import os
import re
import shutil
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from host import Host, ToolResult, describe
from model import ROOT, Tree, difference, fingerprint
from scenario import Scenario


def exported_tree(result: ToolResult) -> Tree:
    assert result.returncode == 0, describe(result)
    return {node["path"]: fingerprint(node["data"].encode()) for node in map(json.loads, result.stdout.splitlines())}


def beside_writes(scenario: Scenario, host: Host, subcommand: str, *arguments: str | Path) -> ToolResult:
    """Runs a tool while the log grows."""
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(host.tool, subcommand, *arguments)

        def sizes() -> Iterator[int]:
            for _ in range(300):
                if running.done():
                    return
                yield 3000
                time.sleep(0.002)

        scenario.write(host, sizes())
        return running.result()


def check_backup(scenario: Scenario, host: Host, result: ToolResult, target: Path, oldest_zxid: int) -> None:
    """Asserts that a backup is complete or absent, and then deletes it."""
    if result.returncode:
        assert not list(target.glob("*")), f"a failed backup left files behind: {describe(result)}"
        return
    export = host.run(os.environ["ZK_AGENT_BIN"], "snapshot", "--export", "--path", ROOT, target)
    scenario.model.check("the backup", exported_tree(export), oldest_zxid)
    shutil.rmtree(target)


def check_listing(scenario: Scenario, result: ToolResult, listed: list[int], expected: range) -> None:
    """Asserts that a list of transactions is in order, and has every write in `expected` or a warning."""
    assert listed == sorted(listed), f"{result.args[1]} is not in zxid order"
    missing = {state.zxid for state in scenario.model.states[1:] if state.zxid in expected} - set(listed)
    assert result.stderr or not missing, f"{result.args[1]} silently omits {len(missing)} writes from {min(missing):#x}"


def backup(scenario: Scenario, host: Host) -> None:
    oldest_zxid = scenario.model.latest.zxid
    target = host.home / "backups"
    result = beside_writes(scenario, host, "backup", "--to", target)
    assert result.returncode == 0 or host.is_damaged, describe(result)
    check_backup(scenario, host, result, target, oldest_zxid)


def verify(scenario: Scenario, host: Host) -> None:
    result = beside_writes(scenario, host, "verify")
    assert result.returncode == 0 or host.is_damaged, describe(result)


def export(scenario: Scenario, host: Host) -> None:
    result = host.run(os.environ["ZKCTL_BIN"], "--servers", f"127.0.0.1:{host.port}", "export", ROOT)
    scenario.model.check("the export", exported_tree(result), scenario.model.latest.zxid)


def log(scenario: Scenario, host: Host) -> None:
    last_zxid = scenario.model.latest.zxid
    first_zxid = scenario.random.choice([0, scenario.random.choice(scenario.model.states).zxid])
    result = beside_writes(scenario, host, "log", "--json", *(["--from", hex(first_zxid)] if first_zxid else []))
    if result.stdout and (purged := re.search(r"cannot read (\S+): the server has purged this file", result.stderr)):
        assert Path(purged[1]).name not in {file.name for file in host.files("log-*")}, describe(result)
        return
    # A member's log has a gap wherever it received a snapshot from the leader.
    assert result.returncode == 0 or host.is_damaged or len(scenario.hosts) > 1, describe(result)
    if result.returncode == 0:
        listed = [int(json.loads(line)["zxid"], 16) for line in result.stdout.splitlines()]
        check_listing(scenario, result, listed, range(first_zxid or min(listed, default=last_zxid), last_zxid + 1))


def history(scenario: Scenario, host: Host) -> None:
    result = host.tool("history", ROOT, "-R", "--json", "-n", "100000")
    assert result.returncode == 0 or host.is_damaged or len(scenario.hosts) > 1, describe(result)
    if result.returncode:
        return
    answer = json.loads(result.stdout)
    listed = [int(change["zxid"], 16) for change in answer["changes"]]
    invented = set(listed) - {state.zxid for state in scenario.model.states}
    assert not invented, f"history lists {min(invented):#x}, which is not a committed write"
    covered = listed[:1]
    if not scenario.clock.has_jumped and not answer["more_before"]:
        covered += [state.zxid for state in scenario.model.states if state.sent_ms > answer["begins_ms"] + 1000]
    if covered:
        check_listing(scenario, result, listed, range(min(covered), scenario.model.latest.zxid + 1))


def past_state(scenario: Scenario, host: Host) -> None:
    """The history may no longer reach back to the chosen write, but it must not answer with another state."""
    states = scenario.model.states[1:]
    zxid = states[int(scenario.random.random() * len(states))].zxid
    result = host.tool("history", ROOT, "--export", "--before", hex(zxid))
    if result.returncode == 0:
        wrong = difference(exported_tree(result), scenario.model.at(zxid - 1).tree)
        assert not wrong, f"in the history before {zxid:#x}, {wrong}"


def present_state(scenario: Scenario, host: Host) -> None:
    result = host.tool("history", ROOT, "--export", "--before", "0s")
    assert result.returncode == 0 or host.is_damaged or scenario.clock.has_jumped, describe(result)
    if result.returncode == 0:
        has_warned = scenario.clock.has_jumped and result.stderr
        oldest_zxid = 0 if has_warned else scenario.model.latest.zxid
        scenario.model.check("history --before 0s", exported_tree(result), oldest_zxid)


CHECKS: list[Callable[[Scenario, Host], None]] = [backup, verify, export, log, history, past_state, present_state]
