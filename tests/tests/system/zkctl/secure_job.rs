//! The job `secure` of `zkctl ensemble`.
//!
//! Goal: `start` takes no access away, `finish` locks out no connected client, neither loosens a
//! protection, and both can be repeated after a failure.
//! Method: real servers on [`SshHosts`], with a failure injected at the job's SSH calls.

use zk_tests::process::signal;
use zk_tests::wait;
use zk_wire::request::ReconfigRequest;
use zkclient::{Client, Settings, Tls};

use super::ssh_hosts::{SshHosts, has};

/// The arguments of the first phase. The hosts share a network, so each test needs its own port.
const START: &str = "secure start --yes --port $((PORT + 3))";
/// The full search tries one in this many failures, because each phase makes hundreds of calls.
const STRIDE: usize = 17;

/// Saves the members' files and the administrator's under `name`.
fn save(hosts: &SshHosts, name: &str) {
    hosts.ok(&format!("mkdir -p zk-tls && tar -cf {name}.tar zk-tls zkctl @?/etc"));
}

fn restore(hosts: &SshHosts, name: &str) {
    hosts.on_all("systemctl stop zk-agent");
    hosts.ok(&format!("rm -r zk-tls zkctl @?/etc && tar -xf {name}.tar"));
    hosts.on_all("systemctl start zk-agent");
    hosts.wait_until_synced();
}

