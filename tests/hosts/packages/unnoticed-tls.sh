# shellcheck shell=bash
# The TLS scenario of unnoticed.sh, which sources this file.
#
# Goal: on an ensemble from `zkctl ensemble create`, TLS clients notice neither rolling restarts nor a package upgrade,
# nor a rollback to the previous release. They reconnect once for a new password before that rollback, and once after
# the upgrade from it. A revoked client is disconnected without a restart.
# Method: beside `zk-test crowd`, each server has the five writers of tests/clients/held_tls. h1 uses I/O threads, h2
# allows only ChaCha20, and h3 allows only TLS 1.2. Each step also compares the connections that the kernels list.
#   RESTARTS  the number of rolling restarts (20)
#   HOLD_MS   agent.holdMs, for a machine on which a restart takes longer than the default of that setting
#   ZK_EARLIER_SERVERS  the directory that `.ci/run build-earlier-servers` fills (target/earlier)

: "${packages_top:?}" "${work:?}"
previous_server=${ZK_EARLIER_SERVERS:-${packages_target:?}/earlier}/$(cat "$packages_top/tests/releases.txt")

as_admin() { host_exec admin bash -c "cd /srv && $1" < /dev/null; } # as_admin LINE

create_secured_ensemble() {
    local name key
    install_servers
    host_start admin zk "${network:?}.10"
    host_copy "${first:?}"/zkctl_*.deb admin:/srv/first
    install_on admin first > /dev/null
    as_admin 'ip route del default'
    as_admin "ssh-keygen -q -N '' -f ~/.ssh/id_ed25519 && echo StrictHostKeyChecking accept-new > ~/.ssh/config"
    key=$(as_admin 'cat ~/.ssh/id_ed25519.pub')
    for name in h1 h2 h3; do host_exec $name sh -c "mkdir -p ~/.ssh && echo '$key' > ~/.ssh/authorized_keys"; done

    as_admin "zkctl ensemble create $network.1{1,2,3}"
    for name in crowd curator clickhouse kazoo go libzkclient billing; do
        as_admin "zkctl ensemble add-app $name" > /dev/null
    done
    for name in ${HOLD_MS:+h1 h2 h3}; do add_setting "$name" "agent.holdMs=$HOLD_MS"; done
    add_setting h1 ioThreads=2
    add_setting h2 ssl.ciphersuites=TLS_CHACHA20_POLY1305_SHA256,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256
    add_setting h3 ssl.enabledProtocols=TLSv1.2
    as_admin 'zkctl ensemble restart' > /dev/null
    as_admin 'echo bobsecret > zk-tls/bob.pw && zkctl ensemble add-user bob --password-file zk-tls/bob.pw'
}

add_setting() { host_exec "$1" tee -a /etc/zk-agent/zoo.cfg <<< "$2" > /dev/null; } # add_setting HOST LINE

