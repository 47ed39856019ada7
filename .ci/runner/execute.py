"""Runs stages one after the other, goes on after a failure, and keeps logs and times."""

import os
import re
import shutil
import signal
import subprocess
import time
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from stages import Stage

FIXED_SEED = 20260723
# A budget is a plan, and a slow machine may exceed it. Only a stage that takes this much longer counts as hanging.
HANG_FACTOR = 4
HANG_EXTRA_S = 600
CLEAN_UP_S = 30
# A CI service may keep only the end of a run's output, where an excerpt must fit along with the later stages.
EXCERPT_LINES_MAX = 60
EXCERPT_TESTS_MAX = 3
SUMMARY_LINES_MAX = 8
PANIC_LINES = 4
LINE_CHARACTERS_MAX = 500

TEST_HEADING = re.compile(r"---- .+ stdout ----$")
PASSED_OR_IGNORED = re.compile(r"test .+ \.\.\. (ok$|ignored)|test result: ok\.")
FAILURE_SUMMARY = re.compile(r"test .+ FAILED|error: ")
WARNING_OR_ERROR = re.compile(r"\dZ (warn|error) |\d (WARN|ERROR) ")
SERVER_LOG_HEADING = "==== the end of "

# Lines of a log, indexed by line number.
NumberedLines = dict[int, str]


@dataclass(frozen=True)
class Result:
    stage: Stage
    outcome: str
    seconds: int = 0
    note: str = ""


class Run:
    """One call of .ci/run."""

    def __init__(self, top: Path, target: Path) -> None:
        self.top = top
        self.target = target
        self.logs = target / "ci"
        self.began = time.monotonic()
        self.stamp = time.strftime("%Y%m%d-%H%M%S")
        self.fresh_seed = int(time.time())
        self.results: dict[str, Result] = {}
        self.running: set[subprocess.Popen[bytes]] = set()
        self.interrupted = False
        (self.logs / "failed").mkdir(parents=True, exist_ok=True)

    def all(self, stages: list[Stage]) -> list[Result]:
        """Runs the stages. Downloads run beside builds, and idle stages also beside the tests of the gate."""
        with ThreadPoolExecutor(1) as background:
            queued: list[tuple[Stage, Future[None]]] = []
            for stage in stages:
                if stage.tier == "download" or stage.idle:
                    queued.append((stage, background.submit(self.one, stage)))
                    continue
                for earlier, future in queued:
                    if not may_overlap(earlier, stage):
                        future.result()
                self.one(stage)
            for _, future in queued:
                future.result()
        return [self.results[stage.name] for stage in stages]

    def interrupt(self, *_: object) -> None:
        """Ends the stages that run, by force at the second call, and starts no more."""
        number = signal.SIGKILL if self.interrupted else signal.SIGTERM
        self.interrupted = True
        for process in list(self.running):
            signal_group(process, number)

    def one(self, stage: Stage) -> None:
        missing = [name for name in stage.needs if self.results[name].outcome != "passed"]
        if self.interrupted or missing:
            note = "interrupted" if self.interrupted else f"needs {', '.join(missing)}"
            self.results[stage.name] = Result(stage, "skipped", note=note)
            return
        log, environment = self.logs / f"{stage.name}.log", self.environment(stage)
        print(f"ci: {stage.name}: begins; log in {os.path.relpath(log)}")
        began = time.monotonic()
        fault = self.execute(stage, environment, log)
        seconds = round(time.monotonic() - began)
        if self.interrupted:
            result = Result(stage, "skipped", seconds, "interrupted")
        elif fault:
            kept = shutil.copy(log, self.logs / "failed" / f"{self.stamp}-{log.name}")
            print(excerpt(log.read_text(errors="replace")))
            print(f"ci: to repeat it: CI_SEED={environment['CI_SEED']} .ci/run {stage.name}")
            result = Result(stage, "FAILED", seconds, f"{fault}; {os.path.relpath(kept)}")
        else:
            result = Result(stage, "passed", seconds, f"budget {stage.budget}" if seconds > stage.budget else "")
        print(f"ci: {stage.name}: {result.outcome} after {seconds} s")
        self.results[stage.name] = result
        with (self.logs / "history.tsv").open("a") as history:
            print(self.stamp, stage.name, result.outcome, seconds, environment["CI_SEED"], sep="\t", file=history)

    def environment(self, stage: Stage) -> dict[str, str]:
        is_full = stage.tier == "full"
        programs = self.target / ("dist" if is_full else "debug")
        defaults = {"CI_SEED": str(self.fresh_seed if is_full else FIXED_SEED), "ZKPEER": "/opt/zkpeer"}
        # Incremental compilation and more codegen units than cores make the first build of a clone slower.
        defaults["CARGO_INCREMENTAL"] = "0"
        defaults["CARGO_PROFILE_DEV_CODEGEN_UNITS"] = str(os.cpu_count())
        if is_full:
            # Unlike the tests of the gate, many of these start several JVMs.
            defaults["RUST_TEST_THREADS"] = str(os.cpu_count())
        return {
            **defaults,
            **os.environ,
            "CARGO_TARGET_DIR": str(self.target),
            "CARGO_TERM_COLOR": "never",
            "ZK_AGENT_BIN": str(programs / "zk-agent"),
            "ZKCTL_BIN": str(programs / "zkctl"),
            "ZK_C_LIBRARIES": str(programs / "c"),
        }

    def execute(self, stage: Stage, environment: dict[str, str], log: Path) -> str:
        """Runs the stage's command. Returns what went wrong, or nothing."""
        command = ["bash", "-euo", "pipefail", "-c", stage.command]
        if stage.idle:
            command = ["nice", "-n", "19", *command]
        if stage.root and os.geteuid() != 0:
            command = ["sudo", "--non-interactive", "--preserve-env", "env", f"PATH={environment['PATH']}", *command]
        with log.open("wb") as out:
            process = subprocess.Popen(
                command,
                cwd=self.top,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=out,
                process_group=0,
            )
        self.running.add(process)
        try:
            code = process.wait(stage.budget * HANG_FACTOR + HANG_EXTRA_S)
            fault = f"exit code {code}" if code else ""
        except subprocess.TimeoutExpired:
            fault = "it hangs"
        end_group(process)
        self.running.remove(process)
        return fault

    def print_table(self, results: list[Result]) -> None:
        print(f"\n{'stage':20} {'result':8} seconds")
        for result in results:
            print(f"{result.stage.name:20} {result.outcome:8} {result.seconds:7}  {result.note}".rstrip())
        print(f"{'all':29} {time.monotonic() - self.began:7.0f}")
        passed, failed, left = (sum(r.outcome == word for r in results) for word in ("passed", "FAILED", "skipped"))
        print(f"stages: {passed} passed, {failed} failed" + (f", {left} skipped" if left else ""))