#[test]
#[ignore = "slow"]
fn a_running_ensemble_is_secured_in_two_phases() {
    let hosts = SshHosts::unsecured(3);
    let as_anyone = |n: u8, command: &str| format!("zkctl -s @{n}:$PORT {command}");
    for n in 1..=3 {
        let admin_port = format!("admin.serverAddress=@{n} admin.serverPort=$((PORT + 4))");
        hosts.ok(&format!("printf '%s\\n' {admin_port} >> @{n}/etc/zoo.cfg"));
        hosts.ok(&format!("sed -i /^clientPort/d @{n}/etc/zoo.cfg"));
        hosts.ok(&format!("sed -Ei \"s/^server.*=([^:]*):.*/&;\\1:$PORT/\" @{n}/etc/zoo.cfg"));
    }
    hosts.ok(&as_anyone(1, "create /shop"));
    save(&hosts, "unsecured");

    hosts.search_every_nth_failure(
        STRIDE,
        120,
        |round| {
            if round > 0 {
                restore(&hosts, "unsecured");
            }
            START.to_owned()
        },
        |_| {
            hosts.on_all("grep -x sslQuorum=true etc/zoo.cfg && test pid -nt etc/zoo.cfg");
            hosts.on_all("! grep -e portUnification -e enforce -e Https -e sasl etc/zoo.cfg");
            hosts.each(|n| hosts.ok(&as_anyone(n, "set /shop open")));
            has(&hosts.ok("zkctl whoami"), "CN=admin");
            hosts.each(|n| hosts.ok(&as_anyone(n, "config | grep ';'")));
        },
    );
    assert!(!hosts.job(0, START).contains("restart"));
    save(&hosts, "started");

    let client =
        hosts.spawn(&format!("exec timeout 600 {}", as_anyone(2, "lock /shop -- sleep 600")));
    wait::until("the lock is held", || hosts.ok("zkctl ls /shop").contains("lock"));
    // The admin port has no HTTPS yet, so these details come through SSH.
    let sessions = hosts.ok("zkctl sessions --all -o json");
    has(&sessions, &format!(r#""server_port":{},"tls":false"#, hosts.port()));
    has(&hosts.job(10, "secure finish --yes --wait 1"), "uses the plaintext port");
    hosts.job(0, "add-app idle");
    hosts.ok(&as_anyone(1, "lock /idle/nightly -- true"));
    signal(&client, "TERM");
    super::finish(client);
    hosts.ok("zkctl create --container /recipe && zkctl create /recipe/lock");
    let question = hosts.job(9, "secure finish");
    has(&question, "close port");
    has(&question, "close /idle to other applications");
    has(&question, "127.0.0.1: had a session on the plaintext port until");

    hosts.search_every_nth_failure(
        STRIDE,
        60,
        |round| {
            if round > 0 {
                restore(&hosts, "started");
                hosts.ok("zkctl acl set / world:anyone:cdrwa");
                hosts.ok("zkctl ensemble add-app idle && zkctl acl set /idle world:anyone:cdrwa");
            }
            "secure finish --yes".to_owned()
        },
        |_| {
            hosts.on_all("! grep ^clientPort etc/zoo.cfg && test pid -nt etc/zoo.cfg");
            for n in 1..=3 {
                let with_tls = format!("zkctl -s @{n}:$((PORT + 3)) --ca zk-tls/ca.pem");
                hosts.exits(7, &as_anyone(n, "ls /"));
                hosts.exits(6, &format!("{with_tls} --auth digest:any:thing ls /"));
                hosts.ok(&format!("{with_tls} --user admin --password-file zk-tls/admin.pw ls /"));
            }
            hosts.ok("zkctl config > config && ! grep ';' config");
            hosts.ok("zkctl acl get / > acl && ! grep cdrwa acl");
            hosts.ok("zkctl acl get /idle > acl && ! grep anyone acl");
            hosts.on_all("grep -x agent.privateSubtrees=true etc/zoo.cfg");
        },
    );
    let output = hosts.job(0, "secure finish");
    has(&output, "can still write to /recipe, /shop");
    assert!(!output.contains("restart"), "{output}");

    hosts.ok("zkctl acl set / world:anyone:cr");
    let output = hosts.job(0, "secure finish");
    has(&output, "keep its own ACL");
    has(&output, "can still create top-level znodes");

    // Only a member's own line opens its plaintext port again.
    hosts.ok("sed -i \"/^server.3=/s/$/;@3:$PORT/\" @3/etc/zoo.cfg");
    assert_eq!(hosts.job(0, "secure finish --yes").matches(", restart").count(), 1);
    hosts.ok("! grep -e ';' -e ^clientPort @3/etc/zoo.cfg");

    // This is how the guide undoes the phase. The addresses keep the hosts' ports apart.
    hosts.each(|n| hosts.ok(&format!("echo clientPortAddress=@{n} >> @{n}/etc/zoo.cfg")));
    hosts.job(0, "restart --set clientPort=$PORT --unset enforce.auth.enabled --yes");
    hosts.ok("zkctl acl set /idle world:anyone:cdrwa");
    hosts.each(|n| hosts.ok(&as_anyone(n, "lock /idle/nightly -- true")));
}

#[test]
#[ignore = "slow"]
fn an_ensemble_that_the_job_would_weaken_is_refused() {
    let hosts = SshHosts::unsecured(2);
    hosts.ok("cp @2/etc/zoo.cfg unchanged.cfg && echo admin:secret > users");
    hosts.ok("echo 'Server { com.sun.security.auth.module.Krb5LoginModule required; };' > jaas");
    for (setting, reason) in [
        ("ssl.clientAuth=need", "the secured setup needs want"),
        ("secureClientPort=1", "uses ssl.clientAuth=need"),
        ("sessionRequireClientSASLAuth=true", "requires a SASL login"),
        ("enforce.auth.enabled=true enforce.auth.schemes=sasl", "its own kind of login"),
        ("skipACL=yes", "--unset skipACL"),
        ("ssl.quorum.keyStore.location=$TOP/users", "not from the CA in"),
        ("sasl.users=$TOP/users", "already has a user named admin"),
        ("java.security.auth.login.config=$TOP/jaas", "uses Kerberos or fips-mode"),
        ("fips-mode=true", "uses Kerberos or fips-mode"),
    ] {
        hosts.ok(&format!("printf '%s\\n' {setting} | cat unchanged.cfg - > @2/etc/zoo.cfg"));
        let output = hosts.job(10, START);
        has(&output, reason);
        has(&output, "Nothing was changed");
    }
    hosts.ok(
        "echo java.security.auth.login.config=$TOP/jaas | cat unchanged.cfg - > @2/etc/zoo.cfg",
    );
    hosts.ok("sed -i s/Server/Client/ jaas");
    hosts.job(0, &format!("{START} --dry-run"));
    hosts.ok("cp unchanged.cfg @2/etc/zoo.cfg");
    hosts.ok("echo SERVER_JVMFLAGS=-Dzookeeper.skipACL=yes > @2/etc/zoo.env");
    has(&hosts.job(10, START), "sets skipACL in /etc/zk-agent/zoo.env");
    hosts.ok("rm @2/etc/zoo.env && echo foreign > @2/etc/ca.pem");
    has(&hosts.job(4, START), "belongs to another CA");
    // Without its process ID, the server appears to belong to another unit.
    hosts.ok("rm @2/etc/ca.pem && mv @2/pid other-unit");
    let output = hosts.sh(&format!("zkctl ensemble {START}; mv other-unit @2/pid"));
    has(&output.error, "does not run as the packaged zk-agent.service");

    has(&hosts.job(10, "secure finish"), "first run zkctl ensemble secure start");
    has(&hosts.job(10, "create @1 @2 --ssh ./ssh"), "zkctl -s 127.0.0.1 ensemble secure start");
    assert_eq!(hosts.job(0, &format!("{START} --dry-run")).matches(", restart").count(), 6);
    hosts.ok("test ! -e zk-tls && cmp unchanged.cfg @2/etc/zoo.cfg");
}

/// Goal: no job needs a session on a leader that has `leaderServes=no`.
#[test]
#[ignore = "slow"]
fn the_jobs_work_with_a_leader_that_refuses_sessions() {
    // One of two voters wins every election, so a restarted member also becomes the leader.
    let hosts = SshHosts::unsecured(2);
    hosts.job(0, "restart --set leaderServes=no --yes --wait 20");
    hosts.job(0, &format!("{START} --wait 20"));
    for n in 1..=2 {
        let servers =
            format!("--servers @{n}:$((PORT + 3)) --ca zk-tls/ca.pem --cert zk-tls/admin.pem");
        hosts.job(0, &format!("add-app app{n} {servers} --ssh ./ssh"));
    }
    hosts.job(0, "secure finish --yes --wait 20");
    hosts.job(0, "status");
}

/// Goal: a TLS client that tracks the membership, as Curator does, finds no plaintext address in it,
/// and removes none by writing it back. Other clients see the addresses until `finish`.
#[test]
#[ignore = "slow"]
fn a_tls_client_that_tracks_the_membership_is_not_sent_to_a_plaintext_port() {
    let hosts = SshHosts::stopped(3);
    hosts.ok("sed -Ei \"/^clientPort/d; s/^server.*=([^:]*):.*/&;\\1:$PORT/\" @?/etc/zoo.cfg");
    for n in 1..=3 {
        let admin_port = format!("admin.serverAddress=@{n} admin.serverPort=$((PORT + 4))");
        hosts.ok(&format!("printf '%s\\n' reconfigEnabled=true {admin_port} >> @{n}/etc/zoo.cfg"));
    }
    hosts.start("");
    hosts.job(0, START);

    let connect = |n: u8, port: u16, tls| {
        let servers = format!("127.0.0.{n}:{port}");
        Settings { servers, tls, ..Settings::default() }.builder().open().unwrap()
    };
    let read = |client: &Client, watch| {
        let (data, stat) = client.get_config(watch).unwrap();
        let text = String::from_utf8(data.unwrap()).unwrap();
        assert_eq!(stat.data_length as usize, text.len());
        text
    };
    for n in 1..=3 {
        let certificate = Some(hosts.path("zk-tls/admin.pem").into());
        let tls = Tls { certificate, ..Tls::new(hosts.path("zk-tls/ca.pem")) };
        let secure = connect(n, hosts.port() + 3, Some(tls));
        let tracked = read(&secure, true);
        assert!(tracked.contains("server.3=") && !tracked.contains(';'), "{tracked}");

        let members = Some(tracked.replace('\n', ",").into());
        let request = ReconfigRequest { joining: None, leaving: None, members, config_id: -1 };
        secure.reconfig(&request).unwrap();
        assert_ne!(read(&secure, true), tracked);
        assert_eq!(read(&secure, false).matches(';').count(), 3);
        assert_eq!(read(&connect(n, hosts.port(), None), true).matches(';').count(), 3);
    }

    // The listed port of this member then accepts TLS too.
    let restart = "systemctl restart zk-agent && zkctl --timeout 60 wait --synced";
    hosts.ok(&format!("./ssh @1 'echo client.portUnification=true >> etc/zoo.cfg && {restart}'"));
    let tls = Tls::new(hosts.path("zk-tls/ca.pem"));
    assert_eq!(read(&connect(1, hosts.port(), Some(tls)), true).matches(';').count(), 3);
    hosts.ok(&format!("./ssh @1 'sed -i /^client.portUnification/d etc/zoo.cfg && {restart}'"));

    hosts.job(0, "secure finish --yes");
    hosts.each(|n| hosts.exits(7, &format!("zkctl -s @{n}:$PORT ls /")));
    hosts.ok("zkctl config > config && ! grep ';' config");
}
