#!/usr/bin/env python3
"""usage: settings.py TAG

Prints the version and the owner's addresses from Cargo.toml as shell variables, if TAG can be published with them.
A rehearsal selects a copy of Cargo.toml with $ZK_OWNER_MANIFEST.
"""

import os
import re
import shlex
import sys
import tomllib
from pathlib import Path

MANIFEST = Path(os.environ.get("ZK_OWNER_MANIFEST") or Path(__file__).resolve().parents[2] / "Cargo.toml")
# RFC 2606 reserves these domains for examples.
PLACEHOLDER = re.compile(r"(\.example|\.invalid|(^|[@./])example\.(com|net|org))($|[/:>])", re.IGNORECASE)
FORMATS = {
    "authors": (r"[^<>\n]+ <[^\s@]+@[^\s@]+>", "NAME <ADDRESS>"),
    "homepage": (r"https?://\S+", "https://HOST/PATH"),
    "repository": (r"https?://\S+(?<!\.git)", "https://HOST/PATH, without .git"),
    "registry": (r"[a-z0-9.-]+(:\d+)?(/[a-z0-9._-]+)*", "HOST/PATH, in lowercase"),
}


def read_settings() -> dict[str, str]:
    workspace = tomllib.loads(MANIFEST.read_text(encoding="utf-8-sig"))["workspace"]
    values = workspace["package"] | workspace.get("metadata", {}).get("publishing", {})
    values["authors"] = next(iter(values.get("authors", [])), "")
    return {key: values.get(key, "").rstrip("/") for key in ("version", *FORMATS)}


def find_problems(settings: dict[str, str], tag: str) -> list[str]:
    problems = []
    for key, (pattern, description) in FORMATS.items():
        if PLACEHOLDER.search(settings[key]):
            problems.append(f"{key} is still the placeholder {settings[key]!r}; replace it with your own")
        elif not re.fullmatch(pattern, settings[key]):
            problems.append(f"{key} is {settings[key]!r}; write it as {description}")
    if re.match(r"([\w-]+\.)?docker\.io(/|$)", settings["registry"]):
        problems.append("Docker Hub does not allow the chart's nested name, charts/zk-agent; choose another registry")
    if tag != f"v{settings['version']}":
        problems.append(f"the version requires the tag v{settings['version']}, not {tag}")
    if "GITHUB_REPOSITORY" in os.environ:
        actual = f"{os.environ['GITHUB_SERVER_URL']}/{os.environ['GITHUB_REPOSITORY']}"
        if actual.lower() != settings["repository"].lower():
            problems.append(f"repository must be {actual}, where this workflow runs")
    return problems


def main() -> None:
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    settings = read_settings()
    if problems := find_problems(settings, sys.argv[1]):
        sys.exit("\n".join(f"{MANIFEST}: {problem}" for problem in problems))
    for key, value in settings.items():
        print(f"{key}={shlex.quote(value)}")


if __name__ == "__main__":
    main()
