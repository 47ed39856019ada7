//! The facts that `zkctl ensemble status` collects from the members' files and client ports.
//!
//! Goal: a protection that is not in effect is reported, and the printed remedy restores it.
//! Method: real servers on [`SshHosts`]. The drill in `tests/hosts/diagnosis` covers the outages.

use super::ssh_hosts::{SshHosts, has};

#[test]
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
