# shellcheck shell=bash
# The upgrade run of jobs.sh, which sources this file after recommended.sh.
#
# Goal: `zkctl ensemble upgrade` takes a secured ensemble from the previous release to this one, back, and forward again,
# without losing an acknowledged write, a session or a lock. The previous release's certificates can then be revoked.
# Method: the previous zkctl creates the ensemble and its applications. One application holds a lock and writes over TLS
# until it is revoked at the end.
: "${work:?}" "${three:?}" "${debs:?}"

# The version string includes the commit, so it distinguishes two builds that have the same version number.
runs_packages() { # runs_packages DIRECTORY: every member reports the version of the server in these packages
    local host version
    dpkg-deb --extract "$1"/zk-agent_*.deb "$work/extracted"
    version=$("$work/extracted/usr/bin/zk-agent" --version | grep -o '[^(]*, built on')
    [ "$version" != "${running_version:-}" ] || fail "both sets of packages contain the same build: $version"
    running_version=$version
    for host in $three; do
        on admin "zkctl -s $host:2281 --ca zk-tls/ca.pem --cert zk-tls/admin.pem srvr | grep -F '$version'"
    done
}

copy_packages() { # copy_packages DIRECTORY: replaces the package files on the administrator's host
    on admin 'rm ./*.deb'
    host_copy "$1"/zk-agent_*.deb "$1"/zkctl_*.deb admin:/srv
}

change_release() { # change_release DIRECTORY
    copy_packages "$1"
    job 'Rolling upgrade'
    runs_packages "$1"
    if [ "$1" = "$debs" ]; then
        wait_for try zk1 'zkctl cluster passwords | grep -w key' || fail 'the session passwords have no key'
    fi
    on admin 'zkctl ensemble status'
    check_writer
}

create_with_previous_release() {
    HOSTS_OPTIONS+=(--volume /mnt/data --tmpfs /mnt/log)
    debs=$PREVIOUS_DEBS install_hosts
    on admin 'zkctl ensemble create zk1 zk2 zk3 --data-dir /mnt/data --log-dir /mnt/log'
    on admin 'zkctl ensemble add-app orders'
    # The first copy of the CA's directory must learn of this certificate from the members.
    on admin 'cp -r zk-tls second-copy && zkctl ensemble add-app billing --dir second-copy'
    on admin 'mkdir previous && cp zk-tls/orders.pem second-copy/billing.pem previous'
    runs_packages "$PREVIOUS_DEBS"
}

check_previous_certificate() { # check_previous_certificate NAME CODE: the check of each member exits with CODE
    local host
    for host in $three; do
        prints admin "zkctl tls check $host:2281 --cert previous/$1.pem >&2; echo \$?" "$2"
    done
}

revoke_previous_certificates() {
    local name
    for name in billing orders; do
        check_previous_certificate "$name" 0
        steps 'Revoke a certificate' "s/billing/$name/"
        check_previous_certificate "$name" "$CHECK_FAILED"
    done
    wait_for try admin 'zkctl sessions --all -o json > listed && ! grep x509:CN=orders listed' || fail 'orders is still connected'
}

upgrade_procedures() {
    create_with_previous_release
    start_writer 0.05
    check_writer

    copy_packages "$debs"
    on admin 'dpkg --force-unsafe-io -i zkctl_*.deb'
    change_release "$debs"
    change_release "$PREVIOUS_DEBS"
    change_release "$debs"

    # Each copy of the CA's directory must still be able to renew.
    steps 'Renew certificates' 's/$/ --dir second-copy/'
    job 'Renew certificates'
    has_members "$three" '1 2 3'
    check_writer
    # If a write were lost, a later write could get its sequence number and hide the loss.
    prints admin 'sort acknowledged | uniq -d' ''
    revoke_previous_certificates
    check_acknowledged_writes
}
