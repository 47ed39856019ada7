"""Draws the throughput of the application workloads as an SVG bar chart, with one panel for each suite."""

from collections.abc import Iterator
from html import escape

from .comparison import SUITE_TITLES, SYSTEM_NAMES, WorkloadResult, mean_ratio, workload_results
from .samples import Sample
from .workloads import COMPARED_WORKLOADS

TITLE = "Throughput relative to the faster of ZooKeeper and etcd (higher is better)"
BAR_COLORS = {"ours": "#0b62c4", "zookeeper": "#e69f00", "etcd": "#8c959f"}
# All lengths are in pixels.
WIDTH = 840
MARGIN = 20
PANELS_LEFT = 220
LEGEND_STEP = 110
VALUE_WIDTH = 60
ROWS_TOP = 116
ROW_HEIGHT = 40
BAR_HEIGHT = 10


def svg(samples: list[Sample]) -> str | None:
    """Returns None if no workload was measured on both zk-agent and a peer."""
    panels = {}
    for suite, title in SUITE_TITLES.items():
        if results := [result for result in workload_results(suite, samples) if result.ratio("ours")]:
            panels[title] = results
    if not panels:
        return None
    drawn = [result for results in panels.values() for result in results]
    names = [name for name in COMPARED_WORKLOADS if any(result.name == name for result in drawn)]
    systems = [system for system in BAR_COLORS if any(system in result.rates for result in drawn)]
    panel_width = (WIDTH - PANELS_LEFT) // len(panels)
    unit_width = (panel_width - VALUE_WIDTH) / max(1, *(result.ratio("ours") or 0 for result in drawn))
    height = row_top(len(names)) + 2 * MARGIN
    elements = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}"'
        ' role="img" font-family="Helvetica, Arial, sans-serif" font-size="14" fill="#1f2328">',
        f"<title>{TITLE}</title>",
        # An image cannot rely on knowing the theme of its page, so the chart has its own background.
        f'<rect width="{WIDTH}" height="{height}" rx="8" fill="#f6f8fa"/>',
        text(MARGIN, 30, TITLE, 'font-size="16" font-weight="bold"'),
    ]
    for index, system in enumerate(systems):
        left = MARGIN + index * LEGEND_STEP
        elements += [bar(left, 46, 14, system), text(left + 20, 55, SYSTEM_NAMES[system])]
    for index, name in enumerate(names):
        elements.append(text(PANELS_LEFT - 12, row_top(index) + 19, name[0].upper() + name[1:], 'text-anchor="end"'))
    for index, (title, results) in enumerate(panels.items()):
        elements.append(f'<g transform="translate({PANELS_LEFT + index * panel_width})">')
        elements += [*panel(title, results, names, unit_width), "</g>"]
    return "\n".join([*elements, "</svg>\n"])


def panel(title: str, results: list[WorkloadResult], names: list[str], unit_width: float) -> Iterator[str]:
    bottom = row_top(len(names))
    yield text(0, ROWS_TOP - 32, title, 'font-weight="bold"')
    yield text(0, ROWS_TOP - 14, f"Geometric mean: {mean_ratio('ours', results):.1f}×")
    yield f'<path d="M{unit_width:.1f} {ROWS_TOP - 4}V{bottom}" stroke="#57606a" stroke-dasharray="3"/>'
    yield text(unit_width, bottom + 16, "1×", 'text-anchor="middle"')
    for result in results:
        top = row_top(names.index(result.name))
        for index, system in enumerate(BAR_COLORS):
            if ratio := result.ratio(system):
                yield bar(0, top + index * BAR_HEIGHT, ratio * unit_width, system)
                if system == "ours":
                    yield text(max(ratio, 1) * unit_width + 5, top + BAR_HEIGHT, f"{ratio:.1f}×", 'font-weight="bold"')


def row_top(index: int) -> int:
    return ROWS_TOP + index * ROW_HEIGHT


def bar(left: int, top: int, width: float, system: str) -> str:
    return f'<rect x="{left}" y="{top}" width="{width:.1f}" height="{BAR_HEIGHT - 1}" fill="{BAR_COLORS[system]}"/>'


def text(left: float, baseline: int, content: str, attributes: str = "") -> str:
    return f'<text x="{left:.0f}" y="{baseline}" {attributes}>{escape(content)}</text>'
