#!/usr/bin/env bash
# jobs.sh - the commands of OPERATING, HISTORY, FAILURES, SECURITY and MONITORING in docs/, as they are written.
#
# Goal: each job works with the packages' own settings and units, and leaves the data that its page promises.
# Method: five hosts with systemd as PID 1. In a block of a page, "# on zk1, zk2" names the hosts of the lines below
# it. A block that no step here runs fails the test, unless it names its language, as those with settings do.
#   DEBS    folder of zk-agent_*.deb and zkctl_*.deb (target/deb; made by cargo xtask deb)
# Needs root and tests/setup.sh.
set -euo pipefail
top=$(cd "$(dirname "$0")/../../.." && pwd)
# shellcheck source=tests/lib/common.sh
. "$top/tests/lib/common.sh"
debs=${DEBS:-${CARGO_TARGET_DIR:-$top/target}/deb}
temp_dir
export HOSTS_DIR=$work/docker HOSTS_ROOT=ssh
# shellcheck source=/dev/null
. "$top/tests/hosts/systemd/hosts.sh"
at_exit hosts_down

on_failure() {
    for n in 1 2 3 4 5; do host_exec "zk$n" journalctl -n 20 --no-pager -u zk-agent < /dev/null || true; done
}

try() { host_exec "$1" bash -c "cd /srv && $2" < /dev/null; } # try HOST LINE
on() { # on HOSTS LINE
    local host
    for host in $1; do
        echo "$host# $2"
        try "$host" "$2" || fail "$host: $2"
    done
}

