//! Passwords appear nowhere but where the operator has put them.
//!
//! Goal: no password appears in a log, an answer to a four-letter word, a message about the
//! settings or the list of processes.
//! Method: a server with another password in each key that takes one, clients that use them, and a search for
//! each in all that can be read.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use zk_agent::settings::Word;
use zk_tests::credentials::TestCredentials;
use zk_tests::ensemble::TestEnsemble;
use zk_tests::fixture::RawSession;
use zk_tests::four_letter::ask;
use zk_tests::ports::free_address;
use zk_tests::process::{self, TestProcess};
use zk_tests::program::{agent_binary, zkctl_binary};
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::{four_letter, record, tools, wait};
use zk_wire::Op;

/// What each password looks like: the end is that of all.
const END: &str = "Qx7hidden";

fn password(of: &str) -> String {
    format!("{of}{END}")
}

/// Nothing of this text is a password; `place` is where it was read.
fn assert_clean(place: &str, text: &str) {
    assert!(!text.is_empty(), "{place}: nothing was read");
    let line = text.lines().find(|line| line.contains(END));
    assert_eq!(line, None, "{place} shows a password");
}

/// Runs a tool to its end.
fn run(command: &mut Command) -> Output {
    command.stdin(Stdio::null()).output().expect("the tool runs")
}

fn printed(output: &Output) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    text(&output.stdout) + &text(&output.stderr)
}

/// Key stores with passwords, as `NAME.p12`.
struct Stores(TestCredentials);

impl Stores {
    fn new() -> Stores {
        let stores = Stores(TestCredentials::new());
        stores.write("key", &stores.0.server.clone(), "");
        stores.write("trust", &stores.0.ca.clone(), "-nokeys");
        stores
    }

    fn write(&self, name: &str, from: &Path, options: &str) {
        let word = self.0.write(&format!("{name}.word"), &password(name));
        let mut command = Command::new(tools::tool("openssl"));
        command.args(["pkcs12", "-export", "-in"]).arg(from).arg("-out").arg(self.file(name));
        command.args(["-passout", &format!("file:{}", word.display())]);
        let output = run(command.args(options.split_whitespace()));
        assert!(output.status.success(), "{}", printed(&output));
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.home().join(format!("{name}.p12"))
    }

    /// The lines of one family of keys, `ssl.` or `ssl.quorum.`.
    fn lines(&self, family: &str) -> [String; 4] {
        let location = |name: &str| self.file(name).display().to_string();
        [
            format!("{family}keyStore.location={}", location("key")),
            format!("{family}keyStore.password={}", password("key")),
            format!("{family}trustStore.location={}", location("trust")),
            format!("{family}trustStore.password={}", password("trust")),
        ]
    }

    /// A server with a password in each key that takes one.
    fn options(&self) -> TestServerOptions {
        let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
        let word = password("jaas");
        let jaas = format!("Server {{\n  {module}\n  user_ann=\"{word}\";\n}};\n");
        let jaas = self.0.write("jaas.conf", &jaas).display().to_string();
        let users = self.0.write("users", &format!("bob:{}\n", password("users")));
        let mut options = TestServerOptions::new(ServerKind::Ours)
            .property("java.security.auth.login.config", &jaas)
            .line(&format!("sasl.users={}", users.display()))
            .line(&format!("SASLAuthenticationProvider.superPassword={}", password("sasl")))
            .line(&format!("DigestAuthenticationProvider.superDigest=super:{}", password("digest")))
            .line(&format!("secureClientPort={}", free_address().port()))
            .line("secureClientPortAddress=127.0.0.1")
            .line("agent.logLevel=debug");
        options.config.extend(self.lines("ssl."));
        options
    }
}

/// What `check-config` prints for a server.
fn checked(server: &TestServer) -> String {
    let mut command = Command::new(agent_binary());
    let output = run(command.arg("check-config").arg(server.home().join("zoo.cfg")));
    assert!(output.status.success(), "{}", printed(&output));
    printed(&output)
}

/// What others see of a process.
fn assert_process_is_clean(pid: u32) {
    for name in ["cmdline", "environ"] {
        let bytes = std::fs::read(format!("/proc/{pid}/{name}")).expect("the process runs");
        let text = String::from_utf8_lossy(&bytes).replace('\0', "\n");
        assert_clean(&format!("{name} of the process"), &text);
    }
}

/// `zkctl` as a user with this password, which is stored in a file.
fn whoami(server: &TestServer, files: &TestCredentials, user: &str, word: &str) -> Output {
    let file = files.write("word", word);
    let mut command = Command::new(zkctl_binary());
    command.env_remove("ZKCTL_SERVERS").env_remove("ZKCTL_AUTH");
    command.args(["-s", &server.address().to_string(), "--user", user, "--password-file"]);
    run(command.arg(file).arg("whoami"))
}

