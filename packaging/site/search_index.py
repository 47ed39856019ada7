"""Writes the index that theme/search/worker.js searches, in place of the one from MkDocs.

It covers only the pages for users. Each section is an entry, and so is each table row, because a setting or an alert
would otherwise be lost in its long table.
"""

import html
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

SEARCHED = re.compile(
    r"(docs/examples/)?README\.md|CHANGELOG\.md|docs/(getting-started|guides|reference|concepts)/.*|\.github/SECURITY\.md"
)
SECTION = re.compile(r'<h(\d) id="(.*?)">(.*?)</h\d>(.*?)(?=<h\d |\Z)', re.S)
ROW = re.compile(r"<tr>\s*<td[^>]*>(.*?)</td>(.*?)</tr>", re.S)

entries: list[dict[str, str]] = []


def plain_text(markup: str) -> str:
    return " ".join(html.unescape(re.sub(r"<[^>]*>", "", markup)).split())


def entries_of(page: Any) -> Iterator[dict[str, str]]:
    for level, anchor, heading, body in SECTION.findall(page.content):
        location = page.url if level == "1" else f"{page.url}#{anchor}"
        section = {"location": location, "page": page.title, "heading": plain_text(heading)}
        yield {**section, "row": "", "text": plain_text(body)}
        for name, cells in ROW.findall(body):
            yield {**section, "row": plain_text(name), "text": plain_text(cells)}


def on_pre_build(**_: Any) -> None:
    entries.clear()


def on_post_page(_output: str, page: Any, **_: Any) -> None:
    if SEARCHED.fullmatch(page.file.src_uri):
        entries.extend(entries_of(page))


def on_post_build(config: Any) -> None:
    Path(config.site_dir, "search/search_index.json").write_text(json.dumps(entries))
