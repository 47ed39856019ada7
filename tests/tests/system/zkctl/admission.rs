//! Tests that a migration either admits the same clients as before, or fails.
//!
//! Goal: Java options are found wherever a server can get them. Settings that would prevent
//! zk-agent from starting, and clients that it would refuse, are found before the old server stops.
//! A new server that admits different clients is stopped.
//! Method: use a shell with Java's command line and environment, unit files in a directory, and
//! real servers.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use zk_tests::credentials::TestCredentials;
use zk_tests::ports::free_address;
use zk_tests::process::{self, TestProcess};
use zk_tests::program::{agent_binary, run};
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tools::{ZooKeeperRelease, tool};
use zk_tests::wait;

use super::{Ran, binary, finish, isolate, zkctl};

const MAIN: &str = "org.apache.zookeeper.server.quorum.QuorumPeerMain";
const REQUIRED: &str = "sessionRequireClientSASLAuth";

/// The files of a server.
struct Host {
    scratch: ScratchDir,
    conf: PathBuf,
    address: String,
}

impl Host {
    fn new(lines: &str) -> Host {
        let scratch = ScratchDir::new("admission");
        let address = free_address();
        let conf = scratch.path().join("zoo.cfg");
        let data = scratch.path().join("data");
        fs::create_dir(&data).unwrap();
        let text = format!("dataDir={}\nclientPort={}\n{lines}", data.display(), address.port());
        fs::write(&conf, text).unwrap();
        Host { scratch, conf, address: address.to_string() }
    }

    fn of(server: &TestServer) -> Host {
        let conf = server.home().join("zoo.cfg");
        let address = server.address().to_string();
        Host { scratch: ScratchDir::new("admission"), conf, address }
    }