# Each block becomes the file "HEADING.N", with the lines "HOSTS|COMMAND".
mkdir "$work/blocks" "$work/run"
awk -v to="$work/blocks" '
    /^```/ { inside = !inside; hosts = ""; count += inside }
    /^```$/ && inside { printf "" > (to "/" heading "." count) }
    /^```/ { next }
    !inside && /^#+ / { heading = $0; sub(/^#+ /, "", heading); count = 0 }
    inside && /^# on / { hosts = substr($0, 6); gsub(/,/, "", hosts); next }
    hosts != "" { print hosts "|" $0 > (to "/" heading "." count) }
' "$top"/docs/{OPERATING,HISTORY,FAILURES,SECURITY,MONITORING}.md

job() { # job HEADING [N]
    local block=$1.${2:-1} hosts line
    say "$block"
    [ -s "$work/blocks/$block" ] || fail "$block names no hosts"
    while IFS='|' read -r hosts line; do on "$hosts" "$line"; done < "$work/blocks/$block"
    touch "$work/run/$block"
}

# holds HOSTS IDS ZNODES: these are the members, in force and in the files, and each has these znodes.
holds() {
    local host
    for host in $1; do
        wait_for try "$host" 'zkctl cluster status && zkctl sync /' || fail "$host: not all members serve"
        prints "$host" 'zkctl members | cut -f 1' "$2"
        prints "$host" "grep -Po '^server[.]\K[0-9]+' /etc/zk-agent/zoo.cfg" "$2"
        prints "$host" 'zkctl ls /' "${3:+$3 }zookeeper"
    done
}
prints() { # prints HOST LINE WORDS
    local said
    said=$(try "$1" "$2" | xargs) || true
    [ "$said" = "$3" ] || fail "$1: $2: \"$said\" instead of \"$3\""
}
reinstall() { on "$1" '(ZK_AGENT_PURGE_DATA=1 apt purge zk-agent && apt install ./*.deb) > /dev/null 2>&1'; }

hosts_up
net=$(host_network zk)
for n in 1 2 3 4 5; do HOSTS_OPTIONS+=(--add-host "zk$n:$net.1$n"); done
for n in 1 2 3 4 5; do
    host_start "zk$n" zk "$net.1$n"
    host_copy "$debs"/zk-agent_*.deb "$debs"/zkctl_*.deb "zk$n:/srv"
    try "zk$n" "echo 'APT::Get::Assume-Yes true; Quiet 2;' > /etc/apt/apt.conf.d/test
        echo force-unsafe-io > /etc/dpkg/dpkg.cfg.d/test"
done
three='zk1 zk2 zk3'

job Install
on 'zk4 zk5' 'apt install ./*.deb > /dev/null 2>&1'
# A restore begins a new history, which would not reach as far back as the page asks.
on zk1 'zkctl set -p /app/config old && zkctl rm -R /app'
job 'Who changed a znode'
prints zk1 'runuser -u nobody -- zkctl history /app 2>&1 | grep -c sudo' 1
job Undelete
prints zk1 'zkctl get /app/config' old
sleep 4
job 'A past state'
prints zk1 'zk-agent snapshot --export --path /app backups/past-* | cmp - app.jsonl && wc -l < app.jsonl' 2
on zk1 'zkctl rm -R /app'

on zk1 'zkctl create /a'
job 'Back up'
on zk1 'zkctl create /later'
job Restore
prints zk1 'zkctl ls /' 'a zookeeper'

on 'zk2 zk3 zk4' 'zkctl ls /'
job 'From one server to three'
holds "$three" '1 2 3' a
on zk4 'zkctl -s zk1 cluster join --host zk5 2>&1 | grep "no address of this host"'
job 'Add members'
holds "$three zk4 zk5" '1 2 3 4 5' a
job 'Remove members'
holds "$three" '1 2 3' a
job 'Move the leader'
on zk2 'zkctl srvr | grep "Mode: leader"'
job 'Restart and upgrade'
job 'Move a directory'
job 'Move a directory' 2
holds "$three" '1 2 3' a
job 'When something fails'
job Monitoring
job 'Finding causes'

hold_lock() { # hold_lock HOST: and put the holder's session into the block that frees the lock
    on "$1" 'systemd-run --setenv HOME=/root zkctl lock /jobs/nightly -- sleep 600'
    on zk1 'zkctl --timeout 60 wait /jobs/nightly --children 1'
    holder=$(try zk1 'zkctl lock /jobs/nightly --who' | cut -f 2)
    sed -i "s/0x[0-9a-f]*/$holder/" "$work/blocks/Free a lock.1"
}
hold_lock zk2
on zk2 'zkctl sessions --all | grep ^0x'
job 'Free a lock'
on zk1 'zkctl lock --try-once /jobs/nightly -- true && zkctl rm -R /jobs'

on zk1 'zkctl set -p /app/key value'
job 'Back up'
on zk1 'zkctl rm -R /app'
job 'Get a subtree from a backup'
prints zk2 'zkctl sync / && zkctl get /app/key && zkctl rm -R /app' value

on zk1 'zkctl create /b'
job 'Back up'
job 'Back up' 2
on zk1 'zkctl create /later'
job Restore 2
holds "$three" '1 2 3' 'a b'

job 'Replace the data of a member'
holds "$three" '1 2 3' 'a b'
on zk3 'systemctl stop zk-agent'
reinstall 'zk4 zk5'
job 'Replace a member'
holds 'zk1 zk2 zk4' '1 2 4' 'a b'

# The lost members have a write that the survivor lacks, and return after the recovery.
on zk1 'systemctl stop zk-agent'
on zk2 'zkctl --timeout 60 create /lost'
on 'zk2 zk4' 'systemctl stop zk-agent'
on zk1 'systemctl start zk-agent'
on zk1 '! zkctl cluster status > said 2>&1 && grep "1 of 3 members run, and 2 voters are needed$" said'
reinstall zk4
job 'Recover from a lost quorum'
on 'zk2 zk3' 'systemctl start zk-agent'
on zk1 'zkctl create /c'
holds 'zk1 zk4 zk5' '1 2 3' 'a b c'
job 'Recover from a lost quorum' 2
holds "$three zk4 zk5" '1 2 3 4 5' 'a b c'

on 'zk4 zk5' 'systemctl stop zk-agent'
job 'Start over'
holds "$three" '1 2 3' ''

on zk1 "ssh-keygen -q -N '' -f ~/.ssh/id_ed25519 && ssh-keyscan zk2 zk3 zk4 > ~/.ssh/known_hosts"
on 'zk2 zk3 zk4' "mkdir -p ~/.ssh && echo '$(try zk1 'cat ~/.ssh/id_ed25519.pub')' > ~/.ssh/authorized_keys"
job TLS
job 'New certificates'
own=$(try zk1 'sed -n s/^ssl.keyStore.location=//p /etc/zk-agent/zoo.cfg')
on zk1 "cp $own /etc/zk-agent/closed.pem && chmod 600 /etc/zk-agent/closed.pem"
on zk1 "sed 's|$own|/etc/zk-agent/closed.pem|' /etc/zk-agent/zoo.cfg > /etc/zk-agent/closed.cfg"
on zk1 'zkctl tls check /etc/zk-agent/closed.cfg 2>&1 | grep "may not read it: chgrp zk-agent"'
on zk1 'runuser -u zk-agent -- zk-agent check-config /etc/zk-agent/closed.cfg 2>&1 | grep "chgrp zk-agent"'
on zk1 'rm /etc/zk-agent/closed.*'
on "$three" 'echo a > alice.pw && echo b > bob.pw && echo c > admin.pw'
job Users
job ACLs
job 'The administrator'
on zk1 '! zkctl --auth digest:bob:b get /private'
job 'Require a login'
on zk1 '! zkctl ls /'
job 'Close the plain port'
prints zk1 'ss -Hltn sport = 2181' ''
on zk1 'zkctl health 2>&1 | grep "serves only TLS"'
prints zk1 'zkctl -s zk3:2281 --ca zk-tls/ca.pem --cert zk-tls/client.pem --user alice --password-file alice.pw get /private' secret

# The package's own check before a restart needs neither a login nor the plain port.
job 'Restart and upgrade'
on zk1 'apt install --reinstall ./*.deb && test ! -e /run/zk-agent-restart-required'

job 'Close the plain port' 2
job 'When something fails'
job 'Finding causes'
hold_lock zk1
job 'Free a lock'
# A context of several servers names no socket.
on zk1 'zkctl context set all --servers zk2:2281,zk1:2281 --ca zk-tls/ca.pem --cert zk-tls/client.pem'
hold_lock zk1
on zk1 "zkctl --context all sessions --end $holder"
on zk1 'zkctl --context all top hosts 2>&1 | grep -e "give --admin /run/zk-agent/admin.sock"'

reinstall zk4
job 'Add a member with TLS and users'
on zk4 'zkctl cluster status'
prints zk4 'zkctl members | grep -c participant' 4
for host in $three zk4; do prints "$host" "grep -c '^server[.]' /etc/zk-agent/zoo.cfg" 4; done

diff <(ls "$work/blocks") <(ls "$work/run") || fail "the pages have blocks that were not run"
say "all jobs are done after $SECONDS s"
