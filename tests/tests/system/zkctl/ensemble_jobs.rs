//! The jobs of `zkctl ensemble` that change settings, users, certificates and the membership.
//! `create` and `add-member` need whole hosts, and are tested in `tests/hosts`.
//!
//! Goal: a job that reports success has worked, and a job that has failed can be repeated.
//! Method: real servers on [`SshHosts`], with a failure injected at the job's SSH calls.

use std::process::Child;

use zk_tests::ports::free_ports;
use zk_tests::wait;

use super::ssh_hosts::{SshHosts, has};

#[test]
fn restart_changes_every_member() {
    let hosts = SshHosts::secured(3);
    let setting = |round| format!("maxClientCnxns={}", 100 + round);
    hosts.search_failures(
        45,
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
    assert!(!output.contains("systemctl reload"), "{output}");
    has(&hosts.job(0, "restart -n --set maxClientCnxns=200"), "systemctl reload zk-agent");
}

#[test]
fn users_are_added_and_removed_everywhere() {
    let hosts = SshHosts::secured(2);
    hosts.ok("echo 'a $secret' > user.pw");
    let add = |round| format!("add-user user{round} --password-file user.pw");
    let logins = |round| {
        hosts.each(|n| hosts.admits(n, &format!("--user user{round} --password-file user.pw")))
    };
    hosts.search_failures(16, add, |round| assert_eq!(logins(round), [true; 2]));
    hosts.search_failures(
        18,
        |round| {
            hosts.job(0, &add(round));
            format!("remove-user user{round}")
        },
        |round| assert_eq!(logins(round), [false; 2]),
    );
}

#[test]
fn certificates_are_issued_renewed_and_revoked_everywhere() {
    let hosts = SshHosts::secured(2);
    let admissions =
        |round| hosts.each(|n| hosts.admits(n, &format!("--cert zk-tls/app{round}.pem")));
    let add = |round| format!("add-app app{round}");
    hosts.search_failures(22, add, |round| assert_eq!(admissions(round), [true; 2]));
    hosts.search_failures(
        28,
        |_| {
            hosts.ok("cp zk-tls/@2.pem previous.pem");
            "renew".to_owned()
        },
        |_| {
            hosts.ok("! cmp previous.pem zk-tls/@2.pem");
            hosts.each(|n| hosts.ok(&format!("cmp zk-tls/@{n}.pem @{n}/etc/@{n}.pem")));
        },
    );
    hosts.search_failures(
        28,
        |round| {
            hosts.job(0, &add(round));
            format!("revoke app{round}")
        },
        |round| assert_eq!(admissions(round), [false; 2]),
    );
}

#[test]
fn an_unrelated_ca_and_an_unwritable_password_file_cause_only_warnings() {
    let hosts = SshHosts::secured(2);
    hosts.ok("zkctl tls init --dir other localhost && zkctl tls client spare");
    hosts.ok("cat other/ca.pem >> @1/etc/ca.pem");
    has(&hosts.job(9, "revoke spare --cert zk-tls/spare.pem"), "your own commands use");
    has(&hosts.job(0, "revoke spare --yes"), "trusts a newer CA");

    hosts.ok("mv zk-tls/admin.pw new.pw && mkdir zk-tls/admin.pw");
    has(&hosts.job(0, "add-user admin --super --password-file new.pw"), "save the new password");
}

#[test]
#[ignore = "slow"]
fn both_phases_of_a_ca_rotation_can_be_repeated() {
    let hosts = SshHosts::secured(2);
    let admissions = |file: &str| hosts.each(|n| hosts.admits(n, &format!("--cert {file}")));
    hosts.search_failures(
        20,
        |_| "rotate-ca start".to_owned(),
        |_| {
            assert_eq!(admissions("zk-tls/admin.pem"), [true; 2]);
            assert_eq!(admissions("zk-tls/next/admin.pem"), [true; 2]);
            hosts.ok("rm -rf second && cp -r zk-tls second && rm -r second/next");
            hosts.ok("zkctl tls client spare --dir second");
            has(&hosts.job(1, "revoke spare --dir second --yes"), "trusts a newer CA");
            assert_eq!(admissions("second/spare.pem"), [false; 2]);
            hosts.job(0, "rotate-ca finish --yes");
        },
    );
    hosts.search_failures(
        36,
        |_| {
            hosts.ok("cp zk-tls/admin.pem previous.pem");
            hosts.job(0, "rotate-ca start");
            "rotate-ca finish --yes".to_owned()
        },
        |_| {
            assert_eq!(admissions("zk-tls/admin.pem"), [true; 2]);
            assert_eq!(admissions("previous.pem"), [false; 2]);
        },
    );
}

#[test]
fn the_context_supplies_the_options_that_the_command_line_omits() {
    let hosts = SshHosts::secured(2);
    hosts.ok("mkdir elsewhere && cd elsewhere && zkctl ensemble renew -- admin");
    has(&hosts.job(1, "renew --dir elsewhere"), "elsewhere/ca.pem");
    has(&hosts.job(1, "renew --ssh 'echo closed; false'"), "closed");

    // A pipeline gives each run its own copy of the directory.
    hosts.ok("mkdir run && cp -r zk-tls run");
    has(&hosts.ok("cd run && zkctl ensemble renew -n"), "zk-tls, not ./zk-tls");
    hosts.ok("cd run && zkctl context set test --ca zk-tls/ca.pem && zkctl ensemble renew admin");
    hosts.ok("! cmp zk-tls/admin.pem run/zk-tls/admin.pem");
    hosts.ok("zkctl context set test --ca zk-tls/ca.pem --dir run/zk-tls");
    has(&hosts.job(0, "renew -n"), "run/zk-tls: renew");
    has(&hosts.ok("rm -r run && ! zkctl ensemble renew -n"), "not ./zk-tls; to choose, add --dir");
    hosts.ok("zkctl context set test --dir zk-tls");
    has(&hosts.ok("zkctl context set test --ssh ./ssh"), "the relative path ./ssh");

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

#[test]
#[ignore = "slow"]
fn an_outdated_copy_of_the_ca_revokes_what_another_copy_has_issued() {
    let hosts = SshHosts::secured(2);
    has(&hosts.job(0, "add-app billing --days 800"), "with: zkctl ensemble renew billing");
    hosts.ok("cp -r zk-tls second");
    hosts.job(0, "renew billing admin");
    hosts.job(0, "add-app orders");
    let lifetimes =
        hosts.ok("awk '$2 == \"billing\" { print ($5 - $4) / 86400 }' @1/etc/issued-certificates");
    assert_eq!(lifetimes, "801\n801\n", "a certificate is backdated by a day");
    has(&hosts.job(0, "renew --dir second --dry-run"), "orders");

    for arguments in ["billing --superseded", "admin --superseded", "second/admin.pem"] {
        let output = hosts.job(10, &format!("revoke {arguments} --dir second"));
        has(&output, "second lacks the newest certificate");
    }
    has(&hosts.job(10, "revoke admin"), "the administrator uses a certificate");
    hosts.ok("mv zk-tls/admin.pem kept.pem");
    hosts.job(0, "revoke second/admin.pem --dry-run --cert kept.pem");
    has(&hosts.job(10, "revoke kept.pem --cert kept.pem"), "the administrator uses a certificate");
    hosts.ok("mv kept.pem zk-tls/admin.pem");
    hosts.job(0, "revoke admin --superseded");
    assert!(
        !hosts.admits(1, "--cert second/admin.pem") && hosts.admits(1, "--cert zk-tls/admin.pem")
    );
    let status = hosts.job(10, "status --cert second/admin.pem");
    has(&status, "second/admin.pem is revoked; run zkctl ensemble renew admin");

    assert!(!hosts.job(0, "revoke billing orders --dir second").contains("restart"));
    hosts.ok("zkctl ensemble renew @2 && zkctl ensemble revoke @2 --superseded");
    hosts.ok("grep 'peers: refused.*was revoked' @1/log");
    for file in ["zk-tls/billing.pem", "second/billing.pem", "zk-tls/orders.pem"] {
        assert!(!hosts.admits(2, &format!("--cert {file}")), "{file}");
    }
    has(&hosts.job(9, "add-app orders --dir second"), "is revoked");
}

#[test]
fn a_revocation_succeeds_only_once_the_certificate_is_disconnected() {
    let hosts = SshHosts::secured(2);
    hosts.ok("zkctl ensemble add-app billing && mkdir @2/bin");
    let mut client =
        hosts.spawn("exec zkctl --cert zk-tls/billing.pem --timeout 600 wait /billing/never");
    let sessions =
        || hosts.ok("./ssh @1 'zkctl sessions -o json'; ./ssh @2 'zkctl sessions -o json'");
    wait::until("billing has connected", || sessions().contains(r#""subject":"CN=billing""#));
    has(
        &hosts.job(0, "revoke billing"),
        "disconnect CN=billing at 127.0.0.1, and end its 1 session",
    );
    assert!(!sessions().contains("CN=billing"));
    client.kill().unwrap();
    client.wait().unwrap();

    let serial = hosts.ok("sed -n 's/^0*\\(.*\\) billing$/\\1/p' zk-tls/issued.txt");
    let report = |session: &str| {
        let zkctl = format!(
            "#!/bin/sh\ncase $* in *sessions) echo '[{session}]' ;; *--end*) ;; *) exec $TOP/bin/zkctl \"$@\" ;; esac\n"
        );
        hosts.add_program("@2/bin/zkctl", &zkctl);
    };
    let with_serial = |serial: &str| {
        format!(r#"{{"certificate":{{"subject":"CN=billing","serial":"{serial}"}}}}"#)
    };
    report(&with_serial(serial.trim()));
    has(&hosts.job(1, "revoke billing --wait 1"), "CN=billing is still connected to 127.0.0.2");
    report(&with_serial("abc123"));
    has(&hosts.job(1, "revoke billing"), "the unrecorded serial number abc123");
    hosts.ok("zkctl tls init --dir other localhost && cat other/ca.pem >> @2/etc/ca.pem");
    has(&hosts.job(0, "revoke billing"), "presumably from another trusted CA");
}

/// A client that holds the lock `/NAME`, and is killed when it is dropped.
struct LockHolder(Child);

impl LockHolder {
    fn start(hosts: &SshHosts, name: &str, credentials: &str) -> LockHolder {
        let options = format!("-s @1:$PORT --ca zk-tls/ca.pem {credentials}");
        let holder =
            LockHolder(hosts.spawn(&format!("exec zkctl {options} lock /{name} -- sleep 120")));
        hosts.ok(&format!("zkctl --timeout 60 wait /{name} --children 1"));
        holder
    }
}

impl Drop for LockHolder {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// Returns the session and the address of the clients of host 1 whose row contains `text`.
fn connections(hosts: &SshHosts, text: &str) -> Vec<(String, String)> {
    let listed = hosts.sh("./ssh @1 'zkctl sessions -o json' | grep '^\\['").out;
    let rows: Vec<serde_json::Value> = serde_json::from_str(&listed).unwrap();
    let rows = rows.iter().filter(|row| row.to_string().contains(text));
    rows.map(|row| (row["session"].to_string(), row["client"].to_string())).collect()
}

#[test]
fn a_user_job_cuts_off_and_names_only_that_users_clients() {
    let hosts = SshHosts::secured(2);
    hosts.ok("echo old > old.pw && echo new > new.pw");
    let _holders = ["ann", "bob", "eve"].map(|user| {
        hosts.job(0, &format!("add-user {user} --password-file old.pw"));
        LockHolder::start(&hosts, user, &format!("--user {user} --password-file old.pw"))
    });
    let ann = connections(&hosts, "sasl:ann");
    assert_eq!(ann.len(), 1);
    assert!(!hosts.job(0, "add-user ann --password-file old.pw").contains("disconnect"));

    let named = "127.0.0.1: disconnect eve at 127.0.0.1, and end its 1 session";
    has(&hosts.job(0, "remove-user eve --dry-run"), named);
    assert_eq!(connections(&hosts, "sasl:eve").len(), 1);
    let output = hosts.job(0, "remove-user eve");
    has(&output, named);
    assert_eq!(output.matches("disconnect").count(), 1, "{output}");
    hosts.ok("zkctl sync / && ! zkctl ls /eve | grep .");

    let output = hosts.job(0, "add-user bob --password-file new.pw");
    has(&output, "127.0.0.1: disconnect bob at 127.0.0.1 (1 session)");
    assert_eq!(connections(&hosts, "sasl:"), ann);
}

#[test]
fn a_ca_rotation_cuts_off_and_names_only_the_clients_of_the_old_ca() {
    let hosts = SshHosts::secured(3);
    // No job has recorded these certificates before the rotation.
    hosts.ok("zkctl tls client billing && zkctl tls client orders && cp -r zk-tls before");
    hosts.ok("zkctl ensemble rotate-ca start && chmod 400 zk-tls/billing.pem");
    hosts.ok("cp zk-tls/next/orders.pem orders.pem");
    let _old = LockHolder::start(&hosts, "billing", "--cert before/billing.pem");
    let _new = LockHolder::start(&hosts, "orders", "--cert orders.pem");
    let lock = hosts.ok("zkctl ls /orders");

    let output = hosts.job(0, "rotate-ca finish --yes");
    has(&output, "127.0.0.1: disconnect CN=billing at 127.0.0.1 (1 session)");
    assert!(!output.contains("CN=orders"), "{output}");
    assert_eq!(connections(&hosts, "CN=billing"), []);
    assert_eq!(hosts.ok("zkctl ls /orders"), lock);
    assert_eq!(hosts.ok("stat -c %a zk-tls/billing.pem"), "400\n");
}

#[test]
#[ignore = "slow"]
fn jobs_do_what_they_can_while_a_host_is_down() {
    let hosts = SshHosts::secured(3);
    let as_bob = "--user bob --password-file bob.pw";
    hosts.ok("echo b > bob.pw && zkctl ensemble add-user bob --super --password-file bob.pw");
    hosts.job(0, "add-app billing");
    hosts.power_off(3);
    hosts.ok("./ssh @1 'zkctl --timeout 60 wait --synced' && ./ssh @2 'zkctl --timeout 60 wait --synced'");

    has(&hosts.job(0, "add-app orders"), "127.0.0.3:");
    hosts.job(0, "renew orders @1");
    has(&hosts.job(1, "renew"), "127.0.0.3 keeps its old certificate");
    hosts.ok("cmp zk-tls/@2.pem @2/etc/@2.pem && cmp zk-tls/@3.pem @3/etc/@3.pem");
    has(&hosts.job(1, "revoke billing"), "127.0.0.3 admits the revoked certificates until");
    has(&hosts.job(1, "remove-user bob"), "127.0.0.3 admits bob until");
    has(&hosts.job(10, "status"), "run zkctl ensemble remove-member 127.0.0.3");
    has(&hosts.job(9, "revoke @3"), "may be unable to rejoin");
    for n in [1, 2] {
        assert!(!hosts.admits(n, "--cert zk-tls/billing.pem") && !hosts.admits(n, as_bob));
        assert!(hosts.admits(n, "--cert zk-tls/orders.pem"));
    }

    hosts.power_on(3);
    assert!(hosts.admits(3, "--cert zk-tls/billing.pem") && hosts.admits(3, as_bob));
    let status = hosts.job(10, "status");
    has(&status, "problem: 127.0.0.3 still admits revoked certificates of billing");
    has(&status, "problem: the user bob exists only on 127.0.0.3");
    hosts.job(0, "revoke billing");
    has(&hosts.job(0, "remove-user bob"), "127.0.0.1: restart");
    has(&hosts.job(0, "status"), "The next certificate to expire");
    assert!(!hosts.admits(3, "--cert zk-tls/billing.pem") && !hosts.admits(3, as_bob));
}

#[test]
#[ignore = "slow"]
fn a_lost_ca_directory_is_replaced() {
    let hosts = SshHosts::secured(2);
    hosts.ok("zkctl ensemble add-app billing && zkctl ensemble add-app former");
    has(&hosts.job(10, "rotate-ca start --dir elsewhere --yes"), "select it with --dir");
    hosts.ok("zkctl ensemble revoke former && mv zk-tls lost");
    has(&hosts.job(9, "rotate-ca start"), "counts as lost");
    hosts.job(0, "rotate-ca start --yes");
    hosts.job(0, "rotate-ca finish --yes");
    hosts.ok("zkctl ls /billing && test ! -e zk-tls/former.pem");
    assert!(
        hosts.admits(2, "--cert zk-tls/billing.pem") && !hosts.admits(2, "--cert lost/admin.pem")
    );
    has(&hosts.job(10, "status --cert lost/admin.pem"), "lost/admin.pem is from a CA that");
    hosts.ok("echo new | zkctl ensemble add-user admin");
    assert!(hosts.admits(2, "--user admin --password-file zk-tls/admin.pw"));
    assert!(!hosts.admits(2, "--user admin --password-file lost/admin.pw"));
}

#[test]
fn every_job_warns_about_a_certificate_that_is_due_for_renewal() {
    let hosts = SshHosts::secured(2);
    assert!(!hosts.job(0, "add-app billing").contains("warning"));
    // Of a lifetime of 70 days, 10 are left.
    hosts.ok("now=$(date +%s); sed -i \"s/billing client [0-9]* [0-9]*/billing client \
              $((now - 5184000)) $((now + 864000))/\" ./*/etc/issued-certificates");
    let output = hosts.job(0, "restart --dry-run");
    has(&output, "warning: billing: its certificate expires on");
    has(&output, "run zkctl ensemble renew billing");
    assert!(!hosts.job(0, "renew billing").contains("warning"));
}

#[test]
#[ignore = "slow"]
fn a_member_is_removed_from_every_file_and_loses_its_access() {
    let hosts = SshHosts::secured(3);
    hosts.ok(
        "for n in 1 2 3; do cp -p @$n/etc/zoo.cfg @$n/three.cfg; done; cp zkctl/contexts three",
    );
    has(&hosts.job(9, "remove-member @3"), "fewer than three voters");
    hosts.ok("ln -s @3 alias");
    has(&hosts.job(10, "remove-member alias --yes"), "the membership calls 127.0.0.3");
    hosts.ok("! grep disable @3/systemctl-calls");
    hosts.ok(
        "zkctl ensemble add-app orders && cd zk-tls && echo edited >> apps/orders/kazoo_client.py",
    );
    has(&hosts.job(0, "add-app orders"), "kazoo_client.py keeps its settings");
    hosts
        .ok("cd zk-tls/apps && cp -r orders edited && sed -i s/@1:/balancer:/ edited/java.options");
    hosts.ok("printf '\\377\\376' > zk-tls/apps/edited/libzkclient.cpp");
    let output = hosts.job(0, "remove-member @3 --dry-run");
    has(&output, "edited/java.options: its list of servers has been edited");
    has(&output, "edited/libzkclient.cpp: cannot be read");
    hosts.ok("grep -F @3 zk-tls/apps/orders/java.options && cp -r zk-tls/apps three-apps");
    hosts.search_failures(
        32,
        |round| {
            if round > 0 {
                hosts.ok("cp three-apps/orders/* zk-tls/apps/orders");
                // The host joins again, with a new certificate.
                hosts
                    .ok("zkctl tls renew @3 && cp zk-tls/@3.pem @3/etc && cp three zkctl/contexts");
                hosts.on_all("systemctl stop zk-agent && cp three.cfg etc/zoo.cfg");
                hosts.on_all("zk-agent set-aside --config etc/zoo.cfg && systemctl start zk-agent");
                hosts.wait_until_synced();
            }
            hosts.ok("./ssh @1 'zkctl cluster move-leader 3'");
            "remove-member @3 --yes".to_owned()
        },
        |_| {
            hosts.ok(
                "! grep -F @3 @1/etc/zoo.cfg @2/etc/zoo.cfg zkctl/contexts && test ! -e @3/pid",
            );
            hosts.ok("grep 'disable --now.*zk-agent-backup.timer' @3/systemctl-calls");
            hosts.ok("grep -F @1:$PORT,@2:$PORT/orders zk-tls/apps/orders/java.options");
            hosts.ok("cd zk-tls/apps/orders && ! grep -F @3 * && grep -x edited kazoo_client.py");
            assert_eq!(hosts.ok("stat -c %a zk-tls/apps/orders/clickhouse.xml"), "600\n");
            assert_eq!(hosts.ok("zkctl members | cut -f 1"), "1\n2\n");
            assert!(
                !hosts.admits(1, "--cert zk-tls/@3.pem")
                    && !hosts.admits(2, "--cert zk-tls/@3.pem")
            );
        },
    );
}

#[test]
fn a_dead_member_is_removed_without_a_ca() {
    let hosts = SshHosts::unsecured(3);
    hosts.power_off(1);
    hosts.ok("./ssh @2 'zkctl --timeout 60 wait --synced' && ./ssh @3 'zkctl --timeout 60 wait --synced'");
    has(&hosts.job(10, "remove-member @2"), "no quorum");
    has(&hosts.job(0, "remove-member @1"), "if this host comes back");
    hosts.ok("! grep -F @1 @2/etc/zoo.cfg @3/etc/zoo.cfg zkctl/contexts");
    has(&hosts.job(0, "status"), "no member has a backup");

    // A host that has never been a member keeps running.
    hosts.ok("rm @1/down && sed -i /^server/d @1/etc/zoo.cfg");
    has(&hosts.job(10, "remove-member @1"), "is not a member");
    hosts.ok("! grep disable @1/systemctl-calls");
}

#[test]
fn a_renewal_recognizes_a_reinstalled_host() {
    let hosts = SshHosts::secured(2);
    hosts.ok("echo clientPort=2181 > @2/etc/zoo.cfg");
    has(&hosts.job(10, "renew"), "if it was reinstalled, run zkctl ensemble add-member 127.0.0.2");
}

#[test]
fn a_dead_member_is_not_revoked_under_another_of_its_names() {
    let hosts = SshHosts::secured(2);
    hosts.ok("touch @2/down && rm zk-tls/@2.pem && zkctl tls host @2 --also alias");
    has(&hosts.job(10, "remove-member alias --yes"), "run zkctl ensemble remove-member 127.0.0.2");
}

#[test]
fn tls_is_enabled_on_a_member_that_lists_itself_with_a_wildcard() {
    let hosts = SshHosts::unsecured(3);
    // A wildcard address needs ports that no other member uses.
    let ports = free_ports(2);
    let line = format!("server.1=127.0.0.1:{}:{}", ports.start, ports.start + 1);
    hosts.on_all(&format!("systemctl stop zk-agent && sed -i /^server.1/c{line} etc/zoo.cfg"));
    hosts.ok("sed -i s/^server.1=@1/server.1=0.0.0.0/ @1/etc/zoo.cfg && zkctl tls init @1 @2 @3");
    hosts.on_all("systemctl start zk-agent");
    hosts.wait_until_synced();
    has(&hosts.ok("zkctl -s @1:$PORT tls enable --ssh ./ssh --dry-run"), "127.0.0.1: accept TLS");
}

#[test]
fn history_is_read_on_a_member_that_is_in_sync() {
    let hosts = SshHosts::unsecured(3);
    // The hosts have no /etc/zk-agent, so only the choice of the host is checked.
    let chosen_host = || hosts.ok(": > calls; zkctl history /a --ssh ./ssh; tail -n 1 calls");
    hosts.ok("./ssh @1 'systemctl stop zk-agent' && ./ssh @2 'zkctl --timeout 60 wait --synced'");
    has(&chosen_host(), "127.0.0.2 sh");
    hosts.on_all("systemctl stop zk-agent");
    let output = chosen_host();
    has(&output, "127.0.0.1 sh");
    has(&output, "127.0.0.1 is not in sync");
}
