//! Tests the `zkctl cluster` jobs.
//!
//! Goal: each job works with default settings, changes nothing when it refuses, and can be
//! repeated.
//! Method: run real servers on loopback addresses. See [`Hosts`].

use zk_tests::ports::free_ports;

use super::hosts::Hosts;

#[track_caller]
fn has(said: String, words: &str) {
    assert!(said.contains(words), "{words:?} is not in: {said}");
}

#[test]
#[ignore = "slow"]
fn one_host_brings_its_data_and_all_start_over() {
    let hosts = Hosts::installed(3);
    hosts.ends(1, "zkctl create /other && zkctl ls / && zkctl ls /", 0);
    hosts.ends(2, "zkctl create /precious", 0);
    hosts.ends(3, "zkctl ls / && zkctl ls /", 0);
    hosts.job(3, "init @1 @2 @3 --id 3", 0);
    has(hosts.job(2, "init @1 @2 @3 --id 2", 0), "with its 1 znodes");
    has(hosts.job(1, "init @1 @2 @3 --id 1", 10), "only one host can contribute data");
    has(hosts.job(1, "init @1 @2 @3 --id 1 --set-aside", 0), "was set aside in");
    for n in 1..=3 {
        assert_eq!(hosts.znodes(n), "precious");
        has(hosts.job(n, &format!("init @1 @2 @3 --id {n} --set-aside"), 0), "nothing was changed");
    }
    let mistyped =
        "zkctl cluster reset --yes --conf typo --data-dir data --start false --stop false";
    has(hosts.ends(1, mistyped, 1), "holds a server's data");
    hosts.job(1, "reset", 9);
    (1..=3).for_each(|n| drop(hosts.job(n, "reset --yes", 0)));
    hosts.init();
    assert_eq!(hosts.znodes(2), "");
}

#[test]
fn a_mistyped_list_is_corrected_by_the_same_command() {
    let hosts = Hosts::installed(4);
    hosts.ends(1, "zkctl create /precious", 0);
    hosts.job(1, "init @1 @2 @4 --id 1", 0);
    hosts.job(3, "init @1 @3 @2 --id 2", 0);
    let said = hosts.job(1, "init @1 @2 @3 --id 1", 0);
    has(said, "127.0.0.3 is running with a different membership");
    for n in [3, 2] {
        hosts.job(n, &format!("init @1 @2 @3 --id {n}"), 0);
    }
    (1..=3).for_each(|n| assert_eq!(hosts.znodes(n), "precious"));
    has(hosts.job(1, "init @1 @2 @4 --id 1", 4), "already lists members");
}

