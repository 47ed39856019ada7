//! Tests how environment variables are turned into configuration files on a volume.

use zk_config::stored_data::DirectoryRole;

use super::*;

const THREE_SERVERS: &str = "server.1=zk-0.zk:2888:3888;2181 server.2=zk-1.zk:2888:3888;2181 \
    server.3=zk-2.zk:2888:3888;2181";

const JAAS: &str =
    "Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_a=\"b\"; };";
const JAAS_OPTION: &str = "-Djava.security.auth.login.config=~/jaas";
const LOGIN_OPTION: &str = "-Dzookeeper.sessionRequireClientSASLAuth=true";
const DIGEST_LOGIN: &str = "enforce.auth.enabled=true\nenforce.auth.schemes=digest\n";

struct TestVolume(tempfile::TempDir);

impl TestVolume {
    fn new() -> TestVolume {
        TestVolume(tempfile::tempdir().unwrap())
    }

    fn prepare(&self, given: &[(&str, &str)], host: &str) -> Result<PreparedConfig, String> {
        let mut variables: EnvVariables =
            given.iter().map(|(name, value)| ((*name).into(), self.expand(value))).collect();
        for (name, subdirectory) in
            [("ZOO_CONF_DIR", "c"), ("ZOO_DATA_DIR", "d"), ("ZOO_DATA_LOG_DIR", "l")]
        {
            variables
                .insert(name.to_owned(), self.0.path().join(subdirectory).display().to_string());
        }
        let host = ContainerHost {
            name: host.to_owned(),
            addresses: vec!["10.0.0.7".parse().unwrap()],
            volumes: vec![self.0.path().join("v"), self.0.path().join("mounted.cfg")],
        };
        let prepared = startup::configure(&variables, &host)?;
        if let Some(created) = &prepared.runtime_directory {
            assert!(created.starts_with(&self.0), "{created:?} is outside the test's directory");
        }
        Ok(prepared)
    }

    /// Prepares a server from variables in the form `NAME=value|NAME=value`.
    fn prepare_from(&self, given: &str) -> Result<PreparedConfig, String> {
        let pairs: Vec<_> = given.split('|').filter_map(|pair| pair.split_once('=')).collect();
        self.prepare(&pairs, "zk-0")
    }

    fn store(&self, file: &str) {
        self.write(file, "");
    }

    fn write(&self, file: &str, text: &str) {
        let path = self.0.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, self.expand(text)).unwrap();
    }

    /// Replaces `~/` with the path of the volume.
    fn expand(&self, text: &str) -> String {
        text.replace("~/", &format!("{}/", self.0.path().display()))
    }

    fn settings(&self) -> String {
        fs::read_to_string(self.0.path().join("d/conf/zoo.cfg")).unwrap()
    }

    fn id(&self) -> Option<String> {
        fs::read_to_string(self.0.path().join("d/myid")).ok()
    }
}

#[test]
fn a_server_without_variables_runs_standalone() {
    let volume = TestVolume::new();
    let prepared = volume.prepare(&[], "box").unwrap();
    assert!(prepared.warnings.is_empty(), "{prepared:?}");
    let text = volume.settings();
    for line in ["tickTime=2000", "initLimit=5", "syncLimit=2", "maxClientCnxns=60"] {
        assert!(text.contains(&format!("\n{line}\n")), "{line}: {text}");
    }
    assert!(text.ends_with("\nserver.1=localhost:2888:3888;2181\n"), "{text}");
    assert!(!text.contains("purgeInterval") && !text.contains("admin."), "{text}");
    assert_eq!(volume.id().as_deref(), Some("1\n"));
}

#[test]
fn confluents_id_applies_with_a_mounted_file_and_its_server_list_without_one() {
    let volume = TestVolume::new();
    let given =
        [("ZOOKEEPER_SERVER_ID", "2"), ("ZOOKEEPER_SERVERS", "127.0.0.1:1:2;127.0.0.1:3:4")];
    volume.prepare(&given, "box").unwrap();
    assert!(volume.settings().contains("\nserver.2=127.0.0.1:3:4\n"), "{}", volume.settings());
    let conf = volume.0.path().join("c");
    fs::create_dir(&conf).unwrap();
    fs::write(conf.join("zoo.cfg"), volume.settings()).unwrap();
    fs::remove_dir_all(volume.0.path().join("d")).unwrap();
    for id in ["1", "2"] {
        assert_eq!(
            volume.prepare(&[("ZOO_MY_ID", id)], "box").unwrap().config,
            conf.join("zoo.cfg")
        );
        assert_eq!(volume.id().as_deref(), Some("1\n"));
    }
}

#[test]
fn no_variable_for_members_or_protection_is_lost() {
    const OPTION: &str = "-Xmx1g -Dzookeeper.sessionRequireClientSASLAuth=true";
    let volume = TestVolume::new();
    let refusal = volume.prepare(&[("KAFKA_OPTS", OPTION)], "box").unwrap_err();
    assert!(refusal.starts_with("$KAFKA_OPTS: this variable sets sessionRequire"), "{refusal}");
    volume.prepare(&[("KAFKA_OPTS", "-Dzookeeper.snapCount=9 -Da=b")], "box").unwrap();

    let file = volume.0.path().join("c/zoo.cfg");
    fs::create_dir(file.parent().unwrap()).unwrap();
    let required = "sessionRequireClientSASLAuth=true";
    for (name, value, line) in [
        ("KAFKA_OPTS", OPTION, required),
        ("EXTRA_ARGS", OPTION, required),
        ("ZOO_CFG_EXTRA", required, required),
        ("ZOO_CFG_enforce_auth_enabled", "true", "enforce.auth.enabled=true"),
        ("ZOOKEEPER_SSL_QUORUM", "true", "sslQuorum=true"),
        ("ZOO_TLS_CLIENT_ENABLE", "yes", "secureClientPort=2281"),
        ("ZOO_ENABLE_AUTH", "yes", "sasl.users=/u\nsessionRequireClientSASLAuth=false"),
        ("ALLOW_ANONYMOUS_LOGIN", "no", required),
        ("ZOO_SERVERS", THREE_SERVERS, "server.1=a:1:2"),
        ("ZOOKEEPER_SERVERS", "a:1:2;b:1:2", "dynamicConfigFile=/a"),
    ] {
        fs::write(&file, "clientPort=2181\nsecureClientPort=\nsasl.users=/u\n").unwrap();
        let refusal = volume.prepare(&[(name, value)], "box").unwrap_err();
        assert!(refusal.starts_with(&format!("${name}: a mounted zoo.cfg")), "{refusal}");
        fs::write(&file, line).unwrap();
        volume.prepare(&[(name, value)], "box").unwrap();
    }
    fs::write(&file, "").unwrap();
    let harmless = [
        ("ZOO_PORT", "2181"),
        ("ZOO_4LW_COMMANDS_WHITELIST", "*"),
        ("ZOOKEEPER_SSL_QUORUM", "false"),
        ("ZOO_SERVERS", "server.1=a:1:2"),
    ];
    let remarks = volume.prepare(&harmless, "box").unwrap().warnings.concat();
    assert!(harmless.iter().all(|(name, _)| remarks.contains(name)), "{remarks}");
    volume.prepare(&[("KAFKA_OPTS", OPTION), ("JVMFLAGS", OPTION)], "box").unwrap();
}