#[test]
fn a_server_shows_no_password() {
    let stores = Stores::new();
    let server = TestServer::start(stores.options());
    // Clients that authenticate by each of them, with the right password and with a wrong one.
    for (user, key) in [("ann", "jaas"), ("bob", "users"), ("super", "sasl")] {
        let ran = whoami(&server, &stores.0, user, &password(key));
        assert!(ran.status.success() && printed(&ran).contains(user), "{}", printed(&ran));
        let ran = whoami(&server, &stores.0, user, &password("wrong"));
        assert!(!ran.status.success(), "{}", printed(&ran));
        assert_clean("zkctl", &printed(&ran));
    }
    let mut conn = RawSession::open(server.address());
    conn.ok(Op::AUTH, &record::auth("digest", format!("eve:{}", password("eve")).as_bytes()));
    conn.ok(Op::CREATE, &record::create("/data", password("data").as_bytes(), 0));

    for word in Word::ALL {
        let answer = ask(server.address(), word.text());
        // This one's answer may be empty.
        assert_clean(word.text(), &format!("{word}\n{answer}"));
    }
    server.signal("HUP");
    server.wait_line(" debug ");
    assert_clean("the log", &server.output());
    assert_clean("check-config", &checked(&server));
    assert_process_is_clean(server.pid());
}

#[test]
fn a_member_of_an_ensemble_shows_no_password() {
    let stores = Stores::new();
    let mut lines = stores.lines("ssl.quorum.").to_vec();
    lines.extend(["sslQuorum=true", "agent.logLevel=debug"].map(str::to_owned));
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    let mut ensemble = TestEnsemble::start(&[(ServerKind::Ours, "participant"); 3], &lines);
    ensemble.wait_serving(3);
    for name in Word::ALL.iter().map(|word| word.text()) {
        let answer = four_letter::try_ask(ensemble.address(0), name).expect("it serves");
        assert_clean(name, &format!("{name}\n{answer}"));
    }
    let mut conn = RawSession::open(ensemble.address(0));
    let config = conn.ok(Op::GET_DATA, &record::path_watch("/zookeeper/config", false));
    assert_clean("/zookeeper/config", &String::from_utf8_lossy(&config));
    assert_clean("the log", &ensemble.output());
    assert_clean("check-config", &checked(&ensemble.servers[0]));
    assert_process_is_clean(ensemble.servers[0].pid());
}

/// Goal: the error about a mistyped or misplaced password names the place and does not show the
/// password.
#[test]
fn mistakes_with_passwords_show_none() {
    let stores = Stores::new();
    let wrong = password("wrong");
    let file = |name: &str, text: &str| stores.0.write(name, text).display().to_string();
    let open = format!("Server {{\n  user_ann=\"{wrong};\n}};\n");
    let bare =
        format!("Server {{\n  a.DigestLoginModule required {wrong} user_ann=\"{wrong}\";\n}};");
    let cases = [
        (format!("ssl.keyStore.password={wrong}"), "ssl.keyStore"),
        (format!("ssl.trustStore.password={wrong}"), "ssl.trustStore"),
        (format!("ssl.keyStore.passwordPath={}", file("bad", &wrong)), "ssl.keyStore"),
        (format!("sasl.users={}", file("lines", &format!("{wrong}\n"))), "lines"),
        (format!("java.security.auth.login.config={}", file("open.conf", &open)), "open.conf:2"),
        (format!("java.security.auth.login.config={}", file("bare.conf", &bare)), "bare.conf:2"),
    ];
    for (line, named) in cases {
        let text = TestServer::expect_startup_failure(stores.options().line(&line));
        assert!(text.contains(named), "{line}: {text}");
        assert_clean(&line.replace(&wrong, "..."), &text);
    }
}

/// Goal: neither the log nor the list of processes shows what a container is given by variables.
#[test]
fn a_container_shows_no_password() {
    let stores = Stores::new();
    let binary = agent_binary();
    let address = free_address();
    let home = stores.0.home();
    let output = stores.0.home().join("output");
    let folder = |name: &str| home.join(name).display().to_string();
    let digest = format!("DigestAuthenticationProvider.superDigest=super:{}", password("digest"));
    let extra =
        "clientPortAddress=127.0.0.1 secureClientPortAddress=127.0.0.1 agent.logLevel=debug";
    let variables = [
        ("ZOO_CONF_DIR", folder("conf")),
        ("ZOO_DATA_DIR", folder("data")),
        ("ZOO_DATA_LOG_DIR", folder("log")),
        ("ZOO_PORT", address.port().to_string()),
        ("ZOO_4LW_COMMANDS_WHITELIST", "*".to_owned()),
        ("ZOO_TLS_CLIENT_ENABLE", "yes".to_owned()),
        ("ZOO_TLS_PORT_NUMBER", free_address().port().to_string()),
        ("ZOO_TLS_CLIENT_KEYSTORE_FILE", stores.file("key").display().to_string()),
        ("ZOO_TLS_CLIENT_KEYSTORE_PASSWORD", password("key")),
        ("ZOO_TLS_CLIENT_TRUSTSTORE_FILE", stores.file("trust").display().to_string()),
        ("ZOO_TLS_CLIENT_TRUSTSTORE_PASSWORD", password("trust")),
        ("ZOO_ENABLE_AUTH", "yes".to_owned()),
        ("ZOO_SERVER_USERS", "ann".to_owned()),
        ("ZOO_SERVER_PASSWORDS", password("users")),
        ("ZOO_CLIENT_PASSWORD", password("client")),
        ("ZOO_CFG_EXTRA", format!("{extra} {digest}")),
    ];
    let child =
        TestProcess::spawn(process::command(binary).arg("container").envs(variables), &output);
    wait::until("it serves", || four_letter::try_ask(address, "ruok").as_deref() == Some("imok"));
    for name in Word::ALL.iter().map(|word| word.text()) {
        let answer = four_letter::try_ask(address, name).expect("it serves");
        assert_clean(name, &format!("{name}\n{answer}"));
    }
    assert_clean("the log", &child.output());
    assert_process_is_clean(child.pid());
}
