#!/usr/bin/env bash
# upgrade.sh [OLD NEW] - measures how long a package upgrade pauses the clients of three hosts with systemd.
# OLD and NEW are directories with .deb packages. Needs root; see README.md for the variables.
set -euo pipefail
top=$(cd "$(dirname "$0")/../../.." && pwd)
# shellcheck source=../../lib/common.sh
. "$top/tests/lib/common.sh"
# shellcheck source=/dev/null
. "$top/tests/hosts/systemd/hosts.sh"

target=${CARGO_TARGET_DIR:-$top/target}
old=${1:-$target/packages/deb}
new=${2:-$target/packages/deb-next}
zk_test=$(realpath -m "${ZK_TEST:-$target/debug/zk-test}")
znodes=${ZNODES:-1000000}
clients=${CLIENTS:-1000}
pause_ms_max=${PAUSE_MS_MAX:-1000}
hosts=(h1 h2 h3)
port=2181
crowd_options=()
failures=0

install_on() { # install_on HOST old|new
    host_exec "$1" sh -c "DEBIAN_FRONTEND=noninteractive apt-get install -q -y --allow-downgrades /srv/$2/*.deb" \
        > "$work/apt.log" 2>&1 || fail "cannot install the $2 packages on $1: $(tail "$work/apt.log")"
}

wait_until_synced() {
    local host
    for host in "${hosts[@]}"; do host_exec "$host" zkctl --timeout "$DEADLINE_S" wait --synced; done
}

add_tls_port() { # add_tls_port HOST
    if [ ! -d "$work/zk-tls" ]; then
        host_exec "$1" zkctl tls init --dir /srv/zk-tls "$network".1{1,2,3} > /dev/null
        host_exec "$1" tar -c -C /srv zk-tls | tar -x -C "$work"
    fi
    port=2281
    crowd_options=(--ca "$work/zk-tls/ca.pem" --cert "$work/zk-tls/client.pem")
    host_copy "$work"/zk-tls/{ca,"$network.1${1#h}"}.pem "$1:/etc/zk-agent"
    host_exec "$1" sh -c 'chown zk-agent /etc/zk-agent/*.pem && cat >> /etc/zk-agent/zoo.cfg' << END
secureClientPort=$port
ssl.keyStore.location=/etc/zk-agent/$network.1${1#h}.pem
ssl.trustStore.location=/etc/zk-agent/ca.pem
END
}

start_ensemble() {
    local host
    for host in "${hosts[@]}"; do
        host_start "$host" zk "$network.1${host#h}"
        host_copy "$old"/zk-agent_*.deb "$old"/zkctl_*.deb "$host:/srv/old"
        host_copy "$new"/zk-agent_*.deb "$new"/zkctl_*.deb "$host:/srv/new"
        install_on "$host" old
        # All clients come from one address.
        host_exec "$host" sh -c 'echo maxClientCnxns=0 >> /etc/zk-agent/zoo.cfg'
        if [ "${TLS:-0}" = 1 ]; then add_tls_port "$host"; fi
        host_exec "$host" zkctl cluster init "$network".1{1,2,3} > /dev/null
    done
    wait_until_synced
}

create_tree() {
    awk -v count="$znodes" 'BEGIN {
        print "{\"path\":\"/tree\",\"data\":\"\"}"
        for (n = 0; n < count; n++) {
            if (n % 1000 == 0) printf "{\"path\":\"/tree/%d\",\"data\":\"\"}\n", n / 1000
            printf "{\"path\":\"/tree/%d/%d\",\"data\":\"%0100d\"}\n", n / 1000, n, n
        }
    }' | host_exec h1 zkctl import - > /dev/null
}

# Sets `noticed` to the clients' statistics since the previous call.
ask_clients() {
    wait_until_synced
    echo >&"${crowd[1]}"
    read -r noticed <&"${crowd[0]}"
}

# Prints the journal from the start of the shutdown, with times in milliseconds relative to that moment.
print_timeline() { # print_timeline HOST SINCE
    host_exec "$1" journalctl -q -o short-unix --no-hostname --since "@$2" -u zk-agent -u 'zk-agent-restrictions@*' |
        sort -s -n -k 1,1 | awk '
            /server: stopping/ && !began { began = $1 }
            began && lines++ < 40 { ms = ($1 - began) * 1000; $1 = $2 = ""; printf "%8d ms%.140s\n", ms, $0 }'
}

upgrade() { # upgrade HOST
    local host=$1 process since
    process=$(host_exec "$host" systemctl show -P MainPID zk-agent)
    since=$(date +%s)
    install_on "$host" new
    [ "$(host_exec "$host" systemctl show -P MainPID zk-agent)" != "$process" ] || fail "$host was not restarted"
    ask_clients
    say "$host: $noticed"
    print_timeline "$host" "$since"
    if ! [[ $noticed =~ ^closed=0\ errors=0\ longest_ms=([0-9]+) ]] || ((BASH_REMATCH[1] > pause_ms_max)); then
        failures=$((failures + 1))
    fi
}

need "$zk_test"
temp_dir
at_exit hosts_down
hosts_up
network=$(host_network zk)
start_ensemble
create_tree
# The clients exit when their input is closed.
coproc crowd { "$zk_test" crowd "$clients" "${crowd_options[@]}" "$network".1{1,2,3}:"$port"; }
ask_clients
ask_clients
say "$znodes znodes and $clients clients before the upgrade: $noticed"
for host in "${hosts[@]}"; do upgrade "$host"; done
[ "$failures" = 0 ] || fail "$failures upgrades caused a disconnect, an error or a pause of more than $pause_ms_max ms"
say ok
