//! The facts that `zkctl ensemble status` collects from the members' files and client ports.
//!
//! Goal: a protection that is not in effect is reported, and the printed remedy restores it.
//! Method: real servers on [`SshHosts`]. The drill in `tests/hosts/diagnosis` covers the outages.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;

use super::ssh_hosts::{SshHosts, has};

#[test]
#[ignore = "slow"]
fn a_protection_that_is_not_in_effect_is_a_warning() {
    let hosts = SshHosts::secured(2);
    hosts.ok("zkctl ensemble add-app billing && zkctl ensemble revoke billing");
    hosts.job(0, "restart --unset ssl.crlFile --unset ssl.quorum.crlFile --yes");
    let status = hosts.job(0, "status");
    has(&status, "warning: the ACL of / lets every client");
    has(&status, "warning: 127.0.0.1 and 127.0.0.2 still admit revoked certificates of billing");

    hosts.ok("zkctl acl set / world:anyone:r");
    hosts.job(0, "revoke billing");
    hosts.job(0, "rotate-ca start");
    // The members' trust stores show the rotation to an administrator with another directory.
    hosts.ok("mkdir copy && cp zk-tls/admin.pem copy");
    let status = hosts.job(0, "status --cert copy/admin.pem");
    has(&status, "warning: a rotation of the CA is unfinished");
    assert!(!status.contains("ACL") && !status.contains("revoked"), "{status}");
}

#[test]
fn only_a_stopped_member_is_told_to_start() {
    let hosts = SshHosts::unsecured(2);
    hosts.ok("./ssh @2 'systemctl stop zk-agent'");
    let status = hosts.job(10, "status");
    has(&status, "problem: 127.0.0.2 is stopped; run systemctl start zk-agent there");
    assert_eq!(status.matches("systemctl start zk-agent ").count(), 1, "{status}");

    hosts.ok("echo syncLimit=5s >> @2/etc/zoo.cfg");
    has(&hosts.job(10, "status"), "syncLimit=5s: not a whole number");
}

#[test]
fn a_member_is_enabled_when_it_is_brought_up_and_reported_if_it_is_not() {
    let hosts = SshHosts::unsecured(3);
    hosts.ok("touch @3/disabled");
    let warning =
        "warning: 127.0.0.3 is running, but would not start at boot; run systemctl enable";
    has(&hosts.job(0, "status"), warning);
    hosts.ok("./ssh @3 'zkctl cluster replace --conf etc/zoo.cfg'");
    assert!(!hosts.job(0, "status").contains("at boot"));

    hosts.ok("touch @1/disabled @2/disabled && zkctl create /kept");
    hosts.ok("./ssh @1 'zk-agent backup --config etc/zoo.cfg --to backups'");
    hosts.job(0, "restore @1:$TOP/@1/backups --yes");
    hosts.on_all("test ! -e disabled");
}

/// Method: simulate ZooKeeper's process with a directory, and a rollback with modification times.
#[test]
fn a_host_of_zookeeper_is_never_told_to_start_zk_agent() {
    let hosts = SshHosts::unsecured(3);
    let problem_of_third = || {
        let status = hosts.job(10, "status");
        for advice in ["start zk-agent ", "add-member", "reinstall", "overwritten"] {
            assert!(!status.contains(advice), "{status}");
        }
        status
    };
    hosts.ok("./ssh @3 'systemctl stop zk-agent'");
    hosts.ok("mkdir -p @3/zookeeper/conf @3/zookeeper/version-2 @3/proc/7/ns");
    hosts.ok("sed 's|3/data$|3/zookeeper|' @3/etc/zoo.cfg > @3/zookeeper/conf/zoo.cfg");

    hosts.ok("echo $TOP/@3/zookeeper/conf/zoo.cfg > @3/etc/zoo.cfg.migrated-from");
    hosts.ok("touch -d '1 hour ago' @3/zookeeper/version-2/snapshot.0");
    has(&hosts.job(10, "status"), "127.0.0.3 is stopped; run systemctl start zk-agent there");
    hosts.ok("touch @3/zookeeper/version-2/snapshot.1");
    has(&problem_of_third(), "127.0.0.3 has been rolled back to ZooKeeper, which is stopped");
    has(&hosts.job(10, "add-member @3"), "has been rolled back to ZooKeeper");
    has(&problem_of_third(), "on its outdated files; run zkctl migrate guard there");

    hosts.ok("touch @3/etc/zoo.cfg.migrated-from @3/etc/zoo.cfg.migrated-unit && mkdir @3/data/zk-agent/moving");
    let guarded = problem_of_third();
    assert!(guarded.contains("rolled back") && !guarded.contains("migrate guard"), "{guarded}");
    hosts.ok("mkdir @3/zookeeper/version-2/log.7FFFFFFFFFFFFFFF");
    has(&problem_of_third(), "in the middle of a switch");

    hosts.ok("rm @3/etc/zoo.cfg.migrated-from && sed -i /^server/d @3/etc/zoo.cfg");
    has(&problem_of_third(), "127.0.0.3 has not been migrated from ZooKeeper, which is stopped");

    let main_class = "org.apache.zookeeper.server.quorum.QuorumPeerMain";
    hosts.ok(&format!("printf 'java\\0{main_class}\\0zoo.cfg\\0' > @3/proc/7/cmdline"));
    hosts.ok("ln -s \"$(readlink /proc/self/ns/net)\" @3/proc/7/ns/net");
    has(&problem_of_third(), "127.0.0.3 runs ZooKeeper");
    for job in ["add-member @3", "create @3 @2 --name new --ssh ./ssh"] {
        has(&hosts.job(10, job), "127.0.0.3 runs ZooKeeper; to switch it");
    }
}

