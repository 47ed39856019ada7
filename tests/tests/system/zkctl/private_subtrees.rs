//! The jobs that make the applications' subtrees private, and that keep them so.
//!
//! Goal: no job opens a subtree without asking, or locks a client out without naming it.
//! Method: real servers on [`SshHosts`].

use super::ssh_hosts::{SshHosts, has};

const NO_AUTH: i32 = 6;

fn as_application(name: &str, command: &str) -> String {
    format!("zkctl --cert zk-tls/{name}.pem {command}")
}

/// Starts members with a login but no other protection, on which `secure finish` opens no port
/// outside the test.
fn hosts(count: u8) -> SshHosts {
    let hosts = SshHosts::secured(count);
    hosts.on_all("echo admin.enableServer=false >> etc/zoo.cfg");
    hosts
}

fn check_closed(hosts: &SshHosts, paths: &[&str]) {
    for path in ["", "/zookeeper", "/zookeeper/quota"].iter().chain(paths) {
        hosts.exits(NO_AUTH, &as_application("billing", &format!("create {path}/intruder")));
    }
}

#[test]
#[ignore = "slow"]
fn one_command_protects_an_ensemble_that_the_previous_release_secured() {
    let hosts = hosts(2);
    hosts.job(0, "restart --unset agent.privateSubtrees --yes");
    has(&hosts.job(0, "add-app shop"), "other applications can use the znodes that have the open");
    hosts.ok("zkctl ensemble add-app billing && zkctl acl set / world:anyone:r");
    hosts.on_all("rm etc/application-paths");
    hosts.ok(&as_application("shop", "create -p /shop/a/b"));
    hosts.ok(&as_application("shop", "create /shop/shared --acl x509:CN=billing:r"));
    hosts.ok("zkctl create /fixed --acl world:anyone:r && zkctl create /fixed/open");
    hosts.ok(&as_application("billing", "get /shop/a/b"));
    has(&hosts.job(0, "status"), "run without agent.privateSubtrees");

    let question = hosts.job(9, "secure finish");
    has(&question, "no longer open /shop/a, /shop/a/b to x509:CN=billing, any future login; ");
    has(&question, "the entries that name x509:CN=billing still apply");
    has(&question, "no longer open /fixed/open to x509:CN=billing, x509:CN=shop, ");
    has(&question, "Nothing was changed");
    hosts.job(0, "secure finish --yes");
    let denial = hosts.exits(NO_AUTH, &as_application("billing", "get /shop/a/b"));
    has(&denial, "not permitted by the ACL of /shop/a/b or of an ancestor");
    let denial = hosts.exits(NO_AUTH, &as_application("billing", "set /fixed/open new"));
    has(&denial, "not permitted by the ACL of an ancestor of /fixed/open");
    hosts.ok(&as_application("billing", "get /shop/shared"));
    hosts.ok(&as_application("shop", "set /shop/a/b new"));
    hosts.on_all("grep -x \"shop 1 /shop\" etc/application-paths");
    assert!(!hosts.job(0, "status").contains("privateSubtrees"));

    // A readable subtree may be shared on purpose.
    hosts.on_all("rm etc/application-paths");
    hosts.ok("zkctl acl set /shop x509:CN=shop:cdrwa,world:anyone:r");
    has(&hosts.job(0, "secure finish --yes"), "to close it, run zkctl ensemble add-app shop /shop");
    hosts.ok(&as_application("billing", "get /shop/a/b"));
    hosts.job(0, "add-app shop /shop");
    hosts.job(0, "secure finish --yes");
    hosts.exits(NO_AUTH, &as_application("billing", "get /shop/a/b"));
}

