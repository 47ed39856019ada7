"""Runs zkctl as an operator does, who may lose the terminal, repeat a command, and follow the advice in a refusal."""

import contextlib
import os
import re
import signal
import subprocess
from collections.abc import Callable
from dataclasses import dataclass

from ensemble import Ensemble
from hosts import Host, Result, log, wait

INTERRUPTED_SHARE = 0.3
REPEATED_SHARE = 0.15
REMEDIES_MAX = 3
# A row in the long table of settings that every migration prints.
SETTING = re.compile(r"\t(kept|ignored|changed|renamed)\t")


@dataclass(frozen=True)
class Interruption:
    """A signal that follows a line of output, so that it hits the same part of a command on a busy machine."""

    number: signal.Signals
    lines: int
    delay_s: float


@dataclass(frozen=True)
class Outcome:
    # The command with the options that its refusals have asked for.
    command: str
    output: str
    is_interrupted: bool


def perform(
    ensemble: Ensemble, host: Host, command: str, lines: int, after_interruption: Callable[[], None] | None = None
) -> None:
    """Completes a command. The seed decides whether it is interrupted first, and whether it is repeated afterward.

    `lines` is roughly how many lines of progress the command prints.
    """
    rng = ensemble.rng
    is_current = ensemble.release == "current"
    is_interrupted = rng.random() < INTERRUPTED_SHARE and is_current
    is_repeated = rng.random() < REPEATED_SHARE and is_current
    number = rng.choice([signal.SIGKILL, signal.SIGKILL, signal.SIGINT])
    interruption = Interruption(number, rng.randrange(lines), rng.choice([0.01, 0.1, 1]) * rng.random())
    outcome = complete(ensemble, host, command, interruption if is_interrupted else None)
    if outcome.is_interrupted:
        if after_interruption:
            after_interruption()
        outcome = complete(ensemble, host, outcome.command)
    if is_repeated:
        complete(ensemble, host, outcome.command)


def complete(ensemble: Ensemble, host: Host, command: str, interruption: Interruption | None = None) -> Outcome:
    """Runs a command, which must succeed, or refuse without a change and name a remedy that works."""
    refusals: list[str] = []
    while True:
        before = _fingerprint(ensemble)
        result, is_interrupted = _run(host, command, interruption) if interruption else (attempt(host, command), False)
        if result.code == 0 or is_interrupted:
            return Outcome(command, result.output, is_interrupted)
        failure = f"{host}# {command}\n{result}"
        changes = sorted({name for name, _ in before.items() ^ _fingerprint(ensemble).items()})
        assert not changes, f"a command failed after it had changed {', '.join(changes)}:\n{failure}"
        assert result.output not in refusals, f"the remedy does not work:\n{failure}"
        assert len(refusals) < REMEDIES_MAX, f"the remedies do not lead to success:\n{failure}"
        refusals.append(result.output)
        corrected = _apply_remedy(ensemble, host, command, result.output)
        assert corrected, f"a command refused without a remedy that this search knows:\n{failure}"
        command = corrected


def attempt(host: Host, command: str) -> Result:
    log(f"{host}# {command}")
    result = host.attempt(command)
    _log_result(result)
    return result


def execute(host: Host, command: str) -> str:
    """Runs a command that must succeed at once."""
    result = attempt(host, command)
    assert result.code == 0, f"{host}# {command}\n{result}"
    return result.output


def _run(host: Host, command: str, interruption: Interruption) -> tuple[Result, bool]:
    """Returns the result, and whether the command ran long enough to get the signal."""
    log(f"{host}# {command}")
    process = host.start(command)
    assert process.stdout
    output, remaining = "", interruption.lines
    while remaining and (line := process.stdout.readline()):
        output += line
        # Tables and warnings come before a command changes anything.
        remaining -= "\t" not in line and "warning:" not in line
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(interruption.delay_s if not remaining else None)
    is_interrupted = process.poll() is None
    if is_interrupted:
        log(f"{interruption.number.name}, {interruption.delay_s:.3f} s after line {interruption.lines}")
        os.killpg(process.pid, interruption.number)
    output += process.stdout.read()
    result = Result(process.wait(), output.strip())
    _log_result(result)
    return result, is_interrupted


def _fingerprint(ensemble: Ensemble) -> dict[str, object]:
    """Returns the configuration files, the units and the processes of the hosts, which a refusal must not change."""
    zookeeper = ensemble.zookeeper
    state: dict[str, object] = {}
    for host in ensemble.hosts:
        if host is ensemble.admin or not host.is_up:
            continue
        state[f"the servers' processes on {host}"] = host.unit(f"zk-agent.service {zookeeper.unit}", "MainPID")
        for directory in ("/etc/zk-agent", "/etc/systemd/system", zookeeper.config_directory):
            for file in host.path(directory).rglob("*"):
                with contextlib.suppress(FileNotFoundError, IsADirectoryError):
                    content = file.readlink() if file.is_symlink() else file.read_bytes()
                    state[f"{host}:/{file.relative_to(host.root)}"] = content
        for directory in zookeeper.directories:
            state[f"{host}:{directory}"] = frozenset(host.path(directory).glob("*"))
    return state


def _apply_remedy(ensemble: Ensemble, host: Host, command: str, refusal: str) -> str | None:
    """Does what a refusal advises, and returns the command to run next."""
    if "--drop-protections" in refusal and "--drop-protections" not in command:
        for protection in list(ensemble.protections):
            if protection.mention and re.search(protection.mention, refusal):
                log(f"agree to drop a protection: {protection.description}")
                ensemble.protections.remove(protection)
        return f"{command} --drop-protections"
    if fixes := re.findall(r"may not read it: (ch[a-z]+ .+)", refusal):
        execute(host, " && ".join(fixes))
        return command
    # A rollback that was killed right after it stopped the server has left no sign that it had checked the membership.
    if "start it and wait until it has caught up" in refusal:
        execute(host, "systemctl start zk-agent")
        wait(f"{host} to serve", lambda: ensemble.access.status(str(host)))
        return command
    return None


def _log_result(result: Result) -> None:
    for line in result.output.splitlines():
        if not SETTING.search(line):
            print(f"{'':21}{line}")
    log(f"exit code {result.code}")
