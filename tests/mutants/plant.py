#!/usr/bin/env python3
"""Copies the checkout to a scratch directory, plants every mutant there, and builds the test programs.

Run it again after you change a test. The mutants keep their numbers as long as the product's code is unchanged.
"""

import argparse
import json
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import sites

HERE = Path(__file__).resolve().parent
CHECKOUT = HERE.parent.parent
CORE = "agent/core/src/"
# Replication, sessions, request handling and access checks.
SCOPE = re.compile(
    r"agent/core/src/(replica/|zab/|session|request/|tree/(acl_table|permission_index))"
    r"|agent/src/admin/(port/(access|certificate|login|origin|passwords|rights)|four_letter/caller)"
    r"|agent/src/net/(clients/(client_certificates|readmission)|peers/authenticate)"
    r"|agent/src/server/(credentials|sasl|withdrawal|reload/users)"
)
# Tests, planted bugs, the write window, which only tunes throughput, and the allocator, which a switch would reenter.
EXCLUDED = re.compile(r"test|/bugs\.rs|/write_window/|/sys/heap\.rs")
OWNERSHIP_ERRORS = {"E0382", "E0499", "E0502", "E0503", "E0505", "E0506"}
JUMP = re.compile(r"(return|continue|break)\b")


def git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], cwd=CHECKOUT, check=True, stdout=subprocess.PIPE, text=True).stdout


def changed_lines(revision: str) -> dict[str, set[int]]:
    changed: dict[str, set[int]] = {}
    lines: set[int] = set()
    for line in git("diff", "--unified=0", revision, "--", CORE, "agent/src").splitlines():
        if line.startswith("+++ "):
            lines = changed.setdefault(line.removeprefix("+++ b/"), set())
        elif hunk := re.match(r"@@ \S+ \+(\d+)(?:,(\d+))?", line):
            lines.update(range(int(hunk[1]), int(hunk[1]) + int(hunk[2] or 1)))
    return changed


def find_mutants(files: list[str], since: str | None) -> dict[int, tuple[str, sites.Site]]:
    changed = changed_lines(since) if since else {}
    found: list[tuple[str, sites.Site]] = []
    for file in files:
        if file.endswith(".rs") and not EXCLUDED.search(file) and (SCOPE.match(file) or file in changed):
            candidates = sites.find((CHECKOUT / file).read_bytes())
            found += [(file, site) for site in candidates if SCOPE.match(file) or site.line in changed[file]]
    return dict(enumerate(found, 1))


def write_copy(scratch: Path, files: list[str], mutants: dict[int, tuple[str, sites.Site]]) -> None:
    """Writes only the files that differ, so that cargo rebuilds as little as possible."""
    by_file: dict[str, dict[int, sites.Site]] = {}
    for number, (file, site) in mutants.items():
        by_file.setdefault(file, {})[number] = site
    for file in files:
        original, copy = CHECKOUT / file, scratch / file
        content = source = original.read_bytes()
        if file in by_file:
            content = sites.apply(source, by_file[file], "crate::switch" if CORE in file else "zk_core::switch")
        if file == CORE + "lib.rs":
            content += b'#[path = "../../../tests/mutants/switch.rs"]\npub mod switch;\n'
        is_new = not copy.exists()
        if is_new or copy.read_bytes() != content:
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(content)
            (shutil.copystat if is_new and content == source else shutil.copymode)(original, copy)


def spans(diagnostic: dict[str, Any]) -> Iterator[tuple[str, int, int]]:
    for span in diagnostic["spans"]:
        yield span["file_name"], span["line_start"], span["line_end"]


def blame(error: dict[str, Any], mutants: dict[int, tuple[str, sites.Site]]) -> set[int]:
    """Returns the mutants on the lines of a compiler error, or else the nearest ones."""
    if (error["code"] or {}).get("code") in OWNERSHIP_ERRORS:
        # The usual cause is a skipped `return` between the conflicting uses.
        names, firsts, lasts = zip(*spans(error), strict=True)
        if jumps := {
            number
            for number, (file, site) in mutants.items()
            if file in names and min(firsts) <= site.line <= max(lasts) + 2 and JUMP.match(site.code)
        }:
            return jumps
    for margin in (0, 2, 8):
        if blamed := {
            number
            for name, first, last in spans(error)
            for number, (file, site) in mutants.items()
            if file == name and first - margin <= site.line <= last + margin
        }:
            return blamed
    return set()


def build(scratch: Path, cargo: str, targets: list[str]) -> tuple[list[Any], dict[str, tuple[str, str]]]:
    """Returns the compiler's errors, and the executable and the directory of each test program."""
    command = [*shlex.split(cargo), "test", "--no-run", "--message-format=json", *targets]
    result = subprocess.run(command, cwd=scratch, stdout=subprocess.PIPE, text=True)
    errors, programs = [], {}
    for message in map(json.loads, result.stdout.splitlines()):
        if message["reason"] == "compiler-message" and message["message"]["level"] == "error":
            errors.append(message["message"])
        elif message["reason"] == "compiler-artifact" and message["executable"] and message["profile"]["test"]:
            directory = Path(message["manifest_path"]).parent
            name = f"{directory.relative_to(scratch)}/{message['target']['name']}"
            programs[name] = (message["executable"], str(directory))
    errors = [error for error in errors if error["spans"]]
    if result.returncode and not errors:
        sys.exit("the build failed")
    return errors, programs


def read_json(path: Path, default: Any) -> Any:
    return json.loads(path.read_text()) if path.exists() else default


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("scratch", type=Path, help="a directory outside the checkout")
    parser.add_argument("--since", metavar="REVISION", help="also mutate the server's lines changed since then")
    parser.add_argument("--cargo", default="cargo", help="the command that runs cargo")
    parser.add_argument("--targets", default="", help="options that select what to build, such as '-p zk-core'")
    options = parser.parse_args()
    scratch = options.scratch.resolve()
    if scratch.is_relative_to(CHECKOUT) or CHECKOUT.is_relative_to(scratch) or (scratch / ".git").exists():
        parser.error("the scratch directory must be separate from any checkout")

    listed = git("ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")
    files = sorted(file for file in listed if (CHECKOUT / file).is_file())
    found = find_mutants(files, options.since)
    state = scratch / "target/mutants"
    state.mkdir(parents=True, exist_ok=True)
    labels = {number: f"{site.kind}\t{file}:{site.line}\t{site.code[:160]}" for number, (file, site) in found.items()}
    rejected = set(read_json(state / "rejected.json", []))
    while True:
        mutants = {number: mutant for number, mutant in found.items() if labels[number] not in rejected}
        print(f"planting {len(mutants)} mutants, without {len(found) - len(mutants)} that do not compile", flush=True)
        write_copy(scratch, files, mutants)
        errors, programs = build(scratch, options.cargo, shlex.split(options.targets))
        if not errors:
            break
        rendered = "".join(error["rendered"] for error in errors)
        (state / "errors.txt").write_text(rendered)
        blamed = {labels[number] for error in errors for number in blame(error, mutants)}
        if not blamed:
            sys.exit(f"no mutant explains these errors:\n{rendered}")
        rejected |= blamed
        (state / "rejected.json").write_text(json.dumps(sorted(rejected)))

    planted = {str(number): labels[number] for number in mutants}
    if planted != read_json(state / "mutants.json", planted):
        for stale in ("tests.json", "verdicts.json"):
            (state / stale).unlink(missing_ok=True)
    (state / "mutants.json").write_text(json.dumps(planted))
    (state / "programs.json").write_text(json.dumps(read_json(state / "programs.json", {}) | programs))


if __name__ == "__main__":
    main()