#[test]
fn variables_become_settings_and_extra_settings_come_last() {
    let volume = TestVolume::new();
    let given = [
        ("ZOO_MY_ID", "2"),
        ("ZOO_SERVERS", THREE_SERVERS),
        ("ZOO_TICK_TIME", "500"),
        ("ZOO_4LW_COMMANDS_WHITELIST", "srvr, mntr"),
        ("ZOO_CFG_EXTRA", "snapCount=5000  syncLimit=9"),
        ("ZOO_TICKTIME", "1"),
    ];
    let prepared = volume.prepare(&given, "box").unwrap();
    assert_eq!(prepared.warnings, ["$ZOO_TICKTIME has no effect: there is no such variable"]);
    let text = volume.settings();
    assert!(text.contains("tickTime=500\n") && text.contains("whitelist=srvr, mntr\n"), "{text}");
    assert!(text.ends_with("snapCount=5000\nsyncLimit=9\n"), "{text}");
    assert!(!text.contains("clientPort"), "the server line already has the port: {text}");
    assert_eq!(volume.id().as_deref(), Some("2\n"));
    // A changed variable takes effect on the old volume.
    volume.prepare(&[given[1], ("ZOO_TICK_TIME", "700")], "box").unwrap();
    assert!(volume.settings().contains("tickTime=700\n"));
}

#[test]
fn servers_may_be_extra_lines() {
    let volume = TestVolume::new();
    let extra = "server.1=zk-0.zk:2888:3888 server.2=zk-1.zk:2888:3888 syncLimit=9";
    volume.prepare(&[("ZOO_CFG_EXTRA", extra)], "zk-1").unwrap();
    assert_eq!(volume.id().as_deref(), Some("2\n"));
    let text = volume.settings();
    for key in ["server.1=", "server.2=", "syncLimit="] {
        assert_eq!(text.matches(key).count(), 1, "{key}: {text}");
    }
}

#[test]
fn other_images_variables_are_understood_or_refused() {
    let volume = TestVolume::new();
    let list = ("ZOO_SERVERS", "zk1:2888:3888::1,zk2:2888:3888::2,zk3:2888:3888::3");
    let login = [list, ("ZOO_SERVER_ID", "3"), ("ZOO_TLS_QUORUM_ENABLE", "yes")];
    let error = volume.prepare(&login, "box").unwrap_err();
    assert!(error.starts_with("$ZOO_TLS_QUORUM_KEYSTORE_FILE: not set"), "{error}");
    let error = volume.prepare(&[("ZOO_SERVERS", "zk1:2181")], "box").unwrap_err();
    assert!(
        error.starts_with("$ZOO_SERVERS: zk1:2181: this entry is not a server address; "),
        "{error}"
    );
    assert_eq!(volume.id(), None);
    volume.prepare(&login[..2], "box").unwrap();
    assert_eq!(volume.id().as_deref(), Some("3\n"));
    assert!(volume.settings().contains("\nserver.2=zk2:2888:3888\n"), "{}", volume.settings());
}

/// Goal: the user and password variables produce valid settings. If the settings are rejected, the
/// error names the variable and no password is left on the volume.
#[test]
fn clients_authenticate_by_users_of_variables() {
    let volume = TestVolume::new();
    let login = [
        ("ZOO_ENABLE_AUTH", "yes"),
        ("ZOO_SERVER_USERS", "ann"),
        ("ZOO_SERVER_PASSWORDS", "hidden"),
    ];
    volume.prepare(&login, "box").unwrap();
    let text = volume.settings();
    assert!(text.contains("/d/conf/sasl-users\n") && !text.contains("hidden"), "{text}");
    assert!(text.contains("\nsessionRequireClientSASLAuth=true\n"), "{text}");
    assert!(volume.0.path().join("d/conf/sasl-users").exists());
    let extra = ("ZOO_CFG_EXTRA", "sessionRequireClientSASLAuth=false");
    volume.prepare(&[&login[..], &[extra]].concat(), "box").unwrap();
    assert!(!volume.settings().contains("SASLAuth=true"), "{}", volume.settings());
    let store = [("ZOO_TLS_CLIENT_ENABLE", "yes"), ("ZOO_TLS_CLIENT_AUTH", "none")];
    let store = [&store[..], &[("ZOO_TLS_CLIENT_KEYSTORE_FILE", "/none")]].concat();
    let error = volume.prepare(&[&login[..], &store].concat(), "box").unwrap_err();
    assert!(error.starts_with("$ZOO_TLS_CLIENT_KEYSTORE_FILE: ssl.keyStore.location="), "{error}");
    assert!(!volume.0.path().join("d/conf/sasl-users").exists());
}

#[test]
fn a_mounted_file_takes_precedence_over_variables() {
    let volume = TestVolume::new();
    fs::create_dir_all(volume.0.path().join("c")).unwrap();
    let config = format!("dataDir={}\n", volume.0.path().join("mounted").display());
    fs::write(volume.0.path().join("c/zoo.cfg"), config).unwrap();
    let prepared = volume.prepare(&[("ZOO_TICK_TIME", "nonsense")], "box").unwrap();
    assert_eq!(prepared.config, volume.0.path().join("c/zoo.cfg"));
    assert!(!volume.0.path().join("d").exists());
    assert!(
        prepared.warnings.iter().any(|warning| warning.starts_with("$ZOO_TICK_TIME has no effect"))
    );
    let options = "-Djava.security.auth.login.config=/j -Dzookeeper.enforce.auth.enabled=true";
    let login = [("ZOO_ENABLE_AUTH", "yes"), ("JVMFLAGS", options)];
    assert!(volume.prepare(&login[..1], "box").unwrap_err().starts_with("$ZOO_ENABLE_AUTH: "));
    volume.prepare(&login, "box").unwrap();
}

