//! The jobs of `zkctl ensemble`, except for `create` and `add-member`, which need whole hosts.
//!
//! Goal: a job that reports success has worked, and a job that has failed can be repeated.
//! Method: real servers on [`SshHosts`], with a failure injected at the job's SSH calls.

use super::ssh_hosts::SshHosts;

#[track_caller]
fn has(output: &str, text: &str) {
    assert!(output.contains(text), "{text:?} is not in: {output}");
}

#[test]
fn restart_changes_every_member() {
    let hosts = SshHosts::secured(3);
    let setting = |round| format!("maxClientCnxns={}", 100 + round);
    hosts.search_failures(
        1,
        |round| format!("restart --set {}", setting(round)),
        |round| {
            hosts.on_all("zkctl cluster status && test ! -e etc/zoo.cfg.before-restart");
            hosts.on_all(&format!("grep -x {} etc/zoo.cfg", setting(round)));
            hosts.on_all("test pid -nt etc/zoo.cfg");
        },
    );
}

#[test]
fn restart_reverts_a_setting_that_locks_the_administrator_out() {
    let hosts = SshHosts::secured(3);
    let output = hosts.job(10, "restart --set X509AuthenticationProvider.superUser=CN=nobody");
    has(&output, "running with its previous configuration");
    hosts.on_all("! grep nobody etc/zoo.cfg && zkctl cluster status");
}

#[test]
fn a_dry_run_shows_the_warnings_that_a_change_would_cause() {
    let hosts = SshHosts::unsecured(3);
    let output = hosts.job(0, "restart -n --set requireClientAuthScheme=sasl --unset snapCount");
    has(&output, "127.0.0.1, 127.0.0.2, 127.0.0.3: requireClientAuthScheme: has no effect");
    has(&output, "snapCount: no member has this setting");
    assert_eq!(output.matches("warning").count(), 2, "{output}");
    hosts.on_all("! grep requireClientAuthScheme etc/zoo.cfg");
}

#[test]
fn users_are_added_and_removed_everywhere() {
    let hosts = SshHosts::secured(3);
    hosts.ok("echo 'a $secret' > user.pw");
    let add = |round| format!("add-user user{round} --password-file user.pw");
    let logins = |round| {
        hosts.each(|n| hosts.admits(n, &format!("--user user{round} --password-file user.pw")))
    };
    hosts.search_failures(1, add, |round| assert_eq!(logins(round), [true; 3]));
    hosts.search_failures(
        1,
        |round| {
            hosts.job(0, &add(round));
            format!("remove-user user{round}")
        },
        |round| assert_eq!(logins(round), [false; 3]),
    );
}

#[test]
fn certificates_are_issued_renewed_and_revoked_everywhere() {
    let hosts = SshHosts::secured(3);
    let admissions =
        |round| hosts.each(|n| hosts.admits(n, &format!("--cert zk-tls/app{round}.pem")));
    let add = |round| format!("add-app app{round}");
    hosts.search_failures(1, add, |round| assert_eq!(admissions(round), [true; 3]));
    hosts.search_failures(
        1,
        |_| {
            hosts.ok("cp zk-tls/@3.pem previous.pem");
            "renew".to_owned()
        },
        |_| {
            hosts.ok("! cmp previous.pem zk-tls/@3.pem");
            hosts.each(|n| hosts.ok(&format!("cmp zk-tls/@{n}.pem @{n}/etc/@{n}.pem")));
        },
    );
    hosts.search_failures(
        1,
        |round| {
            hosts.job(0, &add(round));
            format!("revoke app{round}")
        },
        |round| assert_eq!(admissions(round), [false; 3]),
    );
}

#[test]
fn both_phases_of_a_ca_rotation_can_be_repeated() {
    let hosts = SshHosts::secured(3);
    let admissions = |file: &str| hosts.each(|n| hosts.admits(n, &format!("--cert {file}")));
    hosts.search_failures(
        1,
        |_| "rotate-ca start".to_owned(),
        |_| {
            assert_eq!(admissions("zk-tls/admin.pem"), [true; 3]);
            assert_eq!(admissions("zk-tls/next/admin.pem"), [true; 3]);
            hosts.job(0, "rotate-ca finish --yes");
        },
    );
    hosts.search_failures(
        1,
        |_| {
            hosts.ok("cp zk-tls/admin.pem previous.pem");
            hosts.job(0, "rotate-ca start");
            "rotate-ca finish --yes".to_owned()
        },
        |_| {
            assert_eq!(admissions("zk-tls/admin.pem"), [true; 3]);
            assert_eq!(admissions("previous.pem"), [false; 3]);
        },
    );
}

#[test]
fn the_context_supplies_the_options_that_the_command_line_omits() {
    let hosts = SshHosts::secured(3);
    hosts.ok("mkdir elsewhere && cd elsewhere && zkctl ensemble renew -- admin");
    has(&hosts.job(1, "renew --dir elsewhere"), "elsewhere/ca.pem");
    has(&hosts.job(1, "renew --ssh 'echo closed; false'"), "closed");
    hosts.add_program("bin/sudo", "#!/bin/sh\ntouch \"$TOP/used-sudo\"; shift; exec \"$@\"\n");
    hosts.ok("zkctl context set test --sudo && zkctl ensemble renew -n && test -e used-sudo");
}

#[test]
fn without_a_leader_each_host_is_asked_for_the_membership_once() {
    let hosts = SshHosts::secured(3);
    hosts.power_off(2);
    hosts.power_off(3);
    hosts.ok("while ./ssh @1 'zkctl members' | grep -e leader -e follower; do :; done; : > calls");
    hosts.job(1, "restart");
    let calls = hosts.read("calls");
    assert_eq!(calls.lines().filter(|call| call.contains("members")).count(), 3, "{calls}");
}