    fn path(&self, name: &str) -> String {
        self.scratch.path().join(name).display().to_string()
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.scratch.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn add(&self, lines: &str) {
        fs::write(&self.conf, fs::read_to_string(&self.conf).unwrap() + lines).unwrap();
    }

    /// Starts an idle process that is named `java` and has the given arguments and environment.
    fn java(&self, words: &[&str], variables: &[(&str, &str)]) -> TestProcess {
        let waits = "exec -a java sh -c 'echo ready; while sleep 1; do :; done' \"$@\"";
        let mut command = process::command("bash");
        command.args(["-c", waits, "bash"]).args(words).envs(variables.iter().copied());
        let log = self.scratch.path().join("java.log");
        // Output from an earlier process must not end the wait.
        fs::write(&log, "").unwrap();
        let java = TestProcess::spawn(command.current_dir(self.scratch.path()), &log);
        java.wait_line("ready");
        java
    }

    fn call(&self, words: &[&str]) -> Ran {
        let mut command = Command::new(binary());
        isolate(&mut command).args(["-o", "plain"]).args(words).current_dir("/");
        command.env("SYSTEMD_UNIT_PATH", self.path("units")).stdin(Stdio::null());
        finish(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap())
    }

    fn copied(&self, more: &[&str]) -> Ran {
        let conf = self.conf.to_str().unwrap();
        let to = self.path("new.cfg");
        let data = self.path("new");
        let words = ["migrate", "from-zookeeper", "--conf", conf, "--to", &to, "--data-dir", &data];
        self.call(&[&words, more].concat())
    }

    fn dry_run(&self) -> Ran {
        self.copied(&["--dry-run", "--stop", "false", "--start", "false"])
    }

    fn in_place(&self, direction: &str, stop: &str, start: &str, more: &[&str]) -> Ran {
        let words = ["migrate", "in-place", direction, self.conf.to_str().unwrap(), "--force"];
        let commands = ["--members", &self.address, "--stop", stop, "--start", start];
        self.call(&[&words[..], &commands, more].concat())
    }

    /// A migration that passes the checks fails at its stop command, with exit code 1.
    fn checked(&self, more: &[&str]) -> Ran {
        self.in_place("to-zk-agent", "false", "false", more)
    }

    /// Returns a command that starts zk-agent in the background. The server exits when this test's
    /// directory is removed.
    fn starter(&self, conf: &str) -> String {
        let agent = agent_binary().display().to_string();
        let log = self.path("log");
        let ends =
            format!("while [ -e {log} ]; do kill -0 $pid || exit; sleep 0.1; done; kill $pid");
        format!("touch {log}; ({agent} --config {conf} & pid=$!; {ends}) >> {log} 2>&1 &")
    }
}

/// Returns a command that stops a server and waits until it has closed its files.
fn stopper(server: &TestServer) -> String {
    format!("kill {0}; while [ -e /proc/{0}/fd/1 ]; do sleep 0.05; done", server.pid())
}

fn says(ran: &Ran, exit: i32, parts: &[&str]) {
    let has = |part: &&str| ran.out.contains(part) || ran.error.contains(part);
    assert!(ran.exit == exit && parts.iter().all(has), "{exit} {parts:?}: {ran:?}");
}

#[test]
fn options_of_the_process_are_found_wherever_java_reads_them() {
    let host = Host::new("");
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
    host.write("jaas.conf", &format!("Server {{ {module} required user_a=\"b\"; }};"));
    host.write("krb5.conf", "");
    host.write("more", "-Dzookeeper.superUser.1=vm");
    let jaas = "-Djava.security.auth.login.config=jaas.conf -XX:VMOptionsFile=more";
    host.write(
        "args",
        &format!("# -Dzookeeper.skipACL=yes\n{jaas} -Dzookeeper.superUser.2=lost\n{MAIN}"),
    );
    let secret =
        "-Dzookeeper.DigestAuthenticationProvider.superDigest=super:xQJmxLMiHGwaqBvst5y6rkB6HQs=";
    let variables = [
        ("JAVA_TOOL_OPTIONS", "-Dzookeeper.superUser.1=lost '-Dzookeeper.superUser=a b'"),
        (
            "JDK_JAVA_OPTIONS",
            &format!("-Dzookeeper.{REQUIRED}=true -Djava.security.krb5.conf=krb5.conf"),
        ),
        ("_JAVA_OPTIONS", "-Dzookeeper.superUser.2=last"),
    ];
    let java = host.java(&[secret, "@args", "zoo.cfg"], &variables);
    let lines = [
        &format!("java.security.auth.login.config={}", host.path("jaas.conf")),
        &format!("java.security.krb5.conf={}", host.path("krb5.conf")),
        &format!("{REQUIRED}=true"),
        "superUser=a b",
        "superUser.1=vm",
        "superUser.2=last",
    ];
    for more in [&[][..], &["--options-taken"]] {
        let ran = host.checked(more);
        says(&ran, 2, &[&lines[..], &["superDigest=..."]].concat());
        assert!(!ran.error.contains("xQJm") && !ran.error.contains("skipACL"), "{ran:?}");
    }
    says(&host.dry_run(), 0, &["superUser.1\tvm\trenamed", "login.config\tjaas.conf\trenamed"]);
    host.add(&(lines.join("\n") + "\n"));
    let start = format!("JVMFLAGS='{secret}' false");
    says(&host.in_place("to-zk-agent", "false", &start, &[]), 1, &["the stop command failed"]);
    // An unreadable option file stops the migration.
    drop(java);
    fs::remove_file(host.path("more")).unwrap();
    let _java = host.java(&["@args", MAIN, "zoo.cfg"], &[]);
    says(&host.checked(&[]), 2, &["more: No such file", "--options-taken"]);
    says(&host.dry_run(), 10, &["more: No such file"]);
}

#[test]
fn options_of_a_stopped_server_are_found_in_its_unit() {
    let host = Host::new("");
    let unit = format!(
        "[Service]\nEnvironment=\"KAFKA_OPTS=-Dzookeeper.skipACL=yes\"\nEnvironmentFile=-/none\n\
         EnvironmentFile={}\nExecStart=/opt/start.sh $OWN \\\n -Dzookeeper.maxCnxns=7 {}\n",
        host.path("variables"),
        host.conf.display()
    );
    host.write("units/confluent.service", &unit);
    host.write("variables", "# c\nOWN=-Djute.maxbuffer=5000 -Xmx1g\n");
    let drop_in = "[Service]\nEnvironment=\"KAFKA_OPTS=-Xms1g -Dzookeeper.enforce.auth.enabled=true \\\n\
                   -Dzookeeper.enforce.auth.schemes=digest\" A=b\n";
    host.write("units/confluent.service.d/auth.conf", drop_in);
    let ran = host.checked(&[]);
    let place = "auth.conf:2: -Dzookeeper.enforce.auth.enabled";
    says(&ran, 2, &[place, "enforce.auth.schemes=digest", "jute.maxbuffer=5000", "maxCnxns=7"]);
    assert!(!ran.error.contains("skipACL"), "the drop-in has replaced it: {ran:?}");
    says(&host.dry_run(), 0, &["-Dzookeeper.enforce.auth.enabled\ttrue\trenamed"]);

    host.write("variables", "OWN=\"-Xmx1g\n  -Djute.maxbuffer=5001\"\n");
    says(&host.dry_run(), 0, &["-Djute.maxbuffer\t5001\trenamed"]);
    host.write(
        "units/service.d/all.conf",
        "[Service]\nEnvironment=JVMFLAGS=-Dzookeeper.superUser=%N",
    );
    says(&host.dry_run(), 0, &["superUser\tconfluent\t"]);

    host.write("open-quote", "A=b\nJVMFLAGS='-Xmx1g\n");
    for (line, location) in [
        ("Environment=JVMFLAGS=-Dzookeeper.superUser=%H", "z.conf:2: "),
        ("Environment=JVMFLAGS=-Dzookeeper.superUser=\\x41", "z.conf:2: "),
        ("Environment=\"JVMFLAGS=-Xmx1g", "z.conf:2: "),
        ("Environment=JVMFLAGS=-Xmx1g -Dzookeeper.superUser=a", "z.conf:2: "),
        ("EnvironmentFile=-/etc/zookeeper/*.env", "z.conf:2: "),
        ("EnvironmentFile=-%E/zookeeper.env", "z.conf:2: "),
        ("PassEnvironment=JVMFLAGS", "z.conf:2: "),
        ("UnsetEnvironment=KAFKA_OPTS", "z.conf:2: "),
        ("ExecStart=/bin/sh -c '. /etc/more; /opt/start.sh $OWN'", "z.conf:2: "),
        ("ExecStart=/opt/start.sh $OWN $UNSET", "z.conf:2: "),
        ("ExecStart=/bin/env JVMFLAGS=-Dzookeeper.superUser=a /opt/start.sh $OWN", "z.conf:2: "),
        (&format!("EnvironmentFile={}", host.path("open-quote")), "open-quote:2: "),
    ] {
        host.write("units/confluent.service.d/z.conf", &format!("[Service]\n{line}\n"));
        says(&host.dry_run(), 10, &[location, "--options-taken"]);
        says(&host.copied(&["--dry-run", "--options-taken"]), 0, &[location]);
    }
}

#[test]
fn options_of_our_unit_are_found_before_the_stop() {
    let host = Host::new("");
    let _java = host.java(&["-Dzookeeper.superUser=a b", MAIN, "zoo.cfg"], &[]);
    let checked =
        || host.in_place("to-zk-agent", "false", "systemctl enable --now -q ours", &["-n"]);
    host.write(
        "units/ours.service",
        "[Service]\nExecStart=/usr/bin/zk-agent \"-DsuperUser=a b\"\n",
    );
    says(&checked(), 0, &["superUser=a b"]);
    host.write(
        "units/ours.service.d/a.conf",
        "[Service]\nEnvironment=JVMFLAGS=-Dzookeeper.skipACL=yes\n",
    );
    says(&checked(), 2, &["zk-agent would run with skipACL=yes"]);
}

#[test]
fn a_repeated_migration_misses_the_options_that_the_stopped_server_had() {
    let host = Host::new("");
    let java = host.java(&["-Dzookeeper.audit.enable=true", MAIN, "zoo.cfg"], &[]);
    says(
        &host.copied(&["--yes", "--stop", "true", "--start", "false"]),
        1,
        &["the server is stopped;"],
    );
    drop(java);
    says(&host.dry_run(), 10, &["audit.enable\t", "was set by a Java option"]);
    says(&host.copied(&["--dry-run", "--options-taken"]), 0, &["start the server before"]);
    host.add("audit.enable=true\n");
    says(&host.dry_run(), 0, &[]);
}

#[test]
fn a_failed_rollback_leaves_the_files_that_zk_agent_needs() {
    let server = TestServer::start(TestServerOptions::new(ServerKind::Ours));
    let host = Host::of(&server);
    let text = fs::read_to_string(&host.conf).unwrap();
    let data = text.lines().find_map(|line| line.strip_prefix("dataDir=")).unwrap();
    fs::create_dir(format!("{data}/version-2")).unwrap();
    fs::write(format!("{data}/version-2/before"), "").unwrap();
    says(&host.in_place("to-apache", &stopper(&server), "false", &[]), 1, &["were reverted"]);
    assert!(fs::exists(format!("{data}/version-2/before")).unwrap());
}

#[test]
fn a_listener_whose_process_is_unknown_is_refused() {
    let host = Host::new("");
    let listener = std::net::TcpListener::bind(&host.address).unwrap();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    says(&host.checked(&[]), 2, &["was not found", "--options-taken"]);
    says(&host.dry_run(), 10, &["was not found"]);
    says(&host.checked(&["--options-taken"]), 1, &["the stop command failed"]);
    says(&host.checked(&["--options-taken", "--dry-run"]), 0, &["nothing was changed"]);
}

#[test]
fn only_an_option_that_does_not_affect_access_can_be_dropped() {
    for (option, exit) in [("snapCount=10k", 0), ("enforce.auth.enabled=yes", 2)] {
        let host = Host::new("");
        let _java = host.java(&[&format!("-Dzookeeper.{option}"), MAIN, "zoo.cfg"], &[]);
        says(&host.checked(&["--dry-run"]), 2, &[option]);
        says(&host.checked(&["--dry-run", "--options-taken"]), exit, &[]);
    }
}

#[test]
fn users_that_zookeeper_does_not_have_are_not_added() {
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
    let super_password = "-Dzookeeper.SASLAuthenticationProvider.superPassword=x";
    for (password, option, cause) in
        [("b", super_password, "add user_super"), ("${own}", "-Down=b", "own")]
    {
        let host = Host::new("");
        host.write("jaas", &format!("Server {{ {module} required user_a=\"{password}\"; }};"));
        let jaas = "-Djava.security.auth.login.config=jaas";
        let _java = host.java(&[jaas, option, MAIN, "zoo.cfg"], &[]);
        says(&host.dry_run(), 10, &[cause]);
    }
}

#[test]
fn the_dry_run_fails_when_the_start_would() {
    let files = TestCredentials::new();
    let ca = files.ca.display();
    let own = files.server.display();
    let tls = format!("secureClientPort={}\nssl.trustStore.location={ca}\n", free_address().port());
    for (lines, cause) in [
        (format!("{tls}ssl.keyStore.location={own}\n"), None),
        (format!("{tls}ssl.keyStore.location={ca}\n"), Some("ssl.keyStore.location")),
        (format!("{tls}ssl.keyStore.location=/none\n"), Some("ssl.keyStore.location")),
        ("admin.trustedUsers=no-such-user\n".to_owned(), Some("no-such-user")),
        ("java.security.auth.login.config=/none\n".to_owned(), Some("login.config")),
        ("# gr\u{fc}n\ntickTime = \\\n  2s\n".to_owned(), Some("tickTime")),
    ] {
        let host = Host::new(&lines);
        says(&host.dry_run(), if cause.is_some() { 10 } else { 0 }, cause.as_slice());
        says(&host.checked(&[]), if cause.is_some() { 2 } else { 1 }, cause.as_slice());
        if cause.is_some() {
            let mut start = process::command(agent_binary());
            let log = host.scratch.path().join("log");
            let mut server = TestProcess::spawn(start.arg("--config").arg(&host.conf), &log);
            assert_eq!(server.wait_exit().code(), Some(78), "{lines}");
        }
    }
}

#[test]
fn a_setting_whose_meaning_differs_is_reported_as_changed() {
    for (lines, row) in [
        ("", "admin.enableServer\t-\tchanged"),
        ("admin.serverPort=9\n", "admin.serverAddress\t-\tchanged"),
        ("admin.serverAddress=0.0.0.0\n", "admin.serverAddress\t0.0.0.0\tkept"),
        ("", "autopurge.purgeInterval\t-\tchanged"),
        ("autopurge.purgeInterval=24\n", "autopurge.purgeInterval\t24\tchanged"),
        ("autopurge.purgeInterval=12H\n", "autopurge.purgeInterval\t12H\tchanged"),
        ("autopurge.purgeInterval=0\n", "autopurge.purgeInterval\t0\tkept"),
        ("jute.maxbuffer=9000\n", "jute.maxbuffer\t9000\tchanged"),
    ] {
        says(&Host::new(lines).dry_run(), 0, &[row]);
    }
    says(&Host::new("admin.serverPort=9\n").checked(&[]), 1, &["admin.serverAddress: "]);
}

/// Checks what `tls check` and the dry run report for a server with these stores.
fn finds(key: &str, trust: &str, cause: Option<&str>) {
    let port = free_address().port();
    let host = Host::new(&format!(
        "secureClientPort={port}\nssl.keyStore.location={key}\nssl.trustStore.location={trust}\n"
    ));
    let exit = if cause.is_some() { 10 } else { 0 };
    says(&host.call(&["tls", "check", host.conf.to_str().unwrap()]), exit, cause.as_slice());
    says(&host.dry_run(), exit, cause.as_slice());
}

#[test]
fn a_certificate_with_the_wrong_key_usage_is_found() {
    use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
    let mut params = rcgen::CertificateParams::default();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, "CA");
    let issuer =
        rcgen::CertifiedIssuer::self_signed(params, rcgen::KeyPair::generate().unwrap()).unwrap();
    for (usage, exit, note) in
        [(ClientAuth, 10, ""), (ServerAuth, 0, "do not allow its use as a client")]
    {
        let host = Host::new("");
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(["zk1".to_owned()]).unwrap();
        params.extended_key_usages = vec![usage];
        host.write(
            "own.pem",
            &(params.signed_by(&key, &issuer).unwrap().pem() + &key.serialize_pem()),
        );
        host.write("ca.pem", &issuer.pem());
        let own = host.path("own.pem");
        let ca = host.path("ca.pem");
        host.add(&format!(
            "secureClientPort=1\nssl.keyStore.location={own}\nssl.trustStore.location={ca}\n"
        ));
        says(&host.call(&["tls", "check", host.conf.to_str().unwrap()]), exit, &[]);
        says(&host.call(&["tls", "check", &own, "--ca", &ca]), 0, &[note]);
    }
}