#[test]
fn confluents_tls_port_stays_the_only_client_port() {
    let volume = TestVolume::new();
    let given = [
        ("ZOOKEEPER_SECURE_CLIENT_PORT", "2281"),
        ("ZOOKEEPER_SSL_CLIENT_AUTH", "none"),
        ("ZOOKEEPER_SSL_KEYSTORE_LOCATION", "/none"),
        ("ZOOKEEPER_SSL_KEYSTORE_PASSWORD", "hidden"),
    ];
    let error = volume.prepare(&given, "box").unwrap_err();
    assert!(
        error.starts_with("$ZOOKEEPER_SSL_KEYSTORE_LOCATION: ssl.keyStore.location="),
        "{error}"
    );
    let given = given.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let requested = EnvironmentSettings::from_variables(&given.into(), &[]).unwrap();
    let servers = server_lines("localhost").unwrap();
    let text = config_lines(&requested, &servers, [Path::new("/d"); 2], 1, None).text();
    assert!(!text.contains("\nclientPort") && !text.contains("2181"), "{text}");
}

#[test]
fn a_database_that_cannot_be_listed_is_not_taken_for_empty() {
    let own = TestVolume::new();
    let other = TestVolume::new();
    // Unlike missing permissions, a regular file makes the listing fail for root too.
    other.store("version-2");
    assert!(directories::check_other_volumes(own.0.path(), &[other.0.path()]).is_err());
}

#[test]
fn data_on_another_images_volume_is_not_left_behind() {
    let own = TestVolume::new();
    let other = TestVolume::new();
    let check = || directories::check_other_volumes(own.0.path(), &[other.0.path()]);
    assert_eq!(check(), Ok(()));
    other.store("version-2/snapshot.0");
    assert!(check().unwrap_err().starts_with("$ZOO_DATA_DIR: not set"));
    own.store("zk-agent/identity");
    assert_eq!(check(), Ok(()));
}

#[test]
fn the_server_id_is_derived_from_the_host_name_or_address() {
    let ids = [("zk-1", "2"), ("zk-1.zk.default.svc", "2"), ("other-2", "3")];
    for (host, id) in ids {
        let volume = TestVolume::new();
        volume.prepare(&[("ZOO_SERVERS", THREE_SERVERS)], host).unwrap();
        assert_eq!(volume.id(), Some(format!("{id}\n")), "{host}");
    }
    let volume = TestVolume::new();
    let servers = "server.4=10.0.0.6:2888:3888 server.5=10.0.0.7:2888:3888";
    volume.prepare(&[("ZOO_SERVERS", servers)], "box").unwrap();
    assert_eq!(volume.id().as_deref(), Some("5\n"));
    assert!(volume.settings().contains("clientPort=2181\n"));
}

#[test]
fn mistakes_name_the_variable() {
    let volume = TestVolume::new();
    let three = ("ZOO_SERVERS", THREE_SERVERS);
    for (given, host, prefix) in [
        (
            vec![three],
            "box",
            "$ZOO_MY_ID: not set, and no server in $ZOO_SERVERS matches host box; ",
        ),
        (vec![three], "box-9", "$ZOO_MY_ID: not set"),
        (vec![three, ("ZOO_MY_ID", "one")], "box", "$ZOO_MY_ID=one: not a whole number; "),
        (vec![("ZOO_TICK_TIME", "2s")], "box", "$ZOO_TICK_TIME: tickTime=2s: "),
        (
            vec![("ZOO_SERVERS", "server.1=a"), ("ZOO_MY_ID", "1")],
            "box",
            "$ZOO_SERVERS: server.1=a: ",
        ),
        (vec![("ZOO_CFG_EXTRA", "snapCount=many")], "box", "$ZOO_CFG_EXTRA: snapCount=many: "),
    ] {
        let error = volume.prepare(&given, host).unwrap_err();
        assert!(error.starts_with(prefix), "{given:?}: {error}");
        assert_eq!(volume.id(), None, "{given:?} left a myid file behind");
    }
    volume.prepare(&[three, ("ZOO_MY_ID", "1")], "box").unwrap();
    let error = volume.prepare(&[three, ("ZOO_MY_ID", "2")], "box").unwrap_err();
    assert!(error.starts_with("$ZOO_MY_ID=2: ") && error.contains("contains 1"), "{error}");
}

#[test]
fn a_stored_membership_survives_a_restart_only_with_reconfig_enabled() {
    let volume = TestVolume::new();
    let extra = ("ZOO_CFG_EXTRA", "reconfigEnabled=true");
    let given = [("ZOO_SERVERS", THREE_SERVERS), ("ZOO_MY_ID", "1")];
    volume.prepare(&[given[0], given[1], extra], "box").unwrap();
    let dynamic = volume.0.path().join("d/conf/zoo.cfg.dynamic.100000003");
    let members = "server.1=zk-0.zk:2888:3888:participant;2181\n\
        server.2=zk-1.zk:2888:3888:participant;2181\n";
    fs::write(&dynamic, members).unwrap();
    let kept = format!("dynamicConfigFile={}\n", dynamic.display());
    fs::write(volume.0.path().join("d/conf/zoo.cfg"), &kept).unwrap();
    volume.prepare(&[given[0], extra], "box").unwrap();
    let text = volume.settings();
    assert!(text.contains(&kept) && !text.contains("server."), "{text}");
    // Without reconfigs the variables define the members.
    volume.prepare(&[given[0]], "box").unwrap();
    assert!(volume.settings().contains("server.3="));
}

