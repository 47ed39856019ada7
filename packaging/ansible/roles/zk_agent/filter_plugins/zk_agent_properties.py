"""Filters that read zoo.cfg as the server does, in the format of Java's properties files."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

BYTE_ORDER_MARK = "\ufeff"
BLANKS = " \t\f"
# Java's String.trim removes these characters.
TRIMMED = "".join(map(chr, range(ord(" ") + 1)))
ESCAPES = {"t": "\t", "n": "\n", "r": "\r", "f": "\f"}
PHYSICAL_LINE = re.compile(r"[^\r\n]*(?:\r\n|\r|\n)|[^\r\n]+")
ENTRY = re.compile(r"((?:\\.|[^\\ \t\f=:])*)[ \t\f]*[=:]?(.*)")


def _is_continued(line: str) -> bool:
    return (len(line) - len(line.rstrip("\\"))) % 2 == 1


def _unescape(text: str) -> str:
    def character(match: re.Match[str]) -> str:
        return chr(int(match[1], 16)) if match[1] else ESCAPES.get(match[2], match[2])

    return re.sub(r"\\(?:u([0-9a-fA-F]{4})|(.))", character, text).strip(TRIMMED)


def _entries(text: str) -> Iterator[tuple[str, str | None, str]]:
    """Yields the source text, key and value of each entry. Comments and blank lines have no key."""
    lines = iter(PHYSICAL_LINE.findall(text.lstrip(BYTE_ORDER_MARK)))
    for source in lines:
        logical = source.lstrip(BLANKS).rstrip("\r\n")
        if not logical or logical[0] in "#!":
            yield source, None, ""
            continue
        continuation = ""
        while _is_continued(logical):
            # At the end of the file, an empty line ends the entry, so that more entries can follow.
            line = next(lines, "\n\n")
            continuation += line
            logical = logical[:-1] + line.lstrip(BLANKS).rstrip("\r\n")
        match = ENTRY.match(logical)
        assert match, "every part of the pattern is optional"
        yield source + continuation, _unescape(match[1]), _unescape(match[2])


def properties(text: str) -> dict[str, str]:
    """Returns the settings. If a key is repeated, its last value applies."""
    return {key: value for _, key, value in _entries(text) if key is not None}


def without_keys(text: str, pattern: str) -> str:
    """Removes the entries whose keys match, and leaves the other lines as they are. The last line gets an ending."""
    rest = "".join(source for source, key, _ in _entries(text) if key is None or not re.fullmatch(pattern, key))
    return rest + "\n" if rest and rest[-1] not in "\r\n" else rest


class FilterModule:
    def filters(self) -> dict[str, Callable[..., object]]:
        return {"zk_agent_properties": properties, "zk_agent_without_keys": without_keys}
