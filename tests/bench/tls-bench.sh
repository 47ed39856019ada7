#!/usr/bin/env bash
# tls-bench.sh [ROUNDS [SECONDS]] - reads over TLS from our server and from Apache's with Netty, with the same
# certificates, in turns; and from ours without TLS. Servers run on processor 0, the generator on 1. Prints medians.
#   ZK_AGENT_BIN  our server, with zkctl beside it        ZKPEER  directory above zookeeper/, /opt/zkpeer
set -euo pipefail
with=$(dirname "$0")/../clients/with-tls.sh
export SERVER_LINES=maxClientCnxns=0 SERVER_FLAGS=
# The script calls itself below each of the two servers.
[ -n "${ZK_FILES-}" ] || exec taskset -c 0 "$with" ours "$0" "$@"
[ -n "${OUR_PID-}" ] || OUR_PID=$ZK_PID OUR_TLS=$ZK_ADDRESS OUR_PLAIN=$ZK_PLAIN exec "$with" apache "$0" "$@"
exec taskset -c 1 python3 - "${1:-5}" "${2:-4}" <<'PY'
import json, os, statistics, subprocess, sys

WARMUP_S = 20
rounds, seconds = map(int, sys.argv[1:])
env = os.environ
zkctl = os.path.join(os.path.dirname(env["ZK_AGENT_BIN"]), "zkctl")
tls = ["--ca", env["ZK_FILES"] + "/ca.pem", "--cert", env["ZK_FILES"] + "/alice.pem"]
servers = {
    "ours, TLS": (env["OUR_PID"], [env["OUR_TLS"], *tls]),
    "Apache, TLS": (env["ZK_PID"], [env["ZK_ADDRESS"], *tls]),
    "ours, plain": (env["OUR_PID"], [env["OUR_PLAIN"]]),
}


def processor_us(pid):
    with open(f"/proc/{pid}/stat") as stat:
        return sum(map(int, stat.read().split()[13:15])) * 1e6 / os.sysconf("SC_CLK_TCK")


def measure(name, load, seconds):
    pid, address = servers[name]
    before = processor_us(pid)
    words = [zkctl, "-s", *address, "-o", "json", "bench", "read", "--warmup", "0", "-t", str(seconds), *load.split()]
    result = json.loads(subprocess.check_output(words))["results"][0]
    return result["per_second"], (processor_us(pid) - before) / result["answers"]


for load in ["--connections 8 --depth 100", "--connections 100 --depth 1"]:
    measure("Apache, TLS", load, WARMUP_S)
    runs = [{name: measure(name, load, seconds) for name in servers} for _ in range(rounds)]
    for name in servers:
        rates, costs = zip(*(run[name] for run in runs))
        print(f"{load}: {name}: {statistics.median(rates):,.0f} a second ({min(rates):,} to {max(rates):,}),",
              f"{statistics.median(costs):.2f} us of the server's processor each", flush=True)
PY
