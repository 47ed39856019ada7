"""Filters that read zoo.cfg as the server does, as a Java properties file, and that compare its protections."""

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

ROLE_HEADER = "# Made by ansible."
# Begins the comment that records the inventory's protections, so that the next run can tell them from those of a job.
RECORD_PREFIX = "# Protections in the inventory:"
# The settings that turn on TLS, revocation, a required login or private subtrees.
PROTECTION = re.compile(
    r"secureClientPort|sslQuorum|ssl[.](?:quorum[.])?crlFile|enforce[.]auth[.]enabled|sessionRequireClientSASLAuth"
    r"|agent[.]privateSubtrees|quorum[.]auth[.]serverRequireSasl|admin[.](?:forceHttps|needClientAuth|authRequired)"
)
# The settings whose default is their strictest value.
STRICT_DEFAULTS = {"ssl.clientAuth": "need", "portUnification": "false"}
# The protections under which those defaults apply.
DEFAULT_CONDITIONS = {"ssl.clientAuth": "secureClientPort", "portUnification": "sslQuorum"}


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


def _protections(settings: dict[str, str]) -> dict[str, bool]:
    """Returns whether each protection that the settings mention is on."""
    states = {key: value.lower() not in ("", "false") for key, value in settings.items() if PROTECTION.fullmatch(key)}
    states.update({key: settings[key].lower() == strict for key, strict in STRICT_DEFAULTS.items() if key in settings})
    return states


def protection_record(text: str) -> str:
    """Returns the comment that records the protections in the text."""
    states = _protections(properties(text))
    words = [f"{key}={'strict' if is_on else 'lax'}" for key, is_on in sorted(states.items())]
    return " ".join([RECORD_PREFIX, *words])


def _written_protections(text: str) -> dict[str, bool]:
    """Returns the protections that a file had when the role wrote it, according to its record."""
    for line in text.splitlines():
        if line.startswith(RECORD_PREFIX):
            return {key: state == "strict" for key, state in re.findall(r"(\S+)=(strict|lax)", line)}
    return {}


def ended_protections(current: str, wanted: str) -> dict[str, str]:
    """Returns the settings of the protections that are on in the current file, but not in the wanted one."""
    settings = properties(current)
    explicit = _protections(settings)
    defaults = {key: STRICT_DEFAULTS[key] for key, needed in DEFAULT_CONDITIONS.items() if explicit.get(needed)}
    settings = {**defaults, **settings}
    wanted_states = _protections(properties(wanted))
    return {
        key: settings[key]
        for key, is_on in _protections(settings).items()
        if is_on and not wanted_states.get(key, key in STRICT_DEFAULTS)
    }


def lost_protections(current: str, wanted: str) -> list[str]:
    """Returns the current file's lines whose protection would end, although the inventory has not turned it off."""
    wanted_settings = properties(wanted)
    wanted_states = _protections(wanted_settings)
    # Without a record, nothing shows whether the inventory's author knows of a protection.
    has_record = current.startswith(ROLE_HEADER) and RECORD_PREFIX in current
    written = _written_protections(current)
    lost = []
    for key, value in ended_protections(current, wanted).items():
        # The inventory has withdrawn its own setting, has begun to say "off", or has turned off the port's TLS.
        is_intended = has_record and (
            written.get(key, key in wanted_states)
            or (key.endswith("crlFile") and key.replace("crlFile", "keyStore.location") not in wanted_settings)
        )
        if not is_intended:
            lost.append(f"{key}={value}")
    return lost


class FilterModule:
    def filters(self) -> dict[str, Callable[..., object]]:
        return {
            "zk_agent_properties": properties,
            "zk_agent_without_keys": without_keys,
            "zk_agent_protection_record": protection_record,
            "zk_agent_ended_protections": ended_protections,
            "zk_agent_lost_protections": lost_protections,
        }
