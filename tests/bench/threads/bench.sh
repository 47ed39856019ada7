#!/usr/bin/env bash
# bench.sh [THREADS [ROUNDS [SECONDS]]] - unpipelined reads and writes with ioThreads=1 and with THREADS (2), in turns.
# Prints medians of the rate, and of the processor time per request of the loop and of all network threads.
#   ZK_AGENT_BIN  the server (target/dist/zk-agent)
#   CONNECTIONS   of all generators together (1000)      GENERATORS   processes of rawload (1)
#   LOOP_CPUS, THREAD_CPUS, LOAD_CPUS   lists of processors for taskset (0, 0, 1)
# On a host with 16 cores: LOOP_CPUS=0 THREAD_CPUS=1-7 LOAD_CPUS=8-15 GENERATORS=8 tests/bench/threads/bench.sh 6
set -euo pipefail
export ZK_AGENT_BIN=${ZK_AGENT_BIN:-$(dirname "$0")/../../../target/dist/zk-agent}
make -s -C "$(dirname "$0")/../load"
export RAWLOAD=$(dirname "$0")/../../../target/bench/bin/rawload
PYTHONPATH=$(dirname "$0")/../../lib exec python3 - "${1:-2}" "${2:-5}" "${3:-2}" << 'PY'
import contextlib, glob, os, statistics, subprocess, sys, tempfile, time, zk

threads, rounds, seconds = map(int, sys.argv[1:])
env = os.environ.get
generators, connections = int(env("GENERATORS", 1)), int(env("CONNECTIONS", 1000))
rawload = ["taskset", "-c", env("LOAD_CPUS", "1"), env("RAWLOAD")]


def tasks(pid):
    """The name and the folder in /proc of each thread."""
    return [(open(task + "/comm").read(), task) for task in glob.glob(f"/proc/{pid}/task/*")]


@contextlib.contextmanager
def server(count):
    (port,) = zk.free_ports(1)
    with tempfile.TemporaryDirectory() as home:
        with open(home + "/zoo.cfg", "w") as config:
            config.write(f"dataDir={home}/data\nclientPort={port}\nclientPortAddress=127.0.0.1\nmaxClientCnxns=0\n"
                         f"admin.enableServer=false\nagent.logLevel=error\nioThreads={count}\n")
        words = ["taskset", "-c", env("THREAD_CPUS", "0"), env("ZK_AGENT_BIN"), "--config", config.name]
        process = subprocess.Popen(words)
        try:
            zk.wait("the server", lambda: zk.mode(port))
            subprocess.check_output(["taskset", "-pc", env("LOOP_CPUS", "0"), str(process.pid)])
            subprocess.check_output([*rawload, "-s", f"127.0.0.1:{port}", "-m", "load", "-k", "10000", "-p", "100"])
            yield process.pid, f"127.0.0.1:{port}"
        finally:
            process.kill()
            process.wait()


def processor_us(pid):
    def of(task):
        return int(open(task + "/schedstat").read().split()[0]) / 1000
    return of(f"/proc/{pid}/task/{pid}"), sum(of(task) for name, task in tasks(pid) if name.startswith("io-"))


def measure(pid, address, mode):
    load = f"-s {address} -m {mode} -k 10000 -c {connections // generators} -p 1 -w 1 -d {seconds}".split()
    runs = [subprocess.Popen(rawload + load, stdout=subprocess.PIPE, text=True) for _ in range(generators)]
    # The sample lies inside the measured seconds, without connects and closes.
    time.sleep(1.3)
    before, began = processor_us(pid), time.monotonic()
    time.sleep(seconds - 0.5)
    after, took = processor_us(pid), time.monotonic() - began
    results = [dict(word.split("=", 1) for word in run.communicate()[0].split() if "=" in word) for run in runs]
    assert all(result["errs"] == "0" for result in results), results
    rate = sum(float(result["ops_s"]) for result in results)
    return rate, *((now - then) / (rate * took) for now, then in zip(after, before))


with server(1) as alone, server(threads) as threaded:
    for mode in ["get", "set"]:
        runs = [[measure(*one, mode) for one in (alone, threaded)] for _ in range(rounds)]
        for count, figures in zip((1, threads), zip(*runs)):
            rate, loop, network = map(statistics.median, zip(*figures))
            print(f"{mode} {connections} x 1, ioThreads={count}: {rate:,.0f} a second;",
                  f"the loop {loop:.2f} us, the network threads {network:.2f} us a request", flush=True)
PY
