//! `check-config` fails exactly when the start does.

use std::process::Stdio;

use zk_tests::credentials::TestCredentials;
use zk_tests::ports::free_address;
use zk_tests::process::{self, TestProcess};
use zk_tests::program::agent_binary;
use zk_tests::wait;

const TLS: &str = "secureClientPort=SECURE secureClientPortAddress=127.0.0.1 \
    ssl.keyStore.location=OWN ssl.trustStore.location=CA";

/// Lines with spaces between them, and whether a server starts with them.
const CASES: &[(&str, bool)] = &[
    ("TLS", true),
    ("TLS ssl.keyStore.location=HOME/none", false),
    ("TLS ssl.keyStore.location=CA", false),
    ("TLS ssl.keyStore.passwordPath=HOME/none", false),
    ("TLS ssl.trustStore.location=HOME/none", false),
    ("TLS ssl.crlFile=HOME/none", false),
    ("TLS admin.serverPort=SECURE", false),
    ("ssl.keyStore.location=HOME/none", true),
    ("admin.forceHttps=true admin.serverPort=SECURE ssl.keyStore.location=OWN", true),
    ("admin.forceHttps=true admin.serverPort=SECURE ssl.keyStore.location=HOME/none", false),
    ("admin.serverPort=SECURE admin.trustedUsers=no-such-user", false),
    ("java.security.auth.login.config=HOME/none", false),
    ("sasl.users=HOME/none", false),
    ("dataLogDir=HOME/log", true),
    ("dataLogDir=HOME/log datadir.autocreate=false", false),
    ("dataLogDir=CA/log", false),
];

#[test]
fn the_check_and_the_start_agree() {
    for (lines, starts) in CASES {
        let files = TestCredentials::new();
        let text = format!("dataDir=HOME clientPort=PLAIN clientPortAddress=127.0.0.1 {lines}");
        let text = text.replace("TLS", TLS).replace(' ', "\n");
        let port = || free_address().port().to_string();
        let text = text.replace("PLAIN", &port()).replace("SECURE", &port());
        let places = [("OWN", &*files.server), ("CA", &files.ca), ("HOME", files.home())];
        let line = |line: &str| match places.iter().find(|(word, _)| line.contains(word)) {
            Some((word, path)) => line.replace(word, path.to_str().unwrap()) + "\n",
            None => format!("{line}\n"),
        };
        let config = files.write("zoo.cfg", &text.lines().map(line).collect::<String>());
        let passes = |flags: &[&str]| {
            let mut command = process::command(agent_binary());
            command.arg("check-config").args(flags).arg(&config).stdin(Stdio::null());
            command.output().unwrap().status.success()
        };
        assert_eq!([passes(&[]), passes(&["--here"])], [*starts; 2], "{lines}");
        if lines.ends_with("/none") {
            assert!(passes(&["--elsewhere"]), "{lines}");
        }
        let mut command = process::command(agent_binary());
        let log = files.home().join("output");
        let mut server = TestProcess::spawn(command.arg("--config").arg(&config), &log);
        let serves = |server: &TestProcess| server.output().contains("start: serving");
        wait::until("the start", || server.status().is_some() || serves(&server));
        assert_eq!(serves(&server), *starts, "{lines}: {}", server.output());
    }
}