/// Goal: a pod that is missing from the list never takes another pod's ID, and a pod that is being
/// removed can still start.
#[test]
fn a_list_in_a_file_need_not_name_a_server_that_leaves() {
    let stays = TestVolume::new();
    let leaves = TestVolume::new();
    let new = TestVolume::new();
    let file = stays.0.path().join("list");
    let given = [("ZOO_SERVERS", &*format!("@{}", file.display()))];
    assert!(new.prepare(&given, "zk-2").unwrap_err().contains("list: No such file"));
    for list in [THREE_SERVERS, "\u{feff}server.1=zk-0.zk:2888:3888;2181\r\n"] {
        fs::write(&file, list).unwrap();
        stays.prepare(&given, "zk-0").unwrap();
        leaves.prepare(&given, "zk-1").unwrap();
    }
    let text = stays.settings();
    assert!(!text.contains("server.2") && text.contains("standaloneEnabled=false"), "{text}");
    assert!(leaves.settings().contains("server.3"));
    assert!(new.prepare(&given, "zk-2").unwrap_err().contains("host zk-2; add this host"));
    assert_eq!(new.id(), None);
}

#[test]
fn harmless_variables_cause_a_warning_and_change_nothing() {
    for base in
        ["ZOO_TICK_TIME=500".to_owned(), format!("ZOO_TICK_TIME=500|ZOO_SERVERS={THREE_SERVERS}")]
    {
        let volume = TestVolume::new();
        volume.prepare_from(&base).unwrap();
        volume.store("d/zk-agent/identity");
        let expected = volume.settings();
        for variable in [
            "ZOOKEEPER_SERVERS=zk:2181",
            "ZOOKEEPER_SERVERS=a:2181,b:2181",
            "ZOOKEEPER_QUORUM=a,b,c",
            "ZOOKEEPER_PASSWORD=hidden",
            "ZOOKEEPER_TLS_SKIP_VERIFY=true",
            "ZOOKEEPER_TICK_TIME=700",
            "ZOOKEEPER_SERVER_ID=2",
            "ZOOKEEPER_DATA_DIR=/elsewhere",
            "ZOOKEEPER_MAX_SESSION_TIMEOUT=30s",
            "ZOO_TICK_TIME_FILE=/missing",
            "ZOO_MY_IP=127.0.0.1",
            "ZOO_LOG_LEVEL=verbose",
            "ZOO_CFG_dataDir=/a",
            "ZOO_ENABLE_ADMIN_SERVER=maybe",
            "KAFKA_OPTS=-Djava.security.auth.login.config=/kafka -Dzookeeper.ssl.protocol=TLSv1.3",
        ] {
            let remarks =
                volume.prepare_from(&format!("{base}|{variable}")).unwrap().warnings.concat();
            assert!(remarks.contains(variable.split('=').next().unwrap()), "{variable}: {remarks}");
            assert!(!remarks.contains("hidden"), "{remarks}");
            assert_eq!(volume.settings(), expected, "{variable}");
        }
    }
}

#[test]
fn a_variable_is_refused_only_while_the_server_lacks_what_it_asks_for() {
    const LOGIN: &str = "ZOO_ENABLE_AUTH=yes|ZOO_SERVER_USERS=ann|ZOO_SERVER_PASSWORDS=hidden";
    const ENFORCED: &str = "ZOO_CFG_EXTRA=enforce.auth.enabled=true enforce.auth.schemes=digest";
    let members = &*format!("ZOO_SERVERS={THREE_SERVERS}");
    for (variable, remedy) in [
        ("ZOOKEEPER_SASL_ENABLED=true", Some(LOGIN)),
        ("ZOO_ENABLE_AUHT=yes", Some(LOGIN)),
        ("ALLOW_ANONYMOUS_LOGIN=no", Some(ENFORCED)),
        ("ZOO_ENABLE_AUTH_=\"yes\"", Some(LOGIN)),
        ("ZOO_AUTH_ENABLED=enabled", Some(LOGIN)),
        ("ZOOKEEPER_REQUIRE_CLIENT_AUTH_SCHEME=sasl", Some(LOGIN)),
        ("ZOO_ENABLE_ADMIN_SERVER=\"no\"|ZOO_CFG_EXTRA=admin.serverAddress=0.0.0.0", None),
        ("KAFKA_OPTS=-Djava.security.auth.login.config=/missing|ZOOKEEPER_CLIENT_PORT=2181", None),
        ("ZOO_SERVER=\"server.1=a:2888:3888;2181 server.2=b:2888:3888;2181\"", Some(members)),
        ("ZOO_SERVER=zk1", Some(members)),
        ("ZOO_CFG_server_2=a:1:2", Some(members)),
        ("ZOOKEEPER_SERVERS=a:2181,b:2181", Some(members)),
        ("ZOO_MYID=1", Some("ZOO_MY_ID=1")),
        ("ZOO_CFG_dataDir=/a", None),
        ("ZOO_TLS_ENABLE=yes", None),
        ("ZOO_TLS_QUORUM_ENABLED=TRUE", None),
        ("ZOOKEEPER_SECURE_CLIENT_PROT=2281", None),
        ("ZOOKEEPER_SSL_QUORUM=ture", None),
        ("ZOOKEEPER_SSL_QUORUM=false|ZOO_CFG_sslQuorum=true", None),
        ("ZOO_RECONFIG_ENABLED=ture", None),
    ] {
        let volume = TestVolume::new();
        let refusal = volume.prepare_from(variable).expect_err(variable);
        assert!(refusal.contains(variable.split('=').next().unwrap()), "{variable}: {refusal}");
        if let Some(remedy) = remedy {
            volume.prepare_from(&format!("{variable}|{remedy}")).unwrap();
        }
    }
}

#[test]
fn confluents_directories_never_hide_existing_data() {
    for (role, suffix, file) in [
        (DirectoryRole::Data, "DATA_DIR", "identity"),
        (DirectoryRole::Log, "DATA_LOG_DIR", "log-1"),
    ] {
        let volume = TestVolume::new();
        let [default, named] = ["default", "named"].map(|name| volume.0.path().join(name));
        let choose = || {
            let variables = [(format!("ZOOKEEPER_{suffix}"), named.display().to_string())];
            let mut requested =
                EnvironmentSettings::from_variables(&variables.into(), &[]).unwrap();
            let chosen = directories::choose_one(&mut requested, role, default.to_str().unwrap());
            chosen.map(|chosen| (chosen, requested.warnings.len()))
        };
        assert_eq!(choose(), Ok((named.clone(), 0)));
        volume.store(&format!("default/zk-agent/{file}"));
        volume.store("named/zk-agent/lock");
        let remedy = format!("replace this variable with ZOO_{suffix}={}", default.display());
        assert!(choose().unwrap_err().contains(&remedy));
        volume.store(&format!("named/zk-agent/{file}"));
        assert_eq!(choose(), Ok((named.clone(), 1)));
    }
}

