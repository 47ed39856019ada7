#!/usr/bin/env python3
"""tutorial.py [PAGE..] - runs the commands of the README and of docs/getting-started/tutorial.md.

Goal: a reader who types the commands sees what the page shows.
Method: each line that begins with "$ " in a block marked `console` goes to one bash per page. It must exit with 0,
and its standard output must be the lines below it, where "..." matches anything. The page runs in its own network
and process namespaces with an empty home: its port 2181 is not the machine's, and no process outlives it.
  ZK_AGENT_BIN  the server, with zkctl beside it (target/debug/zk-agent)
"""
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
DEADLINE_S = 600
UNSHARE = ["unshare", *(["--map-root-user"] if os.geteuid() else []), "--net", "--pid", "--mount-proc", "--fork",
           "--kill-child"]
SYNCED = "zkctl --timeout 60 wait --synced"
# A script is faster than a reader, so it has to wait before the commands that begin with these words.
WAITS = {
    "zkctl history": SYNCED,
    "zkctl demo kill": "until [ $(grep -l color watch-*.log | wc -l) = 3 ]; do zkctl set /shop/config/color red; done",
    "cat watch-": "until grep -q 'is lost' watch-*.log; do sleep 1; done",
    "kill $(jobs -p)": SYNCED,
}


def steps_of(page):
    """Returns each command with its line number and the lines of its output."""
    steps, inside = [], False
    for number, line in enumerate(page.read_text().splitlines(), 1):
        if line.lstrip().startswith("```"):
            inside = line.lstrip() == "```console"
            margin = line.index("`")
        elif inside and line.startswith("$ ", margin):
            steps.append((number, line[margin + 2:], []))
        elif inside:
            steps[-1][2].append(line[margin:])
    return steps


def matches(shown, printed):
    pattern = ".*".join(re.escape(part) for part in "\n".join(shown).split("..."))
    return re.fullmatch(pattern, printed.removesuffix("\n"), re.DOTALL)


def run(page, programs, home):
    """Returns what is wrong with the page, or None."""
    steps = steps_of(page)
    if not steps:
        return f"{page}: no commands"
    script = ["ip link set lo up || exit"]
    for number, command, _ in steps:
        waits = "".join(f"{wait} > /dev/null || exit\n" for start, wait in WAITS.items() if command.startswith(start))
        script.append(f"{{ {waits}{command}\n}} > ~/{number}.out 2> ~/{number}.err || exit\n: > ~/{number}.ok")
    environment = {"HOME": str(home), "PATH": f"{programs}:/usr/bin:/bin:/usr/sbin:/sbin", "LC_ALL": "C.UTF-8"}
    try:
        ended = subprocess.run([*UNSHARE, "bash", "-c", "\n".join(script)], env=environment, cwd=home,
                               stdin=subprocess.DEVNULL, timeout=DEADLINE_S)
        ending = f"exit code {ended.returncode}"
    except subprocess.TimeoutExpired:
        ending = f"no end within {DEADLINE_S} s"
    if not (home / f"{steps[0][0]}.out").exists():
        return f"{page}: the namespaces could not be made: {ending}; run this as root"
    for number, command, shown in steps:
        printed, errors = ((home / f"{number}.{kind}").read_text() for kind in ("out", "err"))
        if not (home / f"{number}.ok").exists():
            return f"{page}:{number}: {command}: {ending}\n{printed}{errors}"
        if not matches(shown, printed):
            return f"{page}:{number}: {command}\nshown: {shown}\nprinted: {printed!r}\n{errors}"
    print(f"tutorial: ok: {len(steps)} commands of {page.name}")
    return None


def main():
    programs = Path(os.environ.get("ZK_AGENT_BIN", TOP / "target/debug/zk-agent")).resolve().parent
    for name in "zk-agent", "zkctl":
        if not (programs / name).is_file():
            sys.exit(f"tutorial: there is no {programs / name}; run cargo build, or set ZK_AGENT_BIN")
    for tool, package in ("unshare", "util-linux"), ("ip", "iproute2"):
        if not shutil.which(tool, path="/usr/bin:/bin:/usr/sbin:/sbin"):
            sys.exit(f"tutorial: {tool} is not installed; run tests/setup.sh, or apt install {package}")
    default_pages = [TOP / "README.md", TOP / "docs/getting-started/tutorial.md"]
    for page in [Path(name) for name in sys.argv[1:]] or default_pages:
        with tempfile.TemporaryDirectory() as home:
            fault = run(page, programs, Path(home))
        if fault:
            sys.exit(f"tutorial: FAILED: {fault}")


main()