#[test]
fn an_expired_certificate_in_the_trust_store_is_found() {
    let files = TestCredentials::new();
    let mut params = rcgen::CertificateParams::default();
    params.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let old = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem();
    let trust = files.write("trust.pem", &(fs::read_to_string(&files.ca).unwrap() + &old));
    let [own, ca, trust] = [&files.server, &files.ca, &trust].map(|it| it.to_str().unwrap());
    finds(own, ca, None);
    finds(own, trust, Some("expired on 2001-01-01; replace it"));
    says(&Host::new("").call(&["tls", "check", trust, "--ca", ca]), 10, &["expired on 2001"]);
}

#[test]
#[ignore = "needs openssl"]
fn weak_and_unsupported_certificates_are_found() {
    let files = TestCredentials::new();
    let host = Host::new("");
    let openssl = |line: &str| {
        run(Command::new(tool("openssl")).args(line.split(' ')).current_dir(host.scratch.path()))
    };
    let curve = "ec -pkeyopt ec_paramgen_curve:P-256";
    let root = |key: &str| {
        openssl(&format!(
            "req -x509 -nodes -days 99 -newkey {key} -subj /CN=ca -keyout ca.key -out ca.pem"
        ))
    };
    let ca = host.path("ca.pem");
    let own = host.path("own.pem");
    for (key, cause) in [
        ("rsa:1024", "1024 bits"),
        ("ec -pkeyopt ec_paramgen_curve:secp256k1", "a curve other than"),
    ] {
        root(key);
        finds(files.server.to_str().unwrap(), &ca, Some(cause));
    }
    root(curve);
    for (hash, cause) in [("sha256", None), ("sha1", Some("SHA-1")), ("sha512", None)] {
        openssl(&format!(
            "req -new -nodes -newkey {curve} -subj /CN=zk -keyout own.key -out own.csr"
        ));
        let issued =
            openssl(&format!("x509 -req -in own.csr -days 99 -CA ca.pem -CAkey ca.key -{hash}"));
        host.write("own.pem", &(issued + &fs::read_to_string(host.path("own.key")).unwrap()));
        finds(&own, &ca, cause);
        if hash == "sha1" {
            finds(&own, files.ca.to_str().unwrap(), cause);
        }
        let checked = host.call(&["tls", "check", &own, "--ca", &ca]);
        says(&checked, if cause.is_some() { 10 } else { 0 }, cause.as_slice());
    }
}