#[test]
fn javas_log_levels_are_translated() {
    let volume = TestVolume::new();
    for (given, level) in [("FATAL", "error"), ("ALL", "trace"), ("WARNING", "warn")] {
        volume.prepare(&[("ZOO_LOG_LEVEL", given)], "box").unwrap();
        assert!(volume.settings().contains(&format!("\nagent.logLevel={level}\n")), "{given}");
    }
}

#[test]
fn an_admin_port_on_loopback_comes_with_a_hint() {
    for switch in ["ZOO_ADMINSERVER_ENABLED=true", "ZOO_ENABLE_ADMIN_SERVER=yes"] {
        let remarks =
            |given: &str| TestVolume::new().prepare_from(given).unwrap().warnings.concat();
        assert!(remarks(switch).contains("admin.serverAddress=0.0.0.0"));
        assert_eq!(remarks(&format!("{switch}|ZOO_CFG_EXTRA=admin.serverAddress=127.0.0.1")), "");
    }
}

#[test]
fn a_requested_certificate_check_is_not_dropped() {
    const TLS: &str = "ZOO_TLS_CLIENT_ENABLE=yes|ZOO_TLS_CLIENT_KEYSTORE_FILE=/k|\
        ZOO_TLS_CLIENT_TRUSTSTORE_FILE=/t";
    for (variables, reason) in [
        ("ZOO_TLS_CLIENT_AUTH=none|ZOO_CFG_SSL_CLIENTAUTH=need", "a stricter value"),
        ("ZOOKEEPER_SSL_CLIENT_AUTH=want|ZOO_CFG_SSL_CLIENTAUTH=need", "a stricter value"),
        ("ZOO_TLS_CLIENT_CRL_FILE=/c", "without ssl.crlFile"),
    ] {
        let refusal = TestVolume::new().prepare_from(&format!("{TLS}|{variables}")).unwrap_err();
        assert!(refusal.contains(reason), "{variables}: {refusal}");
    }
    TestVolume::new().prepare_from("ZOO_TLS_CLIENT_CRL_FILE=/c").unwrap();
}

#[test]
fn a_misspelled_login_switch_is_checked_against_a_mounted_file() {
    let volume = TestVolume::new();
    volume.store("c/zoo.cfg");
    for required in [false, true] {
        let data = volume.0.path().join("d");
        let text = format!("dataDir={}\nsessionRequireClientSASLAuth={required}\n", data.display());
        fs::write(volume.0.path().join("c/zoo.cfg"), text).unwrap();
        assert_eq!(volume.prepare_from("ZOO_ENABLE_AUHT=yes").is_ok(), required);
    }
}

#[test]
fn a_mistake_in_the_metrics_address_does_not_expose_the_port() {
    for variable in [
        "ZOO_CFG_METRICSPROVIDER_HTTPHOST=\"127.0.0.1\"",
        "ZOO_CFG_EXTRA=metricsProvider.httphost=127.0.0.1",
    ] {
        let prepare = |switch: &str| {
            TestVolume::new()
                .prepare_from(&format!("{variable}|ZOO_ENABLE_PROMETHEUS_METRICS={switch}"))
        };
        assert!(prepare("yes").unwrap_err().contains("metricsProvider.httpHost"), "{variable}");
        prepare("no").unwrap();
    }
}

#[test]
fn the_options_of_java_env_apply() {
    for (file, script) in [
        ("c/java.env", "ulimit -n 8192\nexport SERVER_JVMFLAGS=\"$SERVER_JVMFLAGS LOGIN\""),
        ("c/zookeeper-env.sh", "\u{feff}JVMFLAGS='LOGIN'\r\n"),
        ("c/java.env", "A='LOGIN'; JVMFLAGS=\"$UNSET $A\"; SERVER_JVMFLAGS=-Xmx1g"),
        ("c/java.env", "export JAVA_TOOL_OPTIONS=\"LOGIN\""),
        ("c/java.env", "JVMFLAGS=@$ZOOCFGDIR/../options"),
        ("c/java.env", "JVMFLAGS=$JAVA_OPTS"),
        ("e/java.env", "JVMFLAGS='LOGIN'"),
    ] {
        let options = format!("{JAAS_OPTION} {LOGIN_OPTION}");
        let volume = TestVolume::new();
        volume.write("jaas", JAAS);
        volume.write("options", &options);
        volume.write(file, &script.replace("LOGIN", &options));
        let directory = &file[..1];
        let given =
            format!("JAVA_OPTS={options}|ZOOCFGDIR=~/{directory}|SERVER_JVMFLAGS=-DmaxCnxns=7");
        let applied = applied_with_scripts(&volume, &given);
        assert!(applied.requires_login(), "{script}");
        assert_eq!(applied.value("maxCnxns"), Some("7"), "{script}");
    }
}

/// Returns the settings of a server whose scripts have added to `SERVER_JVMFLAGS`.
fn applied_with_scripts(volume: &TestVolume, given: &str) -> ConfigWithJavaOptions {
    let prepared = volume.prepare_from(given).unwrap();
    let variables = [(java_env::SERVER_FLAGS.to_owned(), prepared.server_flags.unwrap())];
    ConfigWithJavaOptions::read(&prepared.config, &variables.into()).unwrap()
}

#[test]
fn the_environment_overrides_java_env_unless_that_drops_a_protection() {
    let volume = TestVolume::new();
    volume.write("c/java.env", "JVMFLAGS=-DmaxCnxns=1");
    let applied = applied_with_scripts(&volume, "SERVER_JVMFLAGS=-DmaxCnxns=2");
    assert_eq!(applied.value("maxCnxns"), Some("2"));

    let off = LOGIN_OPTION.replace("true", "false");
    for (scripted, given) in [
        (LOGIN_OPTION, format!("JVMFLAGS={off}")),
        (&off, format!("JAVA_TOOL_OPTIONS={LOGIN_OPTION}")),
    ] {
        volume.write("c/java.env", &format!("JVMFLAGS={scripted}"));
        assert!(volume.prepare_from(&given).unwrap_err().contains("disagree about sessionRequire"));
    }
}

