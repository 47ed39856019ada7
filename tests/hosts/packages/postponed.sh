#!/usr/bin/env bash
# postponed.sh deb|rpm FOLDER - an upgrade leaves a server running if the new version refuses its configuration.
#
# Method: reinstalls the packages in FOLDER on a host with systemd, after breaking the configuration in several ways.
# Needs root; run tests/setup.sh first. HOSTS_* as in tests/hosts/systemd/hosts.sh.
set -euo pipefail
kind=$1
packages=$2
[ "$kind" = deb ] || export HOSTS_ROOT=rpm
# shellcheck source=checks.sh
. "$(dirname "$0")/checks.sh"
# shellcheck source=../systemd/hosts.sh
. "$packages_top/tests/hosts/systemd/hosts.sh"
at_exit hosts_down
record=/run/zk-agent-restart-required
config=/etc/zk-agent/zoo.cfg
drop_in=/etc/systemd/system/zk-agent.service.d/test.conf

on_host() { host_exec h1 sh -ec "$1"; }
main_pid() { on_host 'systemctl show -P MainPID zk-agent'; }
set_drop_in() { printf '%s\n' '[Service]' "$@" | on_host "mkdir -p ${drop_in%/*}; cat > $drop_in; systemctl daemon-reload"; }
install_packages() {
    case $kind in
        deb) on_host 'dpkg --install /srv/*.deb' ;;
        rpm) on_host 'rpm --upgrade --replacepkgs --nodeps /srv/*.rpm' ;;
    esac
}

# is_postponed CAUSE PATTERN: the upgrade prints PATTERN and keeps the process. Restores the configuration afterward.
is_postponed() {
    local before
    before=$(main_pid)
    check "an upgrade reports $1" says "configuration check failed.*$2" install_packages
    check "... keeps the process" is "$before" main_pid
    check "... and records the pending restart" is zk-agent.service on_host "cat $record"
    on_host "cp /srv/zoo.cfg $config; rm -f /etc/zk-agent/zoo.env"
    set_drop_in
}

hosts_up
host_start h1
host_copy "$packages"/{zk-agent,zkctl}[-_][0-9]*."$kind" h1:/srv
check "the packages are installed" install_packages
on_host "systemctl start zk-agent; cp $config /srv; umask 077; echo ann:secret > /etc/zk-agent/users"

on_host "echo maxClientCnxn=100 >> $config"
is_postponed "a misspelled key" maxClientCnxns
check "a restart clears the record" on_host "systemctl restart zk-agent; test ! -e $record"

on_host "echo sasl.users=/etc/zk-agent/users >> $config"
is_postponed "a file that only root can read" "Permission denied"
on_host "echo JVMFLAGS=-DsnapCount=many > /etc/zk-agent/zoo.env"
is_postponed "an option in the environment file" snapCount
set_drop_in 'Environment="JVMFLAGS=-Xmx1g -DmaxCnxns=many"'
is_postponed "an option in a drop-in" maxCnxns
set_drop_in ExecStart= "ExecStart=/usr/bin/zk-agent --config /etc/zk-agent/other.conf"
is_postponed "another configuration file" other.conf
on_host "kill -KILL $(main_pid)"
check "a crash clears the record" wait_for on_host "test ! -e $record; systemctl is-active zk-agent"

on_host "printf 'dataDir=/var/lib/zk-agent/b\nclientPort=2182\n' > /etc/zk-agent/b.cfg; systemctl start zk-agent@b"
on_host "echo tickTme=1 | tee -a $config >> /etc/zk-agent/b.cfg"
check "two servers are postponed" install_packages
check "... and each has its own record" is zk-agent.service on_host "systemctl stop zk-agent@b; cat $record"

set_drop_in 'Environment="JVMFLAGS=-Xmx1g -DmaxCnxns=100"' LoadCredential=users:/etc/zk-agent/users BindPaths=/srv
on_host "cp /srv/zoo.cfg $config; echo sasl.users=/run/credentials/zk-agent.service/users >> $config"
on_host "mount --make-shared /run; systemctl restart zk-agent; echo zk-agent.service > $record"
before=$(main_pid)
check "an upgrade with a valid configuration, a credential and a bind mount" install_packages
refuses "... replaces the process" is "$before" main_pid
check "... and leaves no record" on_host "test ! -e $record; zkctl health"
[ "$failures" = 0 ]