#[test]
#[ignore = "slow"]
fn an_application_gets_all_of_its_paths_and_cannot_lift_its_quota() {
    let hosts = hosts(2);
    hosts.ok("zkctl ensemble add-app billing && zkctl create -p /locks/old");
    hosts.ok("zkctl create /foreign --acl sasl:bob:cdrwa");
    for path in ["/", "/a/b", "/zookeeper", "shop"] {
        hosts.job(2, &format!("add-app shop {path}"));
    }
    has(&hosts.job(10, "add-app shop /shop /foreign"), "/foreign exists and belongs to someone");
    hosts.job(0, "add-app shop /shop /typo");
    hosts.ok("zkctl rm /typo");
    // The member that misses the correction must not bring the mistake back.
    hosts.ok("cp @2/etc/application-paths outdated");
    has(&hosts.job(0, "add-app shop /shop /locks /gone"), "Anyone can still write to /locks.");
    hosts.ok("cp outdated @2/etc/application-paths && zkctl rm /gone");
    has(&hosts.read("zk-tls/apps/shop/kazoo_client.py"), "/\",\n");

    let output = hosts.job(0, "secure finish --yes");
    has(&output, "close /locks to other applications");
    has(&output, "no longer open /locks, /locks/old to x509:CN=billing, ");
    check_closed(&hosts, &["/shop", "/locks", "/locks/old", "/gone"]);
    hosts.ok(&as_application("shop", "create /locks/old/new"));
    hosts.exits(3, "zkctl stat /typo");

    // The quota's own ACL also holds on a release without private subtrees.
    hosts.job(0, "restart --unset agent.privateSubtrees --yes");
    hosts.ok("zkctl quota set /locks/old --hard-count 5");
    for command in [
        "quota del /locks/old",
        "set /zookeeper/quota/locks/old/zookeeper_stats count=0,bytes=0",
        "create /zookeeper/quota/locks/other",
    ] {
        hosts.exits(NO_AUTH, &as_application("shop", command));
    }
}

#[test]
#[ignore = "slow"]
fn neither_a_restore_nor_a_reset_opens_the_root_or_a_recorded_path() {
    let hosts = hosts(2);
    hosts.ok("zkctl acl set / world:anyone:cdrwa,sasl:bob:cdrwa");
    hosts.ok("zkctl create -p /shop/old && ./ssh @2 'zkctl --timeout 60 wait --synced'");
    hosts.ok("bin/zk-agent backup --config @2/etc/zoo.cfg --to - > open.backup");
    hosts.ok("zkctl ensemble add-app shop /shop /locks && zkctl ensemble add-app billing");
    hosts.job(0, "secure finish --yes");
    // The job restores the backup on this member.
    hosts.ok("rm @1/etc/application-paths");
    let output = hosts.job(0, "restore open.backup --yes");
    has(&output, "the backup leaves /, /shop, /zookeeper, /zookeeper/quota open");
    check_closed(&hosts, &["/shop", "/shop/old", "/locks"]);
    has(&hosts.ok("zkctl acl get /"), "bob");
    hosts.ok(&as_application("shop", "create /locks/a"));
    hosts.ok(&as_application("shop", "create /shop/old/a"));

    let local = "--conf $HOME/etc/zoo.cfg --stop \"systemctl stop zk-agent\" \
                 --start \"systemctl restart zk-agent\"";
    hosts.on_all(&format!("zkctl cluster reset --yes {local}"));
    let ports = format!("{}:{}", hosts.port() + 1, hosts.port() + 2);
    for n in 1..=2 {
        hosts
            .ok(&format!("./ssh @{n} 'zkctl cluster init @1 @2 --id {n} --ports {ports} {local}'"));
    }
    hosts.wait_until_synced();
    check_closed(&hosts, &[]);
    has(&hosts.job(0, "secure finish"), "/locks: create with the ACL x509:CN=shop:cdrwa");
    check_closed(&hosts, &["/shop", "/locks"]);
}

#[test]
#[ignore = "slow"]
fn a_restore_keeps_the_subtrees_private_while_anonymous_clients_are_admitted() {
    let hosts = hosts(2);
    hosts.ok("zkctl acl set / world:anyone:cdrwa");
    hosts.ok("zkctl create -p /shop/old && ./ssh @2 'zkctl --timeout 60 wait --synced'");
    hosts.ok("bin/zk-agent backup --config @2/etc/zoo.cfg --to - > open.backup");
    hosts.ok("zkctl ensemble add-app shop /shop && zkctl ensemble add-app billing");
    hosts.job(0, "secure finish --yes");
    hosts.job(0, "restart --unset enforce.auth.enabled --yes");
    hosts.job(0, "restore open.backup --yes");
    check_closed(&hosts, &["/shop", "/shop/old"]);
}