/// Starts a ZooKeeper server that requires SASL only through its Java options.
fn closed(files: &TestCredentials) -> TestServer {
    let options =
        files.enable_sasl(TestServerOptions::new(ServerKind::Apache(ZooKeeperRelease::Current)));
    TestServer::start(options.property(&format!("zookeeper.{REQUIRED}"), "true"))
}

#[test]
#[ignore = "needs Apache ZooKeeper"]
fn a_server_that_required_sasl_still_requires_it_after_the_migration() {
    let files = TestCredentials::new();
    let server = closed(&files);
    let host = Host::of(&server);
    let start = host.starter(&host.path("new.cfg"));
    says(
        &host.copied(&["--yes", "--force", "--stop", &stopper(&server), "--start", &start]),
        0,
        &[],
    );
    assert_eq!(zkctl(server.address(), &["create", "/a"]).exit, 6);
    let password = files.write("password", "bobsecret").display().to_string();
    let as_bob = ["--user", "bob", "--password-file", &password, "create", "/a"];
    assert_eq!(zkctl(server.address(), &as_bob).exit, 0);
}

#[test]
#[ignore = "needs Apache ZooKeeper"]
fn a_new_server_with_other_settings_is_stopped() {
    let files = TestCredentials::new();
    let server = closed(&files);
    let host = Host::of(&server);
    fs::copy(&host.conf, host.path("open.cfg")).unwrap();
    let provider = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
    let jaas = files.home().join("jaas.conf").display().to_string();
    host.add(&format!("{provider}\n{REQUIRED}=true\njava.security.auth.login.config={jaas}\n"));
    let start = host.starter(&host.path("open.cfg"));
    let ran = host.in_place("to-zk-agent", &stopper(&server), &start, &[]);
    says(&ran, 1, &[&format!("no {REQUIRED} instead of {REQUIRED}=true"), "it was stopped"]);
    assert_eq!(zkctl(server.address(), &["create", "/a"]).exit, 7);
}