#[test]
fn a_script_that_is_not_understood_stops_the_start() {
    for line in [". $ZOOCFGDIR/hidden.sh", "JVMFLAGS=$(sh hidden.sh)", "A=-Dzookeeper.a=hidden"] {
        for name in ["java.env", "zookeeper-env.sh"] {
            let volume = TestVolume::new();
            volume.write(&format!("c/{name}"), &format!("# Options\n{line}\n"));
            let refusal = volume.prepare_from("SERVER_JVMFLAGS=-Xmx1g").unwrap_err();
            assert!(refusal.contains(&format!("c/{name}:2: ")), "{refusal}");
            assert!(
                refusal.contains("SERVER_JVMFLAGS") && !refusal.contains("hidden"),
                "{refusal}"
            );
            assert_eq!(volume.id(), None);
        }
    }
}

#[test]
fn a_script_cannot_select_another_file_unnoticed() {
    let volume = TestVolume::new();
    volume.write("c/zookeeper-env.sh", "ZOOCFG=secure.cfg");
    volume.write("c/secure.cfg", "dataDir=~/d\nclientPort=2181\n");
    let remedy = volume.expand("ZOOCFG=~/c/secure.cfg");
    assert!(volume.prepare_from("").unwrap_err().contains(&remedy));
    assert!(volume.prepare_from(&remedy).unwrap().config.ends_with("secure.cfg"));
}

#[test]
fn a_script_cannot_select_other_scripts_unnoticed() {
    let volume = TestVolume::new();
    volume.write("c/zookeeper-env.sh", &volume.expand("ZOOCFGDIR=~/e"));
    volume.write("e/java.env", "JVMFLAGS=-DmaxCnxns=1");
    volume.write("e/zoo.cfg", "dataDir=~/d\nclientPort=2181\n");
    assert!(
        volume
            .prepare_from("ZOOCFG=~/e/zoo.cfg")
            .unwrap_err()
            .contains(&volume.expand("ZOOCFGDIR=~/e"))
    );
    let given = "ZOOCFGDIR=~/e|ZOOCFG=~/e/zoo.cfg";
    assert_eq!(applied_with_scripts(&volume, given).value("maxCnxns"), Some("1"));

    volume.write("c/java.env", "JVMFLAGS=-Dzookeeper.skipACL=yes");
    assert!(volume.prepare_from(given).unwrap_err().contains("selects another directory"));
}

#[test]
fn a_missing_option_file_in_a_script_stops_the_start() {
    for option in ["@$ZOOKEEPER_PREFIX/jvm.options", "-XX:VMOptionsFile=jvm.options"] {
        let volume = TestVolume::new();
        volume.write("c/java.env", &format!("\nSERVER_JVMFLAGS={option}"));
        assert!(
            volume.prepare_from("").unwrap_err().contains("java.env:2: this line names a file")
        );
    }
}

#[test]
fn a_selected_file_cannot_drop_the_users() {
    let config =
        |text: &str| ConfigWithJavaOptions::of(text.as_bytes(), &EnvVariables::new()).unwrap();
    let previous = config("java.security.auth.login.config=/jaas");
    assert_eq!(config("").dropped_lines(&previous), ["java.security.auth.login.config=/jaas"]);
    assert_eq!(config("sasl.users=/users").dropped_lines(&previous), [""; 0]);
}

#[test]
fn option_files_in_kafka_opts_are_applied_or_reported_once() {
    let volume = TestVolume::new();
    let file = volume.0.path().join("jvm.options");
    let given = format!("ZOOKEEPER_CLIENT_PORT=2181|KAFKA_OPTS=@{}", file.display());
    let warnings = volume.prepare_from(&given).unwrap().warnings.concat();
    assert_eq!(warnings.matches("jvm.options").count(), 1, "{warnings}");
    fs::write(&file, "-Dzookeeper.maxCnxns=7").unwrap();
    volume.prepare_from(&given).unwrap();
    assert!(volume.settings().contains("\nmaxCnxns=7\n"));
}

#[test]
fn an_unusable_option_in_java_env_stops_the_start() {
    let volume = TestVolume::new();
    volume.write("c/java.env", &format!("JVMFLAGS={JAAS_OPTION}"));
    let refusal = volume.prepare_from("").unwrap_err();
    assert!(refusal.contains("/jaas") && refusal.contains("java.env"), "{refusal}");
}

#[test]
fn every_variable_that_reaches_java_is_checked() {
    const LOGIN: &str = "-Dzookeeper.enforce.auth.enabled=true -Dzookeeper.enforce.auth.schemes=ip";
    for (name, reaches_java) in [
        ("KAFKA_HEAP_OPTS", true),
        ("KAFKA_JVM_PERFORMANCE_OPTS", true),
        ("KAFKA_GC_LOG_OPTS", true),
        ("KAFKA_JMX_OPTS", true),
        ("KAFKA_LOG4J_OPTS", true),
        ("JAVA_OPTS", false),
    ] {
        let volume = TestVolume::new();
        volume.write("options", LOGIN);
        for flags in [LOGIN, "@~/options", &format!("'{LOGIN}'")] {
            let refusal = volume.prepare(&[(name, flags)], "box").err();
            assert_eq!(
                refusal.map(|text| text.contains(name)),
                reaches_java.then_some(true),
                "{name}"
            );
            volume.prepare(&[(name, flags), ("SERVER_JVMFLAGS", LOGIN)], "box").unwrap();
        }
        let harmless = [(name, "-Xmx1g -Djute.maxbuffer=4M -javaagent:/a.jar=hidden")];
        let warnings = volume.prepare(&harmless, "box").unwrap().warnings.concat();
        assert_eq!(warnings.contains("jute.maxbuffer"), reaches_java, "{warnings}");
        assert_eq!(warnings.contains("no JMX"), reaches_java, "{warnings}");
        assert!(!warnings.contains("hidden"), "{warnings}");
    }
}