def may_overlap(background: Stage, stage: Stage) -> bool:
    """Returns whether a stage may begin while a background stage is still running."""
    tiers = ("build", "gate", "both") if background.idle else ("build",)
    return stage.tier in tiers and background.name not in stage.needs


def signal_group(process: subprocess.Popen[bytes], number: int) -> bool:
    """Signals all processes of a stage. Returns whether there were any."""
    with suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, number)
        return True
    return False


def end_group(process: subprocess.Popen[bytes]) -> None:
    """Ends what is left of a stage, after scripts have had time to remove their hosts and mounts."""
    deadline = time.monotonic() + CLEAN_UP_S
    signal_group(process, signal.SIGTERM)
    while (process.poll() is None or signal_group(process, 0)) and time.monotonic() < deadline:
        time.sleep(0.05)
    signal_group(process, signal.SIGKILL)


def excerpt(log: str) -> str:
    """Returns the lines of a stage's log that best explain its failure, with their line numbers."""
    lines = {
        number: line
        for number, line in enumerate(log.split("\n"), 1)
        if line.strip() and not PASSED_OR_IGNORED.match(line)
    }
    summary = [number for number, line in lines.items() if FAILURE_SUMMARY.match(line)]
    shown = set(summary[-SUMMARY_LINES_MAX:] + list(lines)[-1:])
    outputs = failed_test_outputs(lines)[:EXCERPT_TESTS_MAX] or [lines]
    lines_per_output = (EXCERPT_LINES_MAX - len(shown)) // len(outputs)
    for output in outputs:
        shown.update(select_lines(output, lines_per_output))
    return "\n".join(f"{number}: {lines[number][:LINE_CHARACTERS_MAX]}" for number in sorted(shown))


def failed_test_outputs(lines: NumberedLines) -> list[NumberedLines]:
    """Returns the captured output of each failed Rust test, including its heading."""
    outputs: list[NumberedLines] = []
    is_captured = False
    for number, line in lines.items():
        if TEST_HEADING.match(line):
            outputs.append({})
            is_captured = True
        elif line == "failures:":
            is_captured = False
        if is_captured:
            outputs[-1][number] = line
    return outputs


def select_lines(output: NumberedLines, count: int) -> list[int]:
    """Returns up to `count` line numbers: the first panics, the last warnings and errors, and the end of the output."""
    numbers = list(output)
    panics: list[int] = []
    # An assertion's message often repeats the servers' logs, so only the last copy of a warning is kept.
    warnings: dict[str, int] = {}
    for index, (number, line) in enumerate(output.items()):
        if TEST_HEADING.match(line):
            panics.append(number)
        elif " panicked at " in line:
            panics.extend(numbers[index : index + PANIC_LINES])
        elif WARNING_OR_ERROR.search(line) or line.startswith(SERVER_LOG_HEADING):
            warnings[line] = number
    by_priority = panics[: count // 3] + sorted(warnings.values(), reverse=True)[: count // 2] + numbers[::-1]
    return list(dict.fromkeys(by_priority))[:count]
