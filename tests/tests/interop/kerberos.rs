//! Group J, Kerberos: Java's client, and a KDC of the test.

use std::process::Command;

use zk_tests::fixture::{RawSession, server_with};
use zk_tests::realm::KerberosRealm;
use zk_tests::server::{TestServer, TestServerOptions};
use zk_tests::tools::{self, ZooKeeperRelease};

const PROVIDER: &str = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";

fn jaas(realm: &KerberosRealm, section: &str, keytab: &str, principal: &str) -> String {
    let keytab = realm.dir().join(keytab);
    format!(
        "{section} {{\n com.sun.security.auth.module.Krb5LoginModule required\n useKeyTab=true \
         storeKey=true keyTab=\"{}\" principal=\"{principal}@EXAMPLE.TEST\";\n}};\n",
        keytab.display()
    )
}

fn krb5_conf(realm: &KerberosRealm) -> String {
    realm.dir().join("krb5.conf").display().to_string()
}

fn with_keytab(options: TestServerOptions, realm: &KerberosRealm) -> TestServerOptions {
    let text = jaas(realm, "Server", "server.keytab", "zookeeper/localhost");
    let mut options = options.file("jaas.conf", text.into_bytes()).line(PROVIDER);
    // The property below names that file.
    let environment = realm.environment().into_iter().filter(|(name, _)| *name != "KRB5_CONFIG");
    options.environment.extend(environment.map(|(name, value)| (name.to_owned(), value)));
    options
        .property("java.security.auth.login.config", "data/jaas.conf")
        .property("java.security.krb5.conf", &krb5_conf(realm))
}

/// The user that Java's client is at the server, when it has the keytab of this principal.
fn whoami(realm: &KerberosRealm, server: &TestServer, keytab: &str, principal: &str) -> String {
    let file = realm.dir().join(format!("{keytab}.jaas"));
    std::fs::write(&file, jaas(realm, "Client", keytab, principal)).expect("a file");
    let mut java = Command::new("java");
    java.arg(format!("-Djava.security.auth.login.config={}", file.display()))
        .arg(format!("-Djava.security.krb5.conf={}", krb5_conf(realm)))
        .args(["-cp", &tools::class_path(ZooKeeperRelease::Current)])
        .args(["org.apache.zookeeper.ZooKeeperMain", "-server"])
        .arg(format!("localhost:{}", server.address().port()))
        .arg("whoami");
    let output = java.output().expect("java runs");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let user = text.lines().find_map(|line| line.strip_prefix("sasl: "));
    let errors = String::from_utf8_lossy(&output.stderr);
    user.unwrap_or_else(|| panic!("{text}\n{errors}\n{}", server.output())).to_owned()
}

/// J18: a client with a ticket has the identity of its principal, whose name follows the settings.
#[test]
fn tickets_prove_principals() {
    let realm = KerberosRealm::start();
    let server = server_with(|options| with_keytab(options, &realm));
    let user = |keytab, principal| whoami(&realm, &server, keytab, principal);
    assert_eq!(user("alice.keytab", "alice"), "alice@EXAMPLE.TEST");
    assert_eq!(user("bob.keytab", "bob/host1"), "bob/host1@EXAMPLE.TEST");
    let server = server_with(|options| {
        let rule = "RULE:[2:$1-$2@$0](.*-host1@EXAMPLE.TEST)s/-host1@EXAMPLE.TEST/X/DEFAULT";
        with_keytab(options, &realm)
            .property("zookeeper.kerberos.removeHostFromPrincipal", "true")
            .property("zookeeper.kerberos.removeRealmFromPrincipal", "true")
            .property("zookeeper.security.auth_to_local", rule)
    });
    assert_eq!(whoami(&realm, &server, "bob.keytab", "bob/host1"), "bobX");
    assert_eq!(whoami(&realm, &server, "alice.keytab", "alice"), "alice", "of the default realm");
}

/// Goal: an identity does not outlive the keys that have verified it.
#[test]
fn another_keytab_ends_the_connections_at_a_restart() {
    let realm = KerberosRealm::start();
    let mut server = server_with(|it| with_keytab(it, &realm).managed().line("agent.holdMs=60000"));
    let mut conn = RawSession::open(server.address());
    server.terminate();
    server.restart();
    conn.stat("/");
    // A keytab is a head of two bytes, and its entries.
    let read = |name| std::fs::read(realm.dir().join(name)).expect("a keytab");
    let keys = [&read("server.keytab")[..], &read("alice.keytab")[2..]].concat();
    std::fs::write(realm.dir().join("server.keytab"), keys).expect("a file");
    server.terminate();
    server.restart();
    assert!(server.wait_line("start: not_adopted").contains("keytab"));
    assert_eq!(conn.receive_or_end(), None);
}