#[test]
#[ignore = "needs Apache ZooKeeper"]
fn a_file_that_was_edited_since_the_start_does_not_open_the_server() {
    let lines = ["enforce.auth.enabled=true", "enforce.auth.schemes=digest"];
    let server = TestServer::start(
        TestServerOptions::new(ServerKind::Apache(ZooKeeperRelease::Current)).lines(&lines),
    );
    let host = Host::of(&server);
    host.add("enforce.auth.enabled=false\n");
    says(&host.checked(&[]), 2, &["the running server requires a login"]);
    says(&host.dry_run(), 10, &["the running server requires a login"]);
    let server =
        TestServer::start(TestServerOptions::new(ServerKind::Apache(ZooKeeperRelease::Current)));
    let host = Host::of(&server);
    host.add("skipACL=yes\n");
    says(&host.checked(&[]), 2, &["the running server checks ACLs"]);
}

/// Goal: a rollback detects a privilege in ZooKeeper's Java options, and also an open ACL, which no
/// setting reveals.
#[test]
#[ignore = "needs Apache ZooKeeper"]
fn a_rollback_does_not_weaken_access_control() {
    for (skips, cause) in
        [("yes", "skipACL=yes instead of no"), ("no", "client can now write to /")]
    {
        let server = TestServer::start(TestServerOptions::new(ServerKind::Ours));
        let host = Host::of(&server);
        assert_eq!(zkctl(server.address(), &["setAcl", "/", "world:anyone:r"]).exit, 0);
        let stop = stopper(&server);
        let asked = host.path("asked");
        let theirs = TestServerOptions::new(ServerKind::Apache(ZooKeeperRelease::Current))
            .property("zookeeper.skipACL", skips);
        std::thread::scope(|scope| {
            let back =
                scope.spawn(|| host.in_place("to-apache", &stop, &format!("touch {asked}"), &[]));
            wait::until("the data is exported", || {
                fs::exists(&asked).unwrap() || back.is_finished()
            });
            fs::remove_dir_all(server.home().join("data/version-2")).unwrap();
            let _theirs = theirs.run_in(server.home());
            says(&back.join().unwrap(), 1, &[cause, "it was stopped"]);
        });
    }
}