# shellcheck disable=SC2034 # start_clients uses the arrays.
start_applications() {
    local files=$work/zk-tls package
    as_admin 'tar -c zk-tls' | tar -x -C "$work"
    sed -i "s|/etc/zk-tls|$files|" "$files"/apps/*/*.{options,xml}
    for package in "$first"/libzkclient{1,-dev}_*.deb; do dpkg-deb -x "$package" "$files"; done
    servers=("$network".1{1,2,3}:2281)
    crowd_options=(--ca "$files/ca.pem" --cert "$files/crowd.pem" --parent /crowd)
    # ClickHouse listens on fixed ports, so the writers use the network of the administrator's host.
    libraries_command=(nsenter --net --target "$(docker inspect -f '{{.State.Pid}}' admin)"
        "$ZKPEER/kazoo-venv/bin/python" -B "$packages_top/tests/clients/held_tls/main.py" "$files")
    export GOCACHE=$packages_target/clients/go-cache
    start_clients
    watch_as_billing adopted
    ask_clients
}

# Connects one client with the certificate that the scenario revokes to each server.
watch_as_billing() { # watch_as_billing NAME
    local at
    for at in 1 2 3; do
        as_admin "systemd-run --quiet --unit $1-$at --same-dir \
            zkctl -s $network.1$at:2281 --ca zk-tls/ca.pem --cert zk-tls/billing.pem \
            lock /billing/$1-$at -- sleep 3600"
        as_admin "zkctl --timeout $DEADLINE_S wait /billing/$1-$at --children 1"
    done
}

client_connections() {
    local name
    for name in h1 h2 h3; do
        host_exec $name ss -Htn state established 'sport = :2281' | awk '{ print $3, $4 }'
    done | sort
}

main_processes() {
    local name
    for name in h1 h2 h3; do host_exec $name systemctl show -P MainPID zk-agent; done
}

# Prints the number of connections in $work/connections that are no longer open.
count_closed() { client_connections | comm -23 "$work/connections" - | wc -l; }

all_restarted() { ! main_processes | paste - "$work/processes" | grep -P '^(\d+)\t\1$'; }

restart_all() { # restart_all WHAT
    main_processes > "$work/processes"
    as_admin 'zkctl ensemble restart' > /dev/null
    check "$1 replaces every process" all_restarted
}

stays_connected() { # stays_connected WHAT
    is_unnoticed "$1"
    check "... and the kernels list the same $(wc -l < "$work/connections") connections" is 0 count_closed
}

revoke_billing() {
    watch_as_billing new
    client_connections > "$work/connections"
    main_processes > "$work/processes"
    as_admin 'zkctl ensemble revoke billing'
    check "a revocation closes three adopted and three new connections" wait_for is 6 count_closed
    is_unnoticed "the other clients after the revocation"
    check "... and keep their connections" is 6 count_closed
    check "... without a restart" is "$(cat "$work/processes")" main_processes
    refuses "the revoked client cannot connect again" as_admin 'zkctl --cert zk-tls/billing.pem ls /billing'
    as_admin 'systemctl stop adopted-{1,2,3} new-{1,2,3}' || true
}

# The crowd reports an error if a session expires, or if it receives anything but TLS records with valid tags.
switch_server() { # switch_server WHAT PROGRAM
    local name
    for name in h1 h2 h3; do
        host_exec $name sh -c 'cat > /srv/server && install /srv/server /usr/bin/zk-agent' < "$2"
    done
    restart_all "$1"
}

reconnects_once() { # reconnects_once WHAT SOURCE
    check "$1, passwords come from the $2" wait_for says "$2" host_exec h1 zkctl cluster passwords
    ask_clients
    check "... and each client has reconnected once: ${crowd:?}" says "^closed=${clients:?} errors=0 " echo "$crowd"
    client_connections > "$work/connections"
}

print_reasons_for_closing() {
    local name
    for name in h1 h2 h3; do
        host_exec $name journalctl -u zk-agent -o cat < /dev/null | grep -E '(handed_over|adopted|released).*reason=' | tail || true
    done
}

tls_scenario() {
    local round
    need go c++ golang-github-samuel-go-zookeeper-dev "$ZKPEER/clickhouse-venv" "$previous_server"
    create_secured_ensemble
    start_applications
    client_connections > "$work/connections"
    stays_connected "without a fault"
    for round in $(seq "${RESTARTS:-20}"); do
        restart_all "rolling restart $round"
        stays_connected "after rolling restart $round"
    done
    upgrade_packages
    stays_connected "after the upgrade"
    revoke_billing
    [ "${failures:?}" = 0 ] || print_reasons_for_closing

    host_exec h1 cat /usr/bin/zk-agent > "$work/current-server"
    host_exec h1 zkctl cluster passwords formula
    reconnects_once "before a rollback" formula
    switch_server "a rollback to the previous release" "$previous_server"
    stays_connected "after the rollback"
    switch_server "the upgrade from the previous release" "$work/current-server"
    reconnects_once "after the upgrade" key
    [ "$failures" = 0 ] || print_reasons_for_closing
}