#[test]
fn zoocfgdir_and_zoocfg_select_the_file() {
    for (given, expected) in [
        ("ZOOCFGDIR=~/e", "e/zoo.cfg"),
        ("ZOOCFG=own.cfg", "c/own.cfg"),
        ("ZOOCFGDIR=~/e|ZOOCFG=own.cfg", "e/own.cfg"),
        ("ZOOCFG=~/e/own.cfg", "e/own.cfg"),
        ("ZOOCFGDIR=~/missing", "d/conf/zoo.cfg"),
    ] {
        let volume = TestVolume::new();
        for file in ["e/zoo.cfg", "e/own.cfg", "c/own.cfg"] {
            volume.write(file, "dataDir=~/other\nclientPort=2182\n");
        }
        assert_eq!(volume.prepare_from(given).unwrap().config, volume.0.path().join(expected));
    }
}

/// Returns the volume of a server that has run with the variables `given`.
fn used_volume(given: &str) -> TestVolume {
    let volume = TestVolume::new();
    volume.prepare_from(given).unwrap();
    volume.store("d/zk-agent/identity");
    volume.store("l/zk-agent/log-1");
    volume
}

#[test]
fn a_selected_file_that_would_hide_data_is_refused() {
    let volume = used_volume("");
    let remedy = volume.expand("set dataDir=~/d and dataLogDir=~/l in the file");
    // The second round checks a server that has already used the file.
    for _ in 0..2 {
        for directories in ["dataDir=~/other", "dataDir=~/other\ndataLogDir=~/l", "dataDir=~/d"] {
            volume.write("e/zoo.cfg", &format!("{directories}\nclientPort=2182\n"));
            let refusal = volume.prepare_from("ZOOCFGDIR=~/e").unwrap_err();
            assert!(refusal.contains(&remedy), "{refusal}");
        }
        volume.write("e/zoo.cfg", "\u{feff}dataDir=~/d/\r\ndataLogDir=~/l\r\nclientPort=2182\r\n");
        assert!(volume.prepare_from("ZOOCFGDIR=~/e").unwrap().config.ends_with("e/zoo.cfg"));
    }
}

#[test]
fn a_selected_file_must_keep_members_and_protections_at_its_first_use() {
    const BASE: &str = "dataDir=~/d\ndataLogDir=~/l\nclientPort=2181\n";
    const MEMBERS: &str = "server.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4\n";
    for (previous, selected, missing) in [
        (DIGEST_LOGIN, &*DIGEST_LOGIN.replace("true", "false"), "enforce.auth.enabled=true"),
        ("audit.enable=true", "", "audit.enable=true"),
        ("", "skipACL=yes", "skipACL=no"),
        (MEMBERS, "", "server.1=127.0.0.1:1:2 server.2=127.0.0.1:3:4"),
        (MEMBERS, "server.1=127.0.0.1:1:2;2181", "server.2=127.0.0.1:3:4"),
    ] {
        for default in ["d/conf/zoo.cfg", "c/zoo.cfg"] {
            let volume = used_volume("");
            volume.write(default, &format!("{BASE}{previous}"));
            let prepare = |lines: &str| {
                volume.write("e/zoo.cfg", &format!("{BASE}{selected}\n{lines}"));
                volume.prepare_from("ZOOCFGDIR=~/e")
            };
            // A refusal does not count as a use.
            for _ in 0..2 {
                let refusal = prepare("").unwrap_err();
                assert!(refusal.ends_with(&format!("selected file: {missing}")), "{refusal}");
            }
            prepare(&missing.replace(' ', "\n")).unwrap();
            prepare("").unwrap();
        }
    }
}

#[test]
fn a_server_that_has_lost_its_selected_file_is_refused() {
    for data in ["d", "v/zk"] {
        let volume = TestVolume::new();
        volume.write("e/zoo.cfg", &format!("dataDir=~/{data}\nclientPort=2181\n"));
        volume.prepare_from("ZOOCFGDIR=~/e").unwrap();
        volume.store(&format!("{data}/zk-agent/identity"));
        fs::remove_file(volume.expand("~/e/zoo.cfg")).unwrap();
        assert!(volume.prepare_from("ZOOCFGDIR=~/e").unwrap_err().contains("does not exist"));
        volume.prepare_from("").unwrap();
    }
}

#[test]
fn a_stored_copy_of_the_selected_file_locates_the_data() {
    let volume = TestVolume::new();
    volume.store("v/zk-agent/identity");
    volume.store("l/zk-agent/log-1");
    // The data directory has moved since the copy was written.
    volume.write("v/conf/selected.cfg", "dataDir=~/before\ndataLogDir=~/l\nclientPort=2181\n");
    let remedy = volume.expand("set dataDir=~/v and dataLogDir=~/l in the file");
    for directory in ["other", "v"] {
        volume.write("e/zoo.cfg", &format!("dataDir=~/{directory}\nclientPort=2181\n"));
        assert!(volume.prepare_from("ZOOCFGDIR=~/e").unwrap_err().contains(&remedy));
    }
    volume.write("e/zoo.cfg", "dataDir=~/v\ndataLogDir=~/l\nclientPort=2181\n");
    assert!(volume.prepare_from("ZOOCFGDIR=~/e").unwrap().config.ends_with("e/zoo.cfg"));
}

#[test]
fn a_selected_file_applies_once_the_data_has_moved() {
    let volume = used_volume("");
    volume.write("e/zoo.cfg", "dataDir=~/other\ndataLogDir=~/l\nclientPort=2181\n");
    fs::rename(volume.expand("~/d"), volume.expand("~/other")).unwrap();
    assert!(volume.prepare_from("ZOOCFGDIR=~/e").unwrap().config.ends_with("e/zoo.cfg"));
}

#[test]
fn a_server_that_has_used_its_selected_file_ignores_the_data_of_a_neighbor() {
    let volume = used_volume("");
    volume.write("e/zoo.cfg", "dataDir=~/v\nclientPort=2181\n");
    volume.store("v/zk-agent/identity");
    assert!(volume.prepare_from("ZOOCFGDIR=~/e").unwrap_err().contains("would hide"));
    volume.store("v/conf/selected.cfg");
    volume.prepare_from("ZOOCFGDIR=~/e").unwrap();
}