#[test]
#[ignore = "slow"]
fn what_applications_suffer_is_a_warning_whose_details_are_private() {
    let hosts = SshHosts::unsecured(3);
    hosts.job(0, "restart --set enforceQuota=true --yes");
    hosts.ok("zkctl create /orders && zkctl create /vault && zkctl acl set /vault ip:127.9.9.9:r");
    hosts.ok("zkctl quota set /orders --hard-count 1");
    // Neither a rolling restart, nor ordinary results, nor a stray connection is reported.
    hosts.ok("for n in 1 2 3 4 5 6; do ! zkctl get /absent && ! zkctl create /orders; done");
    let mut stray = TcpStream::connect(("127.0.0.1", hosts.port())).unwrap();
    stray.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();
    let _ = stray.read(&mut [0]);
    let status = hosts.job(0, "status");
    assert!(!status.contains(" s ago"), "{status}");

    hosts.ok("! zkctl -s @1:$PORT create /orders/first");
    hosts.ok("for n in 1 2 3 4 5; do ! zkctl -s @2:$PORT get /vault; done");
    fs::write(hosts.path("calls"), "").unwrap();
    let status = hosts.job(0, "status");
    assert_eq!(hosts.read("calls").lines().count(), 2 * 3);
    has(&status, "writes were refused by a hard quota (once, ");
    has(&status, "s ago at /orders/first from 127.0.0.1); see the limits with zkctl quota list");
    has(&status, "warning: 127.0.0.2: requests have failed with NoAuth");
    has(&status, "s ago at /vault from 127.0.0.1); compare");

    let public = hosts.ok("zkctl health --all");
    has(&public, "a hard quota");
    assert!(!public.contains("/orders") && !public.contains("/vault"), "{public}");
    hosts.on_all("zkctl health && zkctl safe-to-stop");
}

#[test]
fn without_ssh_the_client_ports_are_asked() {
    let hosts = SshHosts::unsecured(3);
    let status = hosts.job(0, "status --ssh false");
    has(&status, "warning: only the client ports were asked");
    assert_eq!(status.matches("follower").count(), 2, "{status}");

    hosts.ok("./ssh @3 'systemctl stop zk-agent'");
    hosts.ok("./ssh @1 'zkctl --timeout 60 wait --synced'");
    has(&hosts.job(10, "status --ssh false"), "problem: server 3 (127.0.0.3) refuses connections");
}

#[test]
fn a_standalone_server_is_diagnosed() {
    let hosts = SshHosts::stopped(1);
    hosts.ok("sed -i /^server/d @1/etc/zoo.cfg");
    hosts.start("");
    has(&hosts.job(0, "status"), "standalone");
    has(&hosts.job(0, "status --ssh false"), "standalone");

    hosts.ok("./ssh @1 'systemctl stop zk-agent' && echo tickTime=2s >> @1/etc/zoo.cfg");
    has(&hosts.job(10, "status"), "problem: 127.0.0.1 cannot start");
}
