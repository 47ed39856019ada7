"""Finds out whether a shipped alert would fire if the members' present metrics lasted."""

import json
import re
from pathlib import Path

from hosts import MEMBERS, WORK, CommandError, Host, run

RULES = Path(__file__).resolve().parents[3] / "packaging/monitoring/rules.yml"
MINUTES = 8
# The gauges on which the alerts about lost members depend.
GAUGES = re.compile(
    r"^(zk_agent_(?:role|ready|check_ok|member_\w+)|quorum_size|synced_followers|leader_uptime)(?:\{(.*)\})? (\S+)$",
    re.MULTILINE,
)
SCRAPE = """
import socket
admin = socket.socket(socket.AF_UNIX)
admin.settimeout(5)
admin.connect("/run/zk-agent/admin.sock")
admin.sendall(b"GET /metrics HTTP/1.1\\r\\nHost: localhost\\r\\nConnection: close\\r\\n\\r\\n")
print(admin.makefile().read())
"""


def series_of(member: Host, is_reachable: bool) -> list[dict[str, str]]:
    try:
        page = member.shell("python3", SCRAPE) if is_reachable else ""
    except CommandError:
        page = ""
    target = f'job="zk", instance="{member}"'
    samples = [("up", "", "1" if page else "0"), ("zk_agent_build_info", "", "1"), *GAUGES.findall(page)]
    return [
        {"series": f"{name}{{{', '.join(filter(None, [target, labels]))}}}", "values": f"{value}x{MINUTES}"}
        for name, labels, value in samples
    ]


def check_firing(alert: str, unreachable: list[Host]) -> bool:
    """Raises CommandError unless the alert fires. Prometheus cannot scrape the `unreachable` hosts."""
    expression = {
        "expr": f'count(ALERTS{{alertstate="firing", alertname="{alert}"}}) > bool 0',
        "eval_time": f"{MINUTES - 1}m",
        "exp_samples": [{"labels": "{}", "value": 1}],
    }
    series = [entry for member in MEMBERS for entry in series_of(member, member not in unreachable)]
    test = {"interval": "1m", "input_series": series, "promql_expr_test": [expression]}
    file = WORK / "alert-test.json"
    file.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [test]}))
    run("promtool", "test", "rules", str(file))
    return True