#[test]
fn a_raised_request_limit_must_be_confirmed_for_an_ensemble() {
    let host = Host::new(
        "initLimit=5\nsyncLimit=5\nserver.1=127.0.0.1:1:2\nserver.2=127.0.0.2:1:2\n\
         server.3=127.0.0.3:1:2\n",
    );
    host.write("data/myid", "1");
    host.write("java.env", "JVMFLAGS=-Djute.maxbuffer=0x400000\n");
    let advice = "add agent.zookeeperMaxBuffer=4194304";
    says(&host.dry_run(), 0, &[advice]);
    says(&host.checked(&["--options-taken"]), 1, &[advice]);
    host.add("agent.zookeeperMaxBuffer=4194304\n");
    says(&host.dry_run(), 0, &["0x400000\trenamed", "4194304\tkept"]);
    host.write("java.env", "");
    says(&host.dry_run(), 0, &["allow only 1048575 bytes"]);
}

/// Goal: the log stays on its disk, unless the plan explains why it cannot.
/// Method: `/dev/shm` serves as the second disk.
#[test]
fn the_plan_keeps_the_log_on_its_disk() {
    let log = "/dev/shm/zookeeper-log";
    let host = Host::new(&format!("dataLogDir={log}\n"));
    says(&host.dry_run(), 0, &["/shm/zookeeper-log-zk-agent"]);
    let own_unit = host.copied(&["--dry-run", "--start", "systemctl start own"]);
    says(&own_unit, 0, &["changed\tthe files leave their disk", "--data-log-dir"]);
    let with_log =
        |dir: &str| host.copied(&["--dry-run", "--start", "false", "--data-log-dir", dir]);
    says(&with_log(&host.path("new")), 0, &["logs are stored with the snapshots"]);
    says(&with_log(log), 10, &["ZooKeeper uses this directory"]);
    says(&with_log(&host.path("zoo.cfg/log")), 10, &["is not a directory"]);
}
