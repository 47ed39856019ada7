//! What `check-config` finds in stores before a server depends on them.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use zk_tests::certificates::CertificateSpec;
use zk_tests::credentials::TestCredentials;
use zk_tests::program::agent_binary;

#[test]
fn stores_between_servers_are_tried() {
    let agent = agent_binary();
    let files = TestCredentials::new();
    let check = |line: &str| {
        let home = files.home().display();
        let own = files.server.display();
        let ca = files.ca.display();
        let text = format!(
            "dataDir={home}\nclientPort=2181\ninitLimit=5\nsyncLimit=2\nsslQuorum=true\n\
             server.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4\nserver.3=127.0.0.1:5:6\n\
             ssl.quorum.keyStore.location={own}\nssl.quorum.trustStore.location={ca}\n{line}\n"
        );
        let mut command = Command::new(&agent);
        let ran = command.arg("check-config").arg(files.write("zoo.cfg", &text)).output().unwrap();
        String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap()
    };
    assert!(!check("").contains("this certificate"), "{}", check(""));
    assert!(!check("ssl.quorum.keyStore.pasword=hidden").contains("hidden"));

    let password = files.write("password", "");
    for (mode, warns) in [(0o644, true), (0o640, false)] {
        std::fs::set_permissions(&password, PermissionsExt::from_mode(mode)).unwrap();
        let printed = check(&format!("ssl.quorum.keyStore.passwordPath={}", password.display()));
        assert_eq!(printed.contains("every user can read"), warns, "{printed}");
    }

    let name = "server".to_owned();
    let hosts = vec!["127.0.0.1".to_owned()];
    files.authority.issue(CertificateSpec {
        name,
        hosts,
        usage: (true, false),
        ..CertificateSpec::default()
    });
    assert!(check("").contains("refuses this certificate"), "{}", check(""));
    std::fs::remove_file(&files.server).unwrap();
    assert!(check("").contains("server.pem: No such file"), "{}", check(""));
}
