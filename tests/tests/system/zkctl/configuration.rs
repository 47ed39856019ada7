//! zkctl and the server interpret a configuration and its password files in the same way.

use super::hosts::Hosts;

#[test]
fn jobs_and_bundles_recognize_a_tls_only_ensemble() {
    let hosts = Hosts::new(3);
    hosts.ends(1, "zkctl tls init @1 @2 @3 --dir ../tls", 0);
    // Next to a TLS port, `clientPort=0` closes the plaintext port.
    hosts.install(
        "clientPort=0\nsecureClientPort=PORT\nsecureClientPortAddress=HOST\n\
         ssl.keyStore.location=../tls/HOST.pem\nssl.trustStore.location=../tls/ca.pem",
    );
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