#[test]
#[ignore = "slow"]
fn members_join_lead_and_leave() {
    let hosts = Hosts::installed(5);
    hosts.init();
    hosts.ends(1, "zkctl create /kept", 0);
    hosts.ends(4, "zkctl create /own", 0);
    let join = "join --servers @1:$PORT --host @4";
    has(hosts.job(4, join, 10), "1 znodes of its own");
    for _ in 0..2 {
        has(
            hosts.job(4, &format!("{join} --set-aside"), 0),
            "server 4 is serving as one of 4 voters",
        );
    }
    assert_eq!(hosts.znodes(4), "kept");
    hosts.ends(2, "zkctl cluster move-leader 4", 0);
    hosts.until(4, "zkctl srvr | grep 'Mode: leader' && zkctl cluster status", 0);
    has(hosts.ends(5, "zkctl -s @1:$PORT cluster remove 4", 1), "as root on a member's host");
    has(hosts.ends(2, "zkctl -s @1:$PORT cluster remove 4", 0), "may still serve clients");
    hosts.until(1, "zkctl cluster status", 0);
    hosts.has_voters(1, &[1, 2, 3]);
    hosts.until(4, "zkctl cluster save-list --conf zoo.cfg 2>&1 | grep 'not in the active'", 0);
    has(hosts.job(4, join, 0), "server 4 is serving");
    hosts.until(1, "zkctl cluster status", 0);

    let replace = "replace 3 --servers @1:$PORT --host @5";
    for role in ["", "--observer"] {
        has(hosts.job(5, &format!("{replace} {role}"), 10), "server 3 is still serving");
    }
    hosts.stop(3);
    hosts.until(1, "zkctl sync /", 0);
    has(hosts.job(2, "replace 3 --servers @1:$PORT --host @2", 4), "already server 2");
    (0..2).for_each(|_| drop(hosts.job(5, replace, 0)));
    hosts.has_voters(2, &[1, 2, 4, 5]);
    assert_eq!(hosts.znodes(5), "kept");
    for id in [5, 4, 2] {
        hosts.until(1, "zkctl cluster status", 0);
        hosts.ends(1, &format!("zkctl cluster remove {id}"), 0);
        hosts.stop(id);
    }
    hosts.ends(1, r#"zkctl cluster save-list --conf zoo.cfg --reload "$START""#, 0);
    assert_eq!(hosts.read(1, "zoo.cfg").matches("server.").count(), 1);
    assert_eq!(hosts.znodes(1), "kept");
    has(hosts.ends(1, "zkctl cluster remove 1", 10), "is the only voter");
    hosts.ends(1, "zkctl cluster admit @5 --id 5 $PORTS", 0);
    has(hosts.job(5, "join --servers @1:$PORT --host @5", 0), "one of 2 voters");
}

#[test]
fn root_needs_no_permission_where_clients_do() {
    let hosts = Hosts::installed(4);
    (1..=3).for_each(|n| drop(hosts.job(n, &format!("init @1 @2 @3 --id {n} --reconfig"), 0)));
    hosts.until(1, "zkctl cluster status", 0);
    hosts.ends(4, "zkctl -s @1:$PORT cluster remove 3", 6);
    for _ in 0..2 {
        hosts.job(4, "join --servers @1:$PORT --host @4", 0);
        hosts.has_voters(2, &[1, 2, 3, 4]);
        hosts.ends(2, "zkctl cluster remove 4", 0);
        hosts.has_voters(4, &[1, 2, 3]);
    }
}

#[test]
#[ignore = "slow"]
fn data_is_replaced_only_beside_a_quorum_and_recovered_only_without_one() {
    let hosts = Hosts::installed(4);
    hosts.init();
    hosts.ends(1, "zkctl create /a", 0);
    has(hosts.job(2, "replace", 0), "was set aside in");
    assert_eq!(hosts.znodes(2), "a");
    hosts.stop(1);
    hosts.until(2, "zkctl sync /", 0);
    hosts.ends(2, "zkctl create /b", 0);
    has(hosts.job(2, "replace", 10), "the other members have no quorum");
    has(hosts.job(1, "recover --yes", 10), "still has a quorum");
    hosts.stop(2);
    hosts.until(3, "zkctl health", 12);
    let probe = hosts.ends(3, "zkctl health --admin ./admin.sock 2>&1 | head -n 1", 0);
    has(probe, "quorum\tfailed");
    has(hosts.job(1, "recover --yes", 10), "127.0.0.3 has newer data");
    let recover = "recover @3 @4 @1 --id 1";
    has(hosts.job(3, recover, 9), "later writes are lost");
    // The first run fails before it has started the server.
    let cut = r#"--yes $PORTS --conf zoo.cfg --stop "$STOP" --start false"#;
    hosts.ends(3, &format!("zkctl cluster {recover} {cut}"), 1);
    hosts.job(3, &format!("{recover} --yes"), 0);
    hosts.start(1);
    has(hosts.job(4, "init @3 @4 @2 --id 2", 10), "127.0.0.3 was recovered with other hosts");
    hosts.job(4, "init @3 @4 @1 --id 2", 0);
    has(hosts.job(1, "init @3 @4 @1 --id 3", 0), "was set aside in");
    [1, 3, 4].into_iter().for_each(|n| assert_eq!(hosts.znodes(n), "a b"));
    hosts.job(3, &format!("{recover} --yes"), 10);
}

#[test]
fn an_election_without_writes_does_not_count_as_newer_data() {
    let hosts = Hosts::installed(3);
    hosts.init();
    hosts.ends(1, "zkctl create /a", 0);
    for leader in [2, 3] {
        hosts.until(1, &format!("zkctl cluster move-leader {leader}"), 0);
    }
    (1..=2).for_each(|n| hosts.stop(n));
    hosts.until(3, "zkctl health --admin ./admin.sock | grep quorum.failed", 0);
    has(hosts.job(1, "recover --yes", 0), "the previous files are kept in");
    assert_eq!(hosts.znodes(1), "a");
}

#[test]
fn a_backup_is_restored_into_a_server_and_into_an_ensemble() {
    let hosts = Hosts::installed(3);
    hosts.ends(1, "zkctl create /saved && zkctl backup ../backup && zkctl create /later", 0);
    hosts.job(1, "recover --from zoo.cfg --yes", 1);
    hosts.job(1, "recover --from - --yes < ../backup", 0);
    assert_eq!(hosts.znodes(1), "saved");
    hosts.init();
    hosts.ends(1, "zkctl create /later", 0);
    let recover = "recover @1 @2 @3 --id 1 --from ../backup --yes";
    hosts.job(1, recover, 10);
    (2..=3).for_each(|n| hosts.stop(n));
    hosts.job(1, recover, 0);
    // The old members return too early, and form a quorum of their own.
    (2..=3).for_each(|n| hosts.start(n));
    assert_eq!(hosts.znodes(2), "later saved");
    hosts.until(1, "zkctl cluster status 2>&1 | grep 'just restored or recovered'", 0);
    has(
        hosts.job(2, "init @1 @2 @3 --id 2", 4),
        "host's data may be newer (it is serving in a quorum",
    );
    (1..=3).for_each(|n| drop(hosts.job(n, &format!("init @1 @2 @3 --id {n} --set-aside"), 0)));
    (1..=3).for_each(|n| assert_eq!(hosts.znodes(n), "saved"));
}

#[test]
fn a_second_host_cannot_be_recovered_beside_a_recovered_one() {
    let hosts = Hosts::installed(3);
    hosts.init();
    hosts.ends(1, "zkctl create /saved && zkctl backup ../backup && zkctl create /later", 0);
    (2..=3).for_each(|n| hosts.stop(n));
    let recover = "recover --from ../backup --yes";
    hosts.job(1, recover, 0);
    has(hosts.job(2, recover, 10), "127.0.0.1 is already running standalone");
    has(hosts.job(2, "init @1 @2 @3 --id 2", 10), "run this command there first");
    hosts.init();
    (1..=3).for_each(|n| assert_eq!(hosts.znodes(n), "saved"));
}

#[test]
fn a_recovery_below_the_epoch_of_stopped_members_is_not_ignored() {
    let hosts = Hosts::installed(3);
    hosts.ends(1, "zkctl create /saved && zkctl backup ../backup", 0);
    hosts.job(1, "recover --from ../backup --yes --epoch 5000", 0);
    hosts.init();
    hosts.ends(1, "zkctl create /later", 0);
    for n in 1..=3 {
        hosts.until(n, "grep agreed data/zk-agent/identity", 0);
    }
    (1..=3).for_each(|n| hosts.stop(n));
    hosts.ends(1, "rm -r data/zk-agent", 0);
    hosts.job(1, "recover @1 @2 @3 --id 1 --from ../backup --yes", 0);
    has(hosts.job(2, "init @1 @2 @3 --id 2", 4), "--epoch 600");
    for n in 2..=3 {
        has(hosts.job(n, &format!("init @1 @2 @3 --id {n} --set-aside"), 0), "was set aside in");
    }
    (1..=3).for_each(|n| assert_eq!(hosts.znodes(n), "saved"));
}

#[test]
fn a_recovery_asks_the_members_that_the_file_lacks() {
    let hosts = Hosts::installed(5);
    hosts.init();
    for (old, new) in [(2, 4), (3, 5)] {
        hosts.stop(old);
        hosts.until(1, "zkctl sync /", 0);
        hosts.job(new, &format!("replace {old} --servers @1:$PORT --host @{new}"), 0);
    }
    hosts.has_voters(1, &[1, 4, 5]);
    hosts.stop(1);
    hosts.until(4, "zkctl sync /", 0);
    has(hosts.job(1, "recover --yes", 10), "127.0.0.4 still has a quorum");
}

#[test]
fn init_counts_a_modified_root_znode_as_data() {
    let hosts = Hosts::installed(3);
    hosts.ends(1, "zkctl create /precious", 0);
    hosts.ends(2, "zkctl set / x && zkctl ls / && zkctl ls /", 0);
    hosts.job(1, "init @1 @2 @3 --id 1", 0);
    has(hosts.job(2, "init @1 @2 @3 --id 2", 10), "only one host can contribute data");
}

#[test]
fn a_directory_without_its_log_is_restored_with_a_warning() {
    let hosts = Hosts::new(1);
    hosts.install("clientPort=PORT\nclientPortAddress=HOST\ndataLogDir=log-dir");
    hosts.ends(1, "zkctl create /saved && zkctl backup ../backup", 0);
    hosts.job(1, "recover --from ../backup --yes", 0);
    hosts.ends(1, "zkctl create /later", 0);
    hosts.stop(1);
    hosts.ends(1, "cp -r data ../copy", 0);
    has(hosts.job(1, "recover --from ../copy", 9), "warning: ");
}

#[test]
fn health_points_out_old_members_that_serve_beside_a_recovered_ensemble() {
    let hosts = Hosts::installed(5);
    hosts.init();
    hosts.ends(1, "zkctl create /kept", 0);
    (2..=3).for_each(|n| hosts.stop(n));
    hosts.until(1, "zkctl health", 12);
    has(hosts.job(1, "recover @1 --id 1", 9), "until you run cluster reset");
    has(hosts.job(1, "recover @1 @4 @5 --id 1 --yes", 0), "until you run cluster init");
    hosts.stop(1);
    (2..=3).for_each(|n| hosts.start(n));
    hosts.until(2, "zkctl health", 0);
    hosts.start(1);
    (4..=5).for_each(|n| drop(hosts.job(n, &format!("init @1 @4 @5 --id {}", n - 2), 0)));
    // The old members stop once they reach the recovered member. If they restart while it is down,
    // they cannot know about the recovery.
    (2..=3).for_each(|n| hosts.until(n, "zkctl health | grep 'recovered without this server'", 0));
    (4..=5).for_each(|n| hosts.until(n, "zkctl health", 0));
    (1..=3).for_each(|n| hosts.stop(n));
    (2..=3).for_each(|n| hosts.start(n));
    let all = "@1:$PORT,@2:$PORT,@3:$PORT,@4:$PORT,@5:$PORT";
    hosts.until(1, &format!("zkctl -s {all} health | grep -c 'leads too' | grep -x 2"), 0);
}

#[test]
fn a_host_joins_only_with_the_login_that_members_need_of_each_other() {
    let hosts = Hosts::new(4);
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let jaas = format!(
        "QuorumServer {{ {module} user_zk=\"secret\"; }};\n\
         QuorumLearner {{ {module} username=\"zk\" password=\"secret\"; }};\n"
    );
    std::fs::write(hosts.folder(1).join("../jaas.conf"), jaas).unwrap();
    hosts.install(
        "clientPort=PORT\nclientPortAddress=HOST\njava.security.auth.login.config=../jaas.conf\n\
         quorum.auth.enableSasl=true\nquorum.auth.learnerRequireSasl=true\n\
         quorum.auth.serverRequireSasl=true",
    );
    hosts.init();
    let join = "join --servers @1:$PORT --host @4";
    hosts.ends(4, "sed -i 's/^quorum.auth/#&/' zoo.cfg", 0);
    has(hosts.job(4, join, 10), "this host needs quorum.auth.learnerRequireSasl=true");
    hosts.ends(4, "sed -i s/^#// zoo.cfg", 0);
    has(hosts.job(4, join, 0), "one of 4 voters");
}

/// Curator's TLS clients would switch to that address.
#[test]
fn a_host_with_a_tls_port_does_not_become_the_only_one_with_a_client_address() {
    for settings in ["", "reconfigEnabled=true skipACL=yes"] {
        join_with_a_tls_port(settings);
    }
}

fn join_with_a_tls_port(settings: &str) {
    let hosts = Hosts::installed(4);
    hosts.init();
    (1..=3).for_each(|n| hosts.stop(n));
    for n in 1..=3 {
        let port = format!("clientPort=$PORT clientPortAddress=@{n} {settings}");
        hosts.ends(n, &format!("sed -i 's/;.*//' zoo.cfg && printf '%s\\n' {port} >> zoo.cfg"), 0);
        hosts.start(n);
    }
    hosts.until(1, "zkctl cluster status", 0);
    let tls = format!(
        "secureClientPort={} secureClientPortAddress=@4 ssl.keyStore.location=tls/@4.pem \
         ssl.trustStore.location=tls/ca.pem",
        free_ports(1).start
    );
    hosts.ends(4, &format!("zkctl tls init @4 --dir tls && printf '%s\\n' {tls} >> zoo.cfg"), 0);

    has(hosts.job(4, "join --servers @1:$PORT --host @4", 0), "one of 4 voters");
    let membership = hosts.ends(1, "zkctl sync / && zkctl -s @4:$PORT config", 0);
    assert!(membership.contains("server.4=") && !membership.contains(';'), "{membership}");
}

#[test]
#[ignore = "slow"]
fn root_needs_no_certificate_and_no_login() {
    let hosts = Hosts::new(4);
    let secrets = "umask 077; echo alice:secret > ../users; echo secret > ../password";
    hosts.ends(1, &format!("{secrets}; zkctl tls init @1 @2 @3 --dir ../tls"), 0);
    has(hosts.ends(1, "zkctl tls init @4 --dir ../tls", 4), "zkctl tls host");
    hosts.ends(1, "umask 077; zkctl tls host @4 --dir ../tls", 0);
    let stores = ["ssl", "ssl.quorum"].map(|family| {
        format!("{family}.keyStore.location=../tls/HOST.pem\n{family}.trustStore.location=../tls/ca.pem\n")
    });
    hosts.install(&format!(
        "{}secureClientPort=PORT\nsecureClientPortAddress=HOST\nsslQuorum=true\n\
         sasl.users=../users\nsessionRequireClientSASLAuth=true",
        stores.concat()
    ));
    let tls = "--ca ../tls/ca.pem --cert ../tls/client.pem";
    let alice = format!("{tls} --user alice --password-file ../password");
    has(hosts.ends(1, &format!("zkctl {tls} ls /"), 6), "the server requires a login");
    hosts.until(1, "grep login_required log", 0);
    hosts.ends(1, &format!("zkctl {alice} create /kept"), 0);
    hosts.init();
    assert!(!hosts.read(1, "zoo.cfg").contains(';'), "a plain port was opened");
    hosts.ends(2, "zkctl --timeout 60 wait --synced && zkctl safe-to-stop --wait 60", 0);
    let listed = hosts.ends(2, &format!("zkctl {alice} lock /lock -- zkctl sessions -o json"), 0);
    has(listed, r#""ephemerals":1"#);

    let join = format!("join --servers @1:$PORT {alice} --host @4 --ssh");
    hosts.ends(4, "sed -i s/^sessionR/#sessionR/ zoo.cfg", 0);
    has(hosts.job(4, &format!("{join} false"), 10), "the members require a login");
    hosts.ends(4, "sed -i 's/^#//; s/^sslQuorum/#&/' zoo.cfg", 0);
    has(hosts.job(4, &format!("{join} false"), 10), "this host needs sslQuorum=true");
    // The package's plain port is still in the file.
    hosts.ends(
        4,
        "sed -i s/^#// zoo.cfg; printf 'clientPort=1\\nclientPortAddress=@4' >> zoo.cfg",
        0,
    );
    hosts.ends(4, "sed -i s/@4.pem/@1.pem/ zoo.cfg", 0);
    has(hosts.job(4, &format!("{join} false"), 10), "but the membership lists 127.0.0.4");
    hosts.ends(4, "sed -i s/@1.pem/@4.pem/ zoo.cfg", 0);
    has(hosts.job(4, &format!("{join} false"), 6), "zkctl cluster admit 127.0.0.4");
    hosts.job(4, &format!("{join} 'cd ../1; shift; ZKCTL_SERVERS=@1:$PORT sh -c'"), 0);
    assert!(!hosts.read(4, "zoo.cfg").contains("clientPort="), "a plain port was opened");
    hosts.has_voters(1, &[1, 2, 3, 4]);
    hosts.until(1, "zkctl cluster status | grep \"@4:$PORT.*0x\"", 0);
    hosts.stop(2);
    hosts.until(1, "zkctl safe-to-stop | grep '2 is not in sync'", 0);
    hosts.ends(1, "zkctl safe-to-stop", 10);
    has(hosts.job(2, "recover --yes", 10), "still has a quorum");
    hosts.job(2, "replace", 0);
    hosts.ends(2, &format!("zkctl {alice} stat /kept && zkctl cluster remove 4"), 0);
    hosts.has_voters(4, &[1, 2, 3]);
    hosts.until(4, "zkctl cluster status", 0);
    has(hosts.job(4, "replace", 10), "server 4 was removed");
    hosts.ends(4, "zkctl safe-to-stop --id 3 --wait 60", 0);
    hosts.stop(4);
    recover_with_tls_and_logins(&hosts, &alice);
}

/// `alice` contains the options of a client that can authenticate.
fn recover_with_tls_and_logins(hosts: &Hosts, alice: &str) {
    hosts.until(1, "zkctl cluster status && zkctl cluster move-leader 3", 0);
    (2..=3).for_each(|n| hosts.stop(n));
    hosts.until(1, "zkctl health --admin ./admin.sock | grep quorum.failed", 0);
    hosts.job(1, "recover @1 @2 @3 --id 1 --yes", 0);
    // Server 2 joins like a new host, first with the package's settings and then with TLS only.
    hosts.ends(2, "cp zoo.cfg whole; sed -i '/^ssl/d; /^se[cs]/d; /^sasl/d' zoo.cfg", 0);
    has(hosts.job(2, "init @1 @2 @3 --id 2", 10), "this host needs sslQuorum=true");
    hosts.ends(2, "grep -v ^sessionR whole > zoo.cfg", 0);
    has(hosts.job(2, "init @1 @2 @3 --id 2", 10), "the members require a login");
    hosts.ends(2, "cp whole zoo.cfg", 0);
    (2..=3).for_each(|n| drop(hosts.job(n, &format!("init @1 @2 @3 --id {n}"), 0)));
    hosts.ends(3, &format!("zkctl --timeout 60 wait --synced && zkctl {alice} stat /kept"), 0);
    hosts.job(3, "reset --yes", 0);
    hosts.ends(3, &format!("zkctl {alice} stat /kept"), 3);
}

#[test]
fn the_connection_limit_is_named_in_the_clients_error_and_the_log() {
    let hosts = Hosts::new(1);
    hosts.install("clientPort=PORT\nclientPortAddress=HOST\nmaxClientCnxns=1");
    has(hosts.ends(1, "zkctl lock /lock -- zkctl --timeout 1 ls /", 8), "maxClientCnxns");
    hosts.until(1, "grep 'client_refused.*maxClientCnxns' log", 0);
}
