//! The jobs `upgrade` and `restore` of `zkctl ensemble`.
//!
//! Goal: a job that reports success has worked, and a job that has failed can be repeated.
//! Method: real servers on [`SshHosts`], with a failure injected at the job's SSH calls.

use super::ssh_hosts::{SshHosts, has};

/// Installs the program that is in a package, and leaves the restart to the job.
const APT_GET: &str = r#"#!/bin/sh
case $* in *--simulate*) exit ;; esac
[ ! -e "$HOME/broken" ] || { echo 'E: No space left on device'; exit 100; }
cmp 1.deb "$TOP/zkctl.deb" && chmod +x 0.deb && mkdir -p "$HOME/bin" && mv 0.deb "$HOME/bin/zk-agent"
"#;

#[test]
#[ignore = "slow"]
fn an_upgrade_leaves_every_member_running_the_new_program() {
    let hosts = SshHosts::unsecured(3);
    hosts.add_program("bin/apt-get", APT_GET);
    let upgrade = |round| {
        hosts.ok(&format!(
            "cp bin/zk-agent agent.deb && echo {round} | tee -a agent.deb > zkctl.deb"
        ));
        "upgrade agent.deb zkctl.deb".to_owned()
    };
    hosts.search_failures(45, upgrade, |_| hosts.on_all("cmp /proc/$(cat pid)/exe $TOP/agent.deb"));

    hosts.ok("./ssh @1 'zkctl cluster move-leader 1' && touch @3/broken");
    has(&hosts.job(1, &upgrade(1000)), "127.0.0.3: E: No space left on device");
    hosts.ok("cmp @2/bin/zk-agent agent.deb && ! cmp @1/bin/zk-agent agent.deb");
    hosts.ok("cp agent.deb @1/new && chmod +x @1/new && mv @1/new @1/bin/zk-agent");
    has(&hosts.job(10, "status"), "127.0.0.1 is not running the installed version");
}

/// Finds nothing new. Like apt, it reports an unreachable repository only on request.
const APT_GET_WITHOUT_NEWS: &str = r#"#!/bin/sh
case $* in update*Error-Mode=any*) [ ! -e "$HOME/offline" ] || { echo 'E: Failed to fetch' >&2; exit 100; } ;; esac
"#;

/// Like dnf on RHEL, it fails for an unreachable repository unless it may skip that repository.
const DNF_WITHOUT_REPOSITORY: &str = r#"#!/bin/sh
case $* in *skip_if_unavailable=1*) ;; *) echo 'Error: Failed to download metadata'; exit 1 ;; esac
"#;

#[test]
#[ignore = "slow"]
fn an_unreachable_repository_is_reported_and_does_not_stop_an_upgrade() {
    let hosts = SshHosts::unsecured(2);
    hosts.add_program("bin/apt-get", APT_GET_WITHOUT_NEWS);
    has(&hosts.job(0, "upgrade --yes"), "have the newest packages");

    hosts.ok("touch @2/offline");
    let output = hosts.job(0, "upgrade --yes");
    has(&output, "warning: cannot refresh all package lists: 127.0.0.2: E: Failed to fetch");
    has(&output, "could not be refreshed on 127.0.0.2.");

    hosts.add_program("bin/dnf", DNF_WITHOUT_REPOSITORY);
    hosts.ok("touch agent.rpm");
    hosts.job(0, "upgrade --dry-run agent.rpm");
}

#[test]
#[ignore = "slow"]
fn a_restore_replaces_the_data_of_every_member() {
    let hosts = SshHosts::secured(3);
    hosts.ok("zkctl create /saved && ./ssh @2 'zkctl --timeout 60 wait --synced'");
    hosts.ok("mkdir @2/data-backup && ./ssh @2 'zk-agent backup --config etc/zoo.cfg --to $HOME/data-backup'");
    hosts.ok("zkctl acl set / world:anyone:r && zkctl --context test -s @2:$PORT sync /");
    hosts.ok("bin/zk-agent backup --config @2/etc/zoo.cfg --to - > zk.backup");
    assert!(!hosts.job(0, "status").contains("no member has a backup"));
    let has_znodes = |names: &str| {
        for n in 1..=3 {
            let listed = hosts.ok(&format!("zkctl --context test -s @{n}:$PORT ls / | xargs"));
            assert_eq!(listed.trim(), names, "host {n}");
        }
    };
    has(&hosts.job(9, "restore zk.backup"), "stop the clients");
    let older = "@2/data-backup/zk-20200101T000000Z-7fff00000000";
    hosts.ok(&format!("mkdir {older}"));
    let output = hosts.job(0, "restore \"@2:$TOP/@2/data-backup\" --dry-run");
    has(&output, "warning: 127.0.0.2: using zk-");
    has(&output, "7fff00000000 has a higher zxid");
    hosts.ok(&format!("rmdir {older}"));
    has(&hosts.job(1, "restore zk-tls/ca.pem --yes"), "Nothing was changed");
    has(&hosts.job(2, "restore zk.backup --yes --epoch 1"), "already reached epoch");
    hosts.search_failures(
        28,
        |_| {
            hosts.ok("zkctl create /later && rm -f @1/etc/restore-in-progress");
            "restore zk.backup --yes".to_owned()
        },
        |_| has_znodes("saved zookeeper"),
    );

    // One member has lost its disk.
    hosts.ok("./ssh @3 'systemctl stop zk-agent' && rm -r @3/data");
    let output = hosts.job(0, "restore zk.backup --yes");
    assert!(!output.contains("ACL"), "{output}");
    hosts.ok("grep -x 3 @3/data/myid");

    // The job is killed after the servers have started, and a client writes before it is repeated.
    let restore = "restore \"@2:$TOP/@2/data-backup\" --yes --epoch 900000";
    hosts.on_all("systemctl stop zk-agent && rm -f etc/restore-in-progress");
    hosts.ok("echo '2000000000 0x1 1' > @3/etc/restore-in-progress");
    let killing = "--ssh 'case $2 in *--synced*) kill -9 $PPID;; esac; ./ssh'";
    hosts.ok(&format!("! zkctl ensemble {restore} {killing}"));
    hosts.wait_until_synced();
    hosts.ok("zkctl create /newer && ./ssh @2 'zkctl --timeout 60 wait --synced'");
    hosts.ok("bin/zk-agent backup --config @2/etc/zoo.cfg --to - > newer.backup");
    let other = hosts.job(10, "restore \"@2:$TOP/newer.backup\" --yes");
    has(&other, "restore-in-progress on 127.0.0.2");
    has(&hosts.job(10, "restore newer.backup --yes"), "restore-in-progress on 127.0.0.2");
    let output = hosts.job(0, restore);
    has(&output, "The interrupted restore is finished, and any writes since then are kept");
    has(&output, "zkctl acl set /zookeeper/quota world:anyone:r");
    has_znodes("newer saved zookeeper");
    hosts.on_all("test ! -e etc/restore-in-progress");
}

#[test]
fn the_first_deletion_after_a_restore_is_undone_on_every_member() {
    let hosts = SshHosts::unsecured(3);
    hosts.ok("zkctl create /config precious");
    hosts.ok("./ssh @1 'zkctl sync / && zk-agent backup --config etc/zoo.cfg --to backups'");
    hosts.job(0, "restore @1:$TOP/@1/backups --yes");
    hosts.ok("zkctl rm /config");
    hosts.on_all("zkctl undelete /config --dry-run --conf etc/zoo.cfg | grep /config");
}
