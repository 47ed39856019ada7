#!/usr/bin/env bash
# unnoticed.sh [plaintext|tls] - clients notice neither an upgrade by the package, nor an election, on three hosts with
# systemd. Both scenarios run by default, and unnoticed-tls.sh describes the second.
# Beside `zk-test crowd`, each server has Curator's LeaderLatch, kazoo and Apache's C client. Kafka and Solr run too.
# Needs root and cargo; run tests/setup.sh first. HOSTS_* as in tests/hosts/systemd/hosts.sh.
#   CLIENTS   the size of the crowd (150); above that maxClientCnxns is lifted
#   ZNODES    znodes of 100 bytes (0)          ZK_TEST  the program (target/debug/zk-test)
#   DEBS, NEXT_DEBS  directories with the packages before and after the upgrade; by default, the script builds them
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/checks.sh"
scenario=${1:-}
case $scenario in
    plaintext | '') ;;
    tls) HOSTS_ROOT=ssh ;;
    *) fail "usage: unnoticed.sh [plaintext|tls]" ;;
esac
. "$packages_top/tests/hosts/systemd/hosts.sh"
clients=${CLIENTS:-150}
work=$(mktemp -d)
client_pids=()
has_ended() { ! kill -0 "$1"; }
kill_with_descendants() { # kill_with_descendants PID
    local child
    for child in $(ps -o pid= --ppid "$1"); do kill_with_descendants "$child"; done
    kill -KILL "$1" || true
}
finish() {
    # The clients must end first. Without the hosts' network, they would reconnect through the machine's default route.
    exec 4>&- 6>&-
    for pid in "${client_pids[@]}"; do
        wait_for has_ended "$pid" || kill_with_descendants "$pid"
        wait "$pid" || true
    done
    hosts_down
    rm -r "$work"
}
at_exit finish

install_on() { # install_on NAME FOLDER
    host_exec "$1" sh -c "DEBIAN_FRONTEND=noninteractive apt-get install -q -y --allow-downgrades /srv/$2/*.deb 2>&1"
}

install_servers() {
    local at
    for at in 1 2 3; do
        host_start "h$at" zk "$network.1$at"
        host_copy "$first"/zk-agent_*.deb "$first"/zkctl_*.deb "h$at:/srv/first"
        host_copy "$next"/zk-agent_*.deb "$next"/zkctl_*.deb "h$at:/srv/next"
        install_on "h$at" first > /dev/null
        [ "$clients" -le 150 ] || host_exec "h$at" sh -c 'echo maxClientCnxns=0 >> /etc/zk-agent/zoo.cfg'
    done
}

start_ensemble() {
    local name
    install_servers
    for name in h1 h2 h3; do host_exec "$name" zkctl cluster init "$network".1{1,2,3} > /dev/null; done
    all_serve
    awk -v count="${ZNODES:-0}" 'BEGIN {
        print "{\"path\":\"/tree\",\"data\":\"\"}"
        for (n = 0; n < count; n++) {
            if (n % 1000 == 0) printf "{\"path\":\"/tree/%d\",\"data\":\"\"}\n", n / 1000
            printf "{\"path\":\"/tree/%d/%d\",\"data\":\"%0100d\"}\n", n / 1000, n, n
        }
    }' | host_exec h1 zkctl import - > /dev/null
}

all_serve() {
    local name
    for name in h1 h2 h3; do host_exec "$name" zkctl --timeout "$DEADLINE_S" wait --synced; done
}

# The scenario sets the arrays servers, crowd_options and libraries_command.
start_clients() {
    export ZKPEER
    mkfifo "$work"/{to,from}-{crowd,libraries}
    # Both end with their input.
    "${ZK_TEST:-$packages_target/debug/zk-test}" crowd "$clients" "${crowd_options[@]}" "${servers[@]}" \
        < "$work/to-crowd" > "$work/from-crowd" &
    client_pids+=($!)
    "${libraries_command[@]}" "${servers[@]}" < "$work/to-libraries" > "$work/from-libraries" &
    client_pids+=($!)
    exec 4> "$work/to-crowd" 5< "$work/from-crowd" 6> "$work/to-libraries" 7< "$work/from-libraries"
}

# Sets crowd and libraries to what the clients have noticed since the last call.
ask_clients() {
    all_serve
    echo >&4
    echo >&6
    read -r crowd <&5
    read -r libraries <&7
}

is_unnoticed() { # is_unnoticed WHAT
    ask_clients
    check "$1: $crowd" says '^closed=0 errors=0 ' echo "$crowd"
    check "... and the libraries are: $libraries" says '^quiet( quiet)*$' echo "$libraries"
}

upgrade_packages() {
    local name before
    for name in h1 h2 h3; do
        before=$(host_exec "$name" systemctl show -P MainPID zk-agent)
        install_on "$name" next > /dev/null
        refuses "$name has a new process" is "$before" host_exec "$name" systemctl show -P MainPID zk-agent
        is_unnoticed "$name is upgraded"
        host_exec "$name" journalctl -u zk-agent -o cat | grep -E 'handed_over|adopted|recovered' | tail -n 3
    done
}

plaintext_scenario() {
    start_ensemble
    servers=("$network".1{1,2,3}:2181)
    crowd_options=()
    libraries_command=("$ZKPEER/kazoo-venv/bin/python" "$packages_top/tests/clients/held.py")
    start_clients
    ask_clients
    is_unnoticed "without a fault"
    upgrade_packages
    for at in 2 1; do
        host_exec h1 zkctl cluster move-leader "$at" > /dev/null
        is_unnoticed "the leader is moved to h$at"
    done
    host_exec h1 systemctl kill --kill-whom main -s KILL zk-agent
    ask_clients
    check "a killed leader loses only its own clients: $crowd" says "^closed=$(((clients + 2) / 3)) errors=0 " echo "$crowd"
    check "... also of the libraries: $libraries" says '^C,Curator,(Kafka,)?(Solr,)?kazoo quiet quiet$' echo "$libraries"
    host_exec h2 systemctl stop zk-agent
    check "a stop leaves no connection" is "" host_exec h2 ss -Htn state established 'sport = :2181'
}

need dpkg-dev debhelper javac /usr/lib/zookeeper/bin/cli_mt "$ZKPEER/kazoo-venv/bin/python"
if [ -n "${DEBS:-}" ]; then first=$DEBS next=$NEXT_DEBS; else build_two deb; fi
if [ -z "$scenario" ]; then
    status=0
    for scenario in plaintext tls; do DEBS=$first NEXT_DEBS=$next "$0" $scenario || status=1; done
    exit $status
fi
. "$here/unnoticed-tls.sh"
hosts_up
network=$(host_network zk)
"${scenario}_scenario"
echo "unnoticed: $failures failures"
[ "$failures" = 0 ]