#[test]
fn finish_closes_a_readable_path_and_names_who_keeps_access() {
    let hosts = hosts(2);
    hosts.ok("zkctl ensemble add-app shop && zkctl ensemble add-app billing");
    hosts.ok("zkctl acl set /shop x509:CN=shop:cdrwa,world:anyone:r,x509:CN=billing:cdrwa");
    hosts.ok("zkctl create /shop/a --acl ip:127.0.0.9:r,digest:bob:c2VjcmV0c2VjcmV0c2VjcmV0MTI=:r");
    let crowd = Vec::from_iter((10..33).map(|n| format!("sasl:u{n}:r"))).join(",");
    hosts.ok(&format!("zkctl create /billing/a --acl {crowd}"));
    let question = hosts.job(9, "secure finish");
    has(&question, "close /shop to other applications");
    has(&question, "entries that name digest:bob, ip:127.0.0.9, x509:CN=billing still apply");
    has(&question, "sasl:u29 and 3 more still apply");
    assert!(!question.contains("c2VjcmV0"), "{question}");
    hosts.job(0, "secure finish --yes");
    hosts.ok("zkctl acl get /shop > acl && grep billing acl && ! grep anyone acl");
}

#[test]
fn a_new_application_gets_a_private_default_acl_while_anonymous_clients_are_admitted() {
    let hosts = hosts(2);
    let port = hosts.port() + 3;
    hosts.on_all(&format!("sed -i s/^enforce.auth.enabled=.*/clientPort={port}/ etc/zoo.cfg"));
    hosts.ok("zkctl create /empty && zkctl create -p /used/a");
    for (name, paths, line) in [
        ("fresh", "", "\n    default_acl="),
        ("empty", "", "\n    default_acl="),
        ("used", "", "\n    # default_acl="),
        ("listed", "/listed", "\n    # default_acl="),
    ] {
        let output = hosts.job(0, &format!("add-app {name} {paths}"));
        has(&output, &format!("Anyone can still write to /{name}."));
        has(&hosts.read(&format!("zk-tls/apps/{name}/kazoo_client.py")), line);
    }
}

#[test]
fn a_command_for_the_local_socket_names_the_context_that_is_in_its_way() {
    let hosts = hosts(2);
    for command in ["cluster passwords", "cluster move-leader 1"] {
        let refusal = hosts.exits(NO_AUTH, &format!("zkctl {command}"));
        has(&refusal, "the context test does not select");
        has(&refusal, "with --admin /run/zk-agent/admin.sock");
        hosts.ok(&format!("zkctl {command} --admin $TOP/@1/run/admin.sock"));
    }
}

/// Treats a file as a package of the server, whose contents are the file itself.
const DPKG_DEB: &str = "#!/bin/sh\ncase $1 in -f) echo zk-agent ;; *) cat \"$2\" ;; esac\n";

#[test]
#[ignore = "slow"]
fn a_downgrade_names_the_subtrees_that_it_opens_and_asks() {
    let hosts = hosts(3);
    hosts.add_program("bin/apt-get", "#!/bin/sh\n");
    hosts.add_program("bin/dpkg-deb", DPKG_DEB);
    hosts.ok("zkctl ensemble add-app shop && zkctl create -p /open/a && zkctl create /mixed");
    hosts.ok("zkctl create /mixed/a --acl sasl:bob:cdrwa && zkctl create /mixed/a/b");
    hosts.ok("zkctl quota set /open -n 9 && zkctl acl set /zookeeper/quota world:anyone:r");
    hosts.ok("echo old > old.deb && cp bin/zk-agent new.deb");
    for packages in ["--to 0.4.0", "old.deb"] {
        let question = hosts.job(9, &format!("upgrade {packages}"));
        has(&question, "world:anyone entries in /mixed, /shop, /zookeeper/quota, and");
        has(&question, "Nothing was changed");
    }
    for packages in ["--to 0.10", "new.deb"] {
        assert!(!hosts.job(0, &format!("upgrade --dry-run {packages}")).contains("world:anyone"));
    }
}
