"""Compiles the tests' Java programs."""

import os
import subprocess
from collections.abc import Iterable
from pathlib import Path


def compiled(sources: Iterable[Path], jars: str, home: Path) -> list[str]:
    """Compiles into `home`, with the jars in this folder of $ZKPEER. Returns the command that runs a class."""
    path = ["-cp", f"{home}:{os.environ.get('ZKPEER', '/opt/zkpeer')}/{jars}/*"]
    options = ["-proc:none", "-nowarn", "-Xlint:-classfile"]
    subprocess.run(["javac", *options, *path, "-d", str(home), *map(str, sources)], check=True)
    return ["java", "-Xmx1g", "-XX:TieredStopAtLevel=1", *path]