#[test]
fn unsupported_member_variables_stop_only_a_new_server_with_another_id() {
    for members in ["SERVER_COUNT=3", "SERVERS=a,b,c", "ZOOKEEPER_SERVER_1=a:2888:3888"] {
        let second = format!("{members}|MYID=2");
        let volume = TestVolume::new();
        assert!(volume.prepare_from(&second).unwrap_err().contains("$MYID"));
        assert_eq!(volume.id(), None);
        let explicit = TestVolume::new().prepare_from(&format!("{second}|ZOO_MY_ID=1"));
        for prepared in
            [explicit, volume.prepare_from(members), used_volume("").prepare_from(&second)]
        {
            assert!(prepared.unwrap().warnings.concat().contains("indicates an ensemble"));
        }
    }
    let single = "SERVER_ID=2|SERVER_COUNT=1|SERVERS=a|BOOTSTRAP_SERVERS=a:9092,b:9092";
    assert!(TestVolume::new().prepare_from(single).unwrap().warnings.is_empty());
}

#[test]
fn a_member_with_a_misplaced_mount_is_refused() {
    let volume = TestVolume::new();
    volume.store("v/data/version-2/snapshot.0");
    volume.store("v/data/version-2/currentEpoch");
    volume.write("v/data/myid", "2");
    assert!(volume.prepare_from("ZOO_MY_ID=2").unwrap_err().contains("currentEpoch indicates"));
    volume.prepare_from("ZOO_MY_ID=7").unwrap();
    volume.store("c/zoo.cfg/file");
    assert!(volume.prepare_from("ZOO_MY_ID=7").unwrap_err().contains("the missing file"));
}

#[test]
fn a_single_server_runs_standalone_with_any_id() {
    for given in ["ZOOKEEPER_SERVER_ID=2", "ZOO_MY_ID=0", "ZOO_SERVER_ID=1001|BUILT=12:30:45"] {
        let volume = TestVolume::new();
        for given in [given, given, ""] {
            let warnings = volume.prepare_from(given).unwrap().warnings.concat();
            assert!(warnings.contains("runs standalone"), "{given}: {warnings}");
        }
    }
}

#[test]
fn a_member_without_a_server_list_is_refused() {
    for given in [
        "ZOO_STANDALONE_ENABLED=false",
        "ZOO_PEER_TYPE=observer",
        "ZOO_RECONFIG_ENABLED=yes",
        "ZOO_SERVERS=zk1",
        "ZOOKEEPER_SERVERS=a:2181,b:2181",
        "ZK_SERVERS=a:2888:3888",
        "ZK_REPLICAS=3",
        "ZOOKEEPER_SERVER_3_ENDPOINT=c",
        "ZOOCFGDIR=~/missing",
        "PEER=server.1=a:2888:3888",
    ] {
        let volume = TestVolume::new();
        volume.store("d/version-2/snapshot.0");
        volume.prepare_from(&format!("ZOO_MY_ID=2|{given}")).expect_err(given);
        assert_eq!(volume.id(), None);
    }
    for file in [
        "d/conf/zoo.cfg",
        "c/zoo.cfg.dynamic",
        "d/zk-agent/members",
        "d/version-2/currentEpoch",
        "mounted.cfg",
        "v/zoo.cfg",
        "v/conf/zoo.cfg",
    ] {
        let volume = TestVolume::new();
        volume.write(file, &THREE_SERVERS.replace(' ', "\n"));
        let refusal = volume.prepare_from("ZOO_MY_ID=2").unwrap_err();
        assert!(refusal.contains(&format!("{file} indicates an ensemble")), "{refusal}");
    }
}

#[test]
fn an_inaccessible_file_is_not_treated_as_missing() {
    for name in ["zoo.cfg", "java.env"] {
        let volume = TestVolume::new();
        volume.store("c/other");
        // Unlike a file mode, a symbolic link to itself also stops root.
        std::os::unix::fs::symlink(name, volume.0.path().join("c").join(name)).unwrap();
        assert!(volume.prepare(&[], "box").unwrap_err().contains("cannot read"), "{name}");
    }
}

#[test]
fn a_variable_that_the_shell_discarded_is_restored() {
    let volume = TestVolume::new();
    let copy = "PRESERVED_ZOO_CFG_4lw_commands_whitelist=ZOO_CFG_4lw.commands.whitelist=ruok";
    volume.prepare_from(copy).unwrap();
    assert!(volume.settings().contains("whitelist=ruok"));
    volume.prepare_from(&format!("{copy}|ZOO_CFG_4lw.commands.whitelist=mntr")).unwrap();
    assert!(volume.settings().contains("whitelist=mntr"));
}

#[test]
fn an_unused_file_stops_the_start_only_for_members_or_a_protection() {
    let volume = TestVolume::new();
    let applied = ConfigWithJavaOptions::of(b"dataDir=/d\n", &EnvVariables::new()).unwrap();
    let check = |text: &str| {
        fs::write(volume.0.path().join("zoo.cfg"), text).unwrap();
        ignored_variables::check_unused_file(volume.0.path(), &applied)
    };
    assert!(check("tickTime=500\n").unwrap().unwrap().contains("has no effect"));
    assert!(check("sessionRequireClientSASLAuth=true\n").unwrap_err().contains("ZOO_CONF_DIR="));
    assert!(check(&THREE_SERVERS.replace(' ', "\n")).unwrap_err().contains("server.N"));
}

#[test]
fn the_health_check_follows_the_configured_port() {
    let volume = TestVolume::new();
    let mut variables = EnvVariables::new();
    for (name, directory) in [("ZOO_CONF_DIR", "c"), ("ZOO_DATA_DIR", "d")] {
        variables.insert(name.to_owned(), volume.0.path().join(directory).display().to_string());
    }
    volume.prepare_from("ZOOKEEPER_CLIENT_PORT=22181").unwrap();
    assert_eq!(health::target_options(&variables).unwrap(), ["--servers", "localhost:22181"]);
    volume.store("c/zoo.cfg");
    fs::write(volume.0.path().join("c/zoo.cfg"), "dataDir=/d\nsecureClientPort=2281\n").unwrap();
    assert_eq!(health::target_options(&variables).unwrap(), ["--admin", "/d/run/health.sock"]);
    variables.insert("RUNTIME_DIRECTORY".to_owned(), "/run".to_owned());
    assert_eq!(health::target_options(&variables).unwrap(), ["--admin", "/run/health.sock"]);
    variables.insert("ZKCTL_SERVERS".to_owned(), "localhost:7".to_owned());
    assert_eq!(health::target_options(&variables), None);
}
