//! zkctl and the server interpret a configuration and its password files in the same way.

use std::process::Command;

use nix::sched::{CloneFlags, unshare};
use zk_tests::program::run;

use super::hosts::Hosts;

const CREATE_OVER_TLS: &str = "zkctl --ca ../tls/ca.pem --cert ../tls/client.pem create /kept";

/// Starts standalone servers that accept only TLS.
fn tls_only_hosts(count: u8) -> Hosts {
    let hosts = Hosts::new(count);
    let addresses: Vec<_> = (1..=count).map(|host| format!("@{host}")).collect();
    hosts.ends(1, &format!("zkctl tls init {} --dir ../tls", addresses.join(" ")), 0);
    // Next to a TLS port, `clientPort=0` closes the plaintext port.
    hosts.install(
        "clientPort=0\nsecureClientPort=PORT\nsecureClientPortAddress=HOST\n\
         ssl.keyStore.location=../tls/HOST.pem\nssl.trustStore.location=../tls/ca.pem",
    );
    hosts
}

/// Runs a test in its own network namespace, where no other server can be on the default port.
fn with_private_network(test: fn()) {
    // The namespace applies only to this thread and to the processes that it starts.
    let thread = std::thread::spawn(move || {
        unshare(CloneFlags::CLONE_NEWNET).expect("this test needs root");
        run(Command::new("ip").args(["link", "set", "lo", "up"]));
        test();
    });
    thread.join().unwrap();
}

#[test]
fn history_finds_a_server_by_its_tls_port() {
    let hosts = tls_only_hosts(1);
    hosts.ends(1, CREATE_OVER_TLS, 0);
    let printed = hosts.ends(1, "ZOO_CONF_DIR=$PWD zkctl history /kept", 0);
    assert!(printed.contains("\tcreate\t"), "{printed}");
}

#[test]
#[ignore = "needs root"]
fn history_defaults_to_the_local_tls_only_server() {
    with_private_network(|| {
        let hosts = tls_only_hosts(1);
        hosts.ends(1, CREATE_OVER_TLS, 0);
        let history = "unset ZKCTL_SERVERS; ZOO_CONF_DIR=$PWD zkctl history /kept";
        let printed = hosts.ends(1, history, 0);
        assert!(printed.contains("\tcreate\t"), "{printed}");
    });
}

#[test]
#[ignore = "needs root"]
fn join_takes_the_tls_port_and_certificate_from_the_configuration() {
    with_private_network(|| {
        let hosts = tls_only_hosts(3);
        for id in 1..=2 {
            hosts.job(id, &format!("init @1 @2 --id {id}"), 0);
        }
        hosts.until(1, "zkctl cluster status", 0);
        let printed = hosts.job(3, "join --servers @1 --host @3", 0);
        assert!(printed.contains("with TLS, as configured in"), "{printed}");
        hosts.has_voters(1, &[1, 2, 3]);
        assert!(!hosts.read(3, "zoo.cfg").contains(';'), "a plaintext port was opened");
    });
}

#[test]
fn jobs_and_bundles_recognize_a_tls_only_ensemble() {
    let hosts = tls_only_hosts(3);
    let bundle = "ZKCTL_SERVERS= zkctl debug bundle - | tar tz";
    assert_eq!(hosts.ends(1, bundle, 0).matches("/srvr.txt").count(), 1);
    hosts.init();
    assert!(!hosts.read(1, "zoo.cfg").contains(';'), "a plaintext port was opened");
    let printed = hosts.ends(2, bundle, 0);
    assert_eq!(printed.matches("/srvr.txt").count(), 3, "{printed}");
    assert!(!printed.contains("not reached"), "{printed}");
}

#[test]
fn a_relative_dynamic_file_is_found_in_the_working_directory_first() {
    let hosts = Hosts::new(1);
    let files = "mkdir conf; echo \"server.1=@1:1:2;$PORT\" > list; echo 'server.1=@1:1:2;8' > conf/list; \
                 printf 'dataDir=%s\\ndynamicConfigFile=list\\n' $PWD > conf/zoo.cfg";
    hosts.ends(1, files, 0);
    for command in ["$AGENT check-config", "zkctl cluster reset --dry-run --yes --conf"] {
        hosts.ends(1, &format!("{command} conf/zoo.cfg | grep -x clientPort=$PORT"), 0);
    }
}

#[test]
fn an_empty_dynamic_file_is_named() {
    let hosts = Hosts::new(1);
    for contents in ["", "# no servers"] {
        for (line, exit) in [("", 78), ("standaloneEnabled=false", 78), ("clientPort=1", 0)] {
            let config = format!("dataDir=data\ndynamicConfigFile=list\n{line}");
            std::fs::write(hosts.folder(1).join("zoo.cfg"), config).unwrap();
            std::fs::write(hosts.folder(1).join("list"), contents).unwrap();
            let printed = hosts.ends(1, "$AGENT check-config zoo.cfg", exit);
            assert!(printed.contains("list: dynamicConfigFile: the file is empty"), "{printed}");
        }
    }
}

#[test]
fn an_extra_line_in_a_digest_file_is_reported_and_stays_in_the_password() {
    let hosts = Hosts::installed(1);
    let create = r#"zkctl --auth "$(printf 'digest:ann:hidden\n  ')" create /a --acl auth::cdrwa"#;
    hosts.ends(1, create, 0);
    for (contents, exit, warns) in [("ann:hidden\n  \n", 0, true), ("ann:hidden\n\n", 6, false)] {
        std::fs::write(hosts.folder(1).join("login"), contents).unwrap();
        // `Hosts` would replace a literal at sign.
        let printed = hosts.ends(1, r"zkctl --auth digest:$(printf '\100')login get /a", exit);
        assert_eq!(printed.contains("extra line"), warns, "{printed}");
        assert!(!printed.contains("hidden"), "{printed}");
    }
}
