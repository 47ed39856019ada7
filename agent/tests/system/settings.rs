//! Tests which settings in `zoo.cfg` are applied, which cause a warning, and which are refused.

use std::path::PathBuf;

use zk_agent::settings::{ServerSettings, SettingsSource, Word, load};

use crate::support::ConfigDir;

const BASE: &str = "dataDir=/data\nclientPort=2181\n";

fn of(more: &str) -> Result<ServerSettings, String> {
    ConfigDir::new().load(&format!("{BASE}{more}"))
}

fn warnings(settings: &ServerSettings) -> Vec<String> {
    let text = |w: &zk_agent::settings::SettingWarning| format!("{}: {}", w.key, w.text);
    settings.warnings.iter().map(text).collect()
}

#[test]
fn defaults_match_zookeeper() {
    let settings = of("").unwrap();
    assert_eq!(settings.data_dir, PathBuf::from("/data"));
    assert_eq!(settings.log_dir, PathBuf::from("/data"));
    assert_eq!(settings.client_address.to_string(), "[::]:2181");
    assert_eq!(settings.limits.connections_per_ip_max, 60);
    assert_eq!(settings.core.tick_ms, 3000);
    assert_eq!(settings.core.session_timeout_min_ms, 6000);
    assert_eq!(settings.core.session_timeout_max_ms, 60_000);
    assert_eq!(settings.core.request_bytes_max, 0xf_ffff);
    assert_eq!(settings.disk.snapshot_retention, Some(3));
    assert!(settings.disk.sync);
    assert!(settings.whitelist.allows(Word::Srvr) && !settings.whitelist.allows(Word::Ruok));
    assert_eq!(settings.core.password_digest.unwrap()(b"super:test"), {
        "D/InIHSb7yEEbrWz8b9l71RjZJU="
    });
    assert_eq!(warnings(&settings), [""; 0]);
}

#[test]
fn a_server_without_a_configuration_file_listens_on_loopback() {
    let source = SettingsSource { state_dir: Some("/state".into()), ..SettingsSource::default() };
    let settings = load(&source).unwrap();
    assert_eq!(settings.client_address.to_string(), "127.0.0.1:2181");
    assert_eq!(settings.data_dir, PathBuf::from("/state"));
    assert_eq!(settings.limits.connections_per_ip_max, 0);
}

/// Lines that follow `BASE`, each with the error that it causes.
const REFUSED: &[(&str, &str)] = &[
    ("tickTime=abc", "zoo.cfg:3: tickTime=abc: not a whole number; use digits only"),
    ("tickTime=0", "zoo.cfg:3: tickTime=0: out of range; use a number from 1 to 107374182"),
    ("\n# x\ntickTme=2000", "zoo.cfg:5: tickTme=2000: no such key; did you mean tickTime?"),
    ("clientPort=70000", "zoo.cfg:3: clientPort=70000: out of range; use a number from 0 to 65535"),
    ("syncEnabled=yes", "zoo.cfg:3: syncEnabled=yes: neither true nor false; use true or false"),
    (
        "snapshotSizeFactor=big",
        "zoo.cfg:3: snapshotSizeFactor=big: not a number; use a decimal such as 0.33",
    ),
    (
        "minSessionTimeout=9\nmaxSessionTimeout=8",
        "zoo.cfg:3: minSessionTimeout=9: the minimum timeout 9 is above the maximum 8; make sure \
         that minSessionTimeout <= maxSessionTimeout",
    ),
    (
        "maxSessionTimeout=8",
        "zoo.cfg:3: maxSessionTimeout=8: the minimum timeout 6000 is above the maximum 8; make \
         sure that minSessionTimeout <= maxSessionTimeout",
    ),
    (
        "DigestAuthenticationProvider.digestAlg=ROT13",
        "zoo.cfg:3: DigestAuthenticationProvider.digestAlg=ROT13: no such algorithm; use SHA1, \
         MD5, SHA-256, SHA-384, SHA-512 or SHA3-256",
    ),
    (
        "clientPortAddress=unknown..invalid",
        "zoo.cfg:3: clientPortAddress=unknown..invalid: the name unknown..invalid does not \
         resolve; use an address of this host, or omit the address to listen on all interfaces",
    ),
    (
        "autopurge.purgeInterval=often",
        "zoo.cfg:3: autopurge.purgeInterval=often: not a duration; use a number of hours, or a \
         value such as 30m, 12h or 1d",
    ),
    (
        "ioThreads=0",
        "zoo.cfg:3: ioThreads=0: invalid number of threads; use `auto` or a number from 1 to 64",
    ),
    (
        "agent.logLevel=loud",
        "zoo.cfg:3: agent.logLevel=loud: unknown log level; use off, error, warn, info, debug or \
         trace",
    ),
    (
        "sessionRequireClientSASLAuth=true",
        "zoo.cfg:3: sessionRequireClientSASLAuth=true: no client can authenticate with SASL; \
         define users with java.security.auth.login.config=/path or sasl.users=/path",
    ),
    (
        "enforce.auth.enabled=true",
        "zoo.cfg:3: enforce.auth.enabled=true: no schemes are configured; list the schemes, as in \
         enforce.auth.schemes=digest",
    ),
    (
        "enforce.auth.enabled=true\nenforce.auth.schemes=digest,sasl",
        "zoo.cfg:4: enforce.auth.schemes=digest,sasl: the scheme sasl is not available; define \
         users with java.security.auth.login.config=/path or sasl.users=/path",
    ),
    (
        "connection_throttle_drop_increase=2",
        "zoo.cfg:3: connection_throttle_drop_increase=2: not a fraction; use a number from 0 to 1",
    ),
    (
        "server.1=a:2888",
        "zoo.cfg:3: server.1=a:2888: does not have the form host:port:port\
          [:role][;[host:]port]; correct the line, as in server.1=zk1:2888:3888",
    ),
    (
        "weight.1=heavy",
        "zoo.cfg:3: weight.1=heavy: has a weight that is not a number from 0 to \
          4294967295; correct the line",
    ),
    (
        "x=\\u12",
        "zoo.cfg: config file: line 3: \\u needs four hexadecimal digits; write \\\\ \
          for a backslash",
    ),
    (
        "dataDir=",
        "zoo.cfg:3: dataDir=: not set; set it to the directory for snapshots and transaction logs",
    ),
];

#[test]
fn each_refusal_names_line_value_and_remedy() {
    for (text, expected) in REFUSED {
        let refusal = of(text).expect_err(text);
        assert_eq!(&refusal, expected);
    }
}

#[test]
fn a_missing_or_empty_file_is_refused() {
    let source =
        SettingsSource { file: Some("/no/such/zoo.cfg".into()), ..SettingsSource::default() };
    let refusal = load(&source).unwrap_err().to_string();
    assert!(refusal.starts_with("/no/such/zoo.cfg: config file: there is no such"), "{refusal}");
    let dir = ConfigDir::new();
    let source = dir.source("dataDir=/data");
    let refusal = load(&source).unwrap_err();
    assert_eq!(refusal.remedy, "add clientPort=2181, or secureClientPort=2281 for TLS");
    let dir = ConfigDir::new();
    let source = dir.source("clientPort=2181");
    let refusal = load(&source).unwrap_err();
    assert_eq!(refusal.setting, "dataDir");
}

#[test]
fn keys_without_effect_are_named_with_the_reason() {
    let settings = of(
        "serverCnxnFactory=x\naudit.enable=true\nagent.logLevel=warn\nadmin.enableServer=false\n\
         enableEagerACLCheck=true\nssl.keyStore.location=/k\nmetricsProvider.className=y\nfoo.bar=1\n\
         zookeeper.snapCount=5\nenforceQuota=yes\nforceSync=no\nskipACL=yes\n\
         4lw.commands.whitelist=ruok,nope\nauthProvider.1=org.example.Mine\n",
    );
    let expected = [
        "4lw.commands.whitelist: unknown four-letter words: nope",
        "audit.enable: successful operations are not logged, because agent.logLevel is below info",
        "authProvider.1: has no effect: this class is not known here; no client can authenticate \
         with its scheme, and ACLs that use that scheme match no client",
        "enableEagerACLCheck: has no effect yet: permissions are checked by the leader",
        "enforceQuota: is off: only the value `true` turns it on",
        "foo.bar: has no effect: unknown key",
        "forceSync: acknowledged writes can be lost in a power failure",
        "metricsProvider.className: has no effect: zk-agent cannot load a Java class; use /metrics \
         on the admin port instead",
        "serverCnxnFactory: has no effect: specific to ZooKeeper's Java implementation",
        "skipACL: ACLs are not checked, so every client has full access",
        "ssl.keyStore.location: has no effect: no client port accepts TLS; set \
         secureClientPort=2281",
        "zookeeper.snapCount: has no effect; in a configuration file, write snapCount",
    ];
    let mut warnings = warnings(&settings.unwrap());
    warnings.sort();
    assert_eq!(warnings, expected);
}

#[test]
fn boolean_settings_keep_zookeepers_parsing_quirks() {
    let with = |text: &str| of(text).unwrap();
    assert!(with("skipACL=yes").core.skip_acl);
    assert!(!with("skipACL=true").core.skip_acl);
    assert!(!with("skipACL=Yes").core.skip_acl);
    assert!(!with("forceSync=no").disk.sync);
    assert!(with("forceSync=false").disk.sync);
    assert!(with("enforceQuota=TRUE").core.enforce_quota);
    assert!(!with("enforceQuota=1").core.enforce_quota);
    assert!(!with("digest.enabled=").core.digest_enabled);
    assert_eq!(with("snapCount=1").core.snapshot_txns, 2);
    assert_eq!(with("maxCnxns=-5").limits.connections_max, 0);
    assert_eq!(with("minSessionTimeout=-1").core.session_timeout_min_ms, 6000);
    assert_eq!(with("tickTime=2000\ntickTime=4000").core.tick_ms, 4000);
    assert_eq!(with("jute.maxbuffer=0x9fffff").core.request_bytes_max, 0x9f_ffff);
    assert_eq!(with("autopurge.snapRetainCount=1").disk.snapshot_retention, Some(3));
    assert_eq!(with("autopurge.purgeInterval=0").disk.snapshot_retention, None);
    assert_eq!(with("autopurge.purgeInterval=12h").disk.snapshot_retention, Some(3));
    let names = with(
        "authProvider.1=org.apache.EnsembleAuthenticationProvider\n\
                      ensembleAuthName=a, b",
    );
    assert_eq!(names.core.ensemble_names, Some(vec!["a".to_owned(), "b".to_owned()]));
    assert_eq!(with("ensembleAuthName=a").core.ensemble_names, None);
}

#[test]
fn multi_read_limits_apply_only_if_they_are_positive_numbers() {
    let limits = |text: &str| {
        let core = of(text).unwrap().core;
        (core.multi_read_ops_max, core.multi_read_bytes_max)
    };
    assert_eq!(limits(""), (None, None));
    assert_eq!(limits("multiRead.maxOps=7\nmultiRead.maxResponseBytes=0x10"), (Some(7), Some(16)));
    assert_eq!(limits("multiRead.maxOps=0\nmultiRead.maxResponseBytes=-1"), (None, None));
    let invalid = of("multiRead.maxOps=10k").unwrap();
    assert_eq!(invalid.core.multi_read_ops_max, None);
    let warning = "multiRead.maxOps: has no effect: not a whole number";
    assert!(warnings(&invalid).iter().any(|text| text.starts_with(warning)));
    let misspelled = of("multiread.maxOps=7").unwrap();
    assert!(warnings(&misspelled).iter().any(|text| text.ends_with("mean multiRead.maxOps?")));
}

#[test]
fn a_misspelled_separate_store_is_refused_only_if_that_would_admit_more_clients() {
    assert!(of("ssl.server.truststore.location=/missing").is_err());
    for key in ["ssl.client.keyStore.location", "ssl.quorum.server.trustStore.type"] {
        let settings = of(&format!("{}=/missing", key.to_lowercase())).unwrap();
        assert!(warnings(&settings).iter().any(|text| text.ends_with(&format!("mean {key}?"))));
    }
}

#[test]
fn one_server_line_is_standalone() {
    let dir = ConfigDir::new();
    let source = dir.source("dataDir=/data\nserver.1=a:2888:3888;127.0.0.1:2182\n");
    assert_eq!(load(&source).unwrap().client_address.to_string(), "127.0.0.1:2182");
}

#[test]
fn a_dynamic_file_is_read() {
    let dir = ConfigDir::new();
    let list = dir.file(b"server.1=a:2888:3888\nserver.2=b:2888:3888\n");
    let key = format!("dynamicConfigFile={}", list.display());
    let refusal = of(&format!("{key}\ninitLimit=10\nsyncLimit=5")).unwrap_err();
    assert!(refusal.starts_with("/data/myid: myid: "), "the list makes an ensemble: {refusal}");
    let both = of(&format!("{key}\nserver.1=a:2888:3888")).unwrap_err();
    assert!(both.contains("dynamicConfigFile is also set"), "{both}");
    let bad = dir.file(b"server.1=a:2888:3888\nclientPort=1\n");
    let refusal = of(&format!("dynamicConfigFile={}", bad.display())).unwrap_err();
    assert!(refusal.contains(":2: clientPort=1: unexpected key in a dynamic file"), "{refusal}");
}

/// Goal: a credential from the service manager overrides the secret in the configuration file, with
/// a warning. Without a credential, the secret in the file applies.
#[test]
fn a_credential_wins_over_the_file() {
    const KEY: &str = "DigestAuthenticationProvider.superDigest";
    let dir = ConfigDir::new();
    let file = dir.file(format!("{BASE}{KEY}=super:file\n").as_bytes());
    let secrets = file.with_extension("credentials");
    std::fs::create_dir_all(&secrets).unwrap();
    let load = || {
        let path = Some(file.clone());
        let credentials = Some(secrets.clone());
        load(&SettingsSource { file: path, credentials, ..SettingsSource::default() }).unwrap()
    };
    assert_eq!(load().core.super_digest.as_deref(), Some("super:file"));
    std::fs::write(secrets.join("superdigest"), "super:credential\n").unwrap();
    let settings = load();
    assert_eq!(settings.core.super_digest.as_deref(), Some("super:credential"));
    let warned = settings.warnings.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n");
    assert!(warned.contains(KEY) && !warned.contains("super:"), "{warned}");
}

#[test]
fn ineffective_security_settings_cause_warnings() {
    for (line, warned) in [
        ("enforce.auth.schemes=digest", "without enforce.auth.enabled=true"),
        ("DigestAuthenticationProvider.superDigest=super:plain", "not a valid digest"),
        ("X509AuthenticationProvider.superUser=CN=a, O=b", "matches no certificate subject"),
        ("requireClientAuthScheme=sasl", "sessionRequireClientSASLAuth=true to require"),
        ("com.sun.net.ssl.checkRevocation=true", "set ssl.crlFile"),
    ] {
        assert!(warnings(&of(line).unwrap()).concat().contains(warned), "{line}");
    }
    let refusal = of("metricsProvider.httpsport=1").unwrap_err();
    assert!(refusal.ends_with("did you mean metricsProvider.httpsPort?"), "{refusal}");
    let dir = ConfigDir::new();
    let file = Some(dir.file(format!("{BASE}enforce.auth.enabled=false\n").as_bytes()));
    let overrides = vec![("zookeeper.enforce.auth.enabled".to_owned(), "true".to_owned())];
    let settings =
        load(&SettingsSource { file, ..SettingsSource::default() }.with_command_line(overrides))
            .unwrap();
    assert!(warnings(&settings).concat().contains("overrides a -D option"));
}

#[test]
fn the_file_overrides_the_command_line_where_the_last_option_wins() {
    let dir = ConfigDir::new();
    let file = dir.file(format!("{BASE}snapCount=10\n").as_bytes());
    let overrides =
        [("zookeeper.snapCount", "20"), ("jute.maxbuffer", "99"), ("jute.maxbuffer", "4096")];
    let source = SettingsSource { file: Some(file.clone()), ..SettingsSource::default() }
        .with_command_line(overrides.iter().map(|&(k, v)| (k.to_owned(), v.to_owned())).collect());
    let settings = load(&source).unwrap();
    assert_eq!(settings.core.snapshot_txns, 10);
    assert_eq!(settings.limits.request_bytes_max, 4096);
    let overrides = vec![("tickTime".to_owned(), "x".to_owned())];
    let source = SettingsSource { state_dir: Some("/x".into()), ..SettingsSource::default() }
        .with_command_line(overrides);
    let refusal = load(&source).unwrap_err().to_string();
    assert_eq!(refusal, "command line: tickTime=x: not a whole number; use digits only");
}

/// Goal: the output of `check-config` is a configuration file that produces the same settings.
#[test]
fn printed_settings_load_back_unchanged() {
    let settings = of("tickTime=1234\nmaxClientCnxns=7\nforceSync=no").unwrap();
    let again = ConfigDir::new().load(&settings.to_string()).unwrap();
    assert_eq!(again.to_string(), settings.to_string());
}

#[test]
fn an_ignored_line_is_refused_only_if_it_is_essential() {
    for line in [
        "-Dzookeeper.4lw.commands.whitelist=*",
        "-Dzookeeper.sessionRequireClientSASLAuth=false",
        "-Dzookeeper.dataLogDir=/log",
        "-Dzookeeper.clientPortAddress=127.0.0.1\nclientPortAddress=127.0.0.1",
        "metricsProvider.httpport=7000",
        "metricsprovider.ssl.crlfile=/c",
        "-Dzookeeper.ssl.quorum.protocol=TLSv1.3",
    ] {
        let warnings = warnings(&of(line).unwrap()).concat();
        assert!(warnings.contains("has no effect as written"), "{line}: {warnings}");
    }
    for line in [
        "-Dzookeeper.sessionRequireClientSASLAuth=true",
        "\u{feff}enforce.auth.enabled=true",
        "-Dzookeeper.ssl.quorum.protocol=TLSv1.3\nsslQuorum=true",
        "\u{feff}server.2=b:1:2",
    ] {
        assert!(of(line).unwrap_err().contains("has no effect as written"), "{line}");
    }
}

#[test]
fn shared_java_options_neither_stop_the_server_nor_hide_its_data() {
    use zk_agent::settings::offline;

    let state = tempfile::tempdir().unwrap();
    std::fs::create_dir(state.path().join("zk-agent")).unwrap();
    std::fs::write(state.path().join("zk-agent/log-1"), "").unwrap();
    let source = |variable: &str, option: &str| {
        let environment =
            |name: &str| if name == variable { option.to_owned() } else { String::new() };
        SettingsSource {
            state_dir: Some(state.path().to_owned()),
            ..SettingsSource::of_java_options(environment)
        }
    };
    for option in [
        "-Djute.maxbuffer=4M",
        "-Dzookeeper.server.principal=zk/host -Dzookeeper.servers=a:2181",
        "-Dzookeeper.group=app",
        "-Djava.security.auth.login.config=/missing/client.jaas",
        "-Dzookeeper.dataDir=/other",
        "-Dzookeeper.dataLogDir=/other",
    ] {
        let shared = source("JAVA_TOOL_OPTIONS", option);
        let settings = load(&shared).unwrap();
        assert_eq!(settings.warnings.len(), 1, "{option}: {:?}", settings.warnings);
        assert_eq!(settings.log_dir, state.path());
        assert_eq!(offline::load(&shared, true).unwrap().log_dir, state.path());
        // In the server's own variables, only a client's connection string is skipped.
        let dedicated = load(&source("JVMFLAGS", option));
        let is_skipped = dedicated.is_ok_and(|it| it.log_dir == state.path());
        assert_eq!(is_skipped, option.contains("zookeeper.servers="), "{option}");
    }
    for option in [
        "-Dzookeeper.enforce.auth.enabled=ture",
        "-Dzookeeper.enforce.auth.enabeld=true",
        "-Dzookeeper.sessionRequireClientSASLAuth=true -Djava.security.auth.login.config=/missing",
    ] {
        assert!(load(&source("JAVA_TOOL_OPTIONS", option)).is_err(), "{option}");
    }

    let file = state.path().join("jvm.options");
    std::fs::write(&file, "-Dzookeeper.dataDir=/other").unwrap();
    let flags = format!("-Dzookeeper.dataDir={} @{}", state.path().display(), file.display());
    for variable in ["JVMFLAGS", "JDK_JAVA_OPTIONS"] {
        let config = zk_config::ServerConfig::read(&source_with_flags(variable, &flags)).unwrap();
        assert_eq!(config.data_dir().unwrap().unwrap(), state.path(), "{variable}");
    }

    let stale = state.path().join("stale");
    std::fs::create_dir_all(stale.join("version-2")).unwrap();
    std::fs::write(stale.join("version-2/snapshot.0"), "").unwrap();
    let flags = format!("-Dzookeeper.dataDir={} @{}", stale.display(), file.display());
    let config = zk_config::ServerConfig::read(&source("JDK_JAVA_OPTIONS", &flags)).unwrap();
    assert_eq!(config.data_dir().unwrap().unwrap(), state.path());
}

/// Goal: an overridden option selects the data directory only if an earlier release applied it.
///
/// Method: name three directories in random variables, each directly or in an option file, and put
/// data into one of them.
#[test]
fn an_overridden_directory_is_used_only_if_a_release_used_it() {
    for seed in 0..300 {
        let mut rng = zk_core::hash::SeededRng::new(seed);
        let root = tempfile::tempdir().unwrap();
        let directories = ["a", "b", "c"].map(|name| root.path().join(name));
        let mut positions = [(); 3].map(|()| rng.below(5) as usize);
        positions.sort();

        let mut environment = std::collections::BTreeMap::<&str, String>::new();
        let mut used_by_2b9fb30 = None;
        let mut used_by_36ea124 = None;
        for (directory, position) in directories.iter().zip(positions) {
            let (variable, is_shared) = zk_config::keys::OPTION_VARIABLES[position];
            let mut flag = format!(" -Dzookeeper.dataDir={}", directory.display());
            if rng.below(3) == 0 {
                let file = directory.with_extension("options");
                std::fs::write(&file, flag).unwrap();
                flag = format!(" @{}", file.display());
            } else {
                used_by_36ea124 = Some(directory);
                if !is_shared {
                    used_by_2b9fb30 = Some(directory);
                }
            }
            environment.entry(variable).or_default().push_str(&flag);
        }
        let with_data = &directories[rng.below(3) as usize];
        std::fs::create_dir_all(with_data.join("zk-agent")).unwrap();
        std::fs::write(with_data.join("zk-agent/log-1"), "").unwrap();

        let variable = |name: &str| environment.get(name).cloned().unwrap_or_default();
        let source = SettingsSource::of_java_options(variable);
        let chosen = zk_config::ServerConfig::read(&source).unwrap().data_dir().unwrap();
        let was_used = [used_by_2b9fb30, used_by_36ea124].contains(&Some(with_data));
        let expected = if was_used { with_data } else { &directories[2] };
        assert_eq!(chosen.as_ref(), Some(expected), "seed {seed}: {environment:?}");
    }
}

fn source_with_flags(variable: &str, flags: &str) -> SettingsSource {
    let environment = |name: &str| if name == variable { flags.to_owned() } else { String::new() };
    SettingsSource {
        state_dir: Some("/data".into()),
        ..SettingsSource::of_java_options(environment)
    }
}

/// Goal: an option keeps its value and its position in every form of quoting that Java accepts.
///
/// Method: quote random parts of an option, and pass it directly or through option files.
#[test]
fn java_options_survive_every_form_of_quoting() {
    const CHARACTERS: [char; 10] = ['a', 'n', 'é', ' ', '\t', '"', '\'', '\\', '#', '@'];
    let directory = tempfile::tempdir().unwrap();
    let store = |name: &str, text: &str| {
        let path = directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    for seed in 0..300 {
        let mut rng = zk_core::hash::SeededRng::new(seed);
        let (variable, is_shared) = zk_config::keys::OPTION_VARIABLES[rng.below(5) as usize];
        let is_argument_file = rng.below(2) == 0;
        let value: String = (0..6).map(|_| CHARACTERS[rng.below(10) as usize]).collect();
        let mut text = String::new();
        for character in format!("-Djute.a={value}").chars() {
            if !" \t\"'#".contains(character) && rng.below(3) > 0 {
                text.push(character);
                continue;
            }
            let is_single = character == '"' || (character != '\'' && rng.below(2) == 0);
            let quote = if is_single { '\'' } else { '"' };
            text.extend([quote, character]);
            if is_argument_file && character == '\\' {
                text.push('\\');
            }
            if is_argument_file && rng.below(4) == 0 {
                text.push_str("\\\r\n  ");
            }
            text.push(quote);
        }
        let flag = if is_argument_file {
            format!("@{}", store("arguments", &format!("# it's -Djute.a=no\r{text}\n")))
        } else if is_shared && rng.below(2) == 0 {
            text.clone()
        } else {
            let flag = format!("-XX:VMOptionsFile={}", store("options", &text));
            if rng.below(2) == 0 { flag } else { format!("@{}", store("arguments", &flag)) }
        };

        let source = source_with_flags(variable, &format!("-Djute.a=1 {flag} -Djute.a=2"));
        let values: Vec<_> =
            source.options.properties.iter().map(|option| option.value.as_str()).collect();
        assert_eq!(values, ["1", value.as_str(), "2"], "seed {seed}: {variable}: {text}");
    }
}

#[test]
fn an_unusable_java_option_stops_the_server_only_if_it_may_protect() {
    const LOGIN: &str = "-Dzookeeper.sessionRequireClientSASLAuth=true";
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let file = |name: &str| format!("@{}", path(name).display());
    std::fs::write(path("login"), LOGIN).unwrap();
    std::fs::write(path("invalid"), "-Djute.maxbuffer=4M").unwrap();
    std::fs::write(path("foreign"), "-Ddata.dir=/other").unwrap();
    std::fs::write(path("cycle"), file("cycle")).unwrap();
    // Unlike a file mode, a symbolic link to itself also stops root.
    std::os::unix::fs::symlink("unreadable", path("unreadable")).unwrap();

    for (variable, flags) in [
        ("JVMFLAGS", file("missing")),
        ("JVMFLAGS", "-javaagent:/exporter.jar=7070".to_owned()),
        ("JVMFLAGS", file("invalid")),
        ("JVMFLAGS", file("foreign")),
        ("JVMFLAGS", "'-Djute.maxbuffer=4096'".to_owned()),
        ("JDK_JAVA_OPTIONS", file("unreadable")),
    ] {
        let settings = load(&source_with_flags(variable, &flags)).unwrap();
        assert_eq!(settings.warnings.len(), 1, "{flags}: {:?}", settings.warnings);
    }
    for (variable, flags, reason) in [
        ("SERVER_JVMFLAGS", file("login"), "no client can authenticate"),
        ("JVMFLAGS", format!("'{}'", file("login")), "no client can authenticate"),
        ("JVMFLAGS", file("unreadable"), "cannot read"),
        ("JVMFLAGS", file("cycle"), "too many"),
        ("JVMFLAGS", format!("\"{LOGIN} -Xmx1g\""), "quotes"),
        ("JAVA_TOOL_OPTIONS", format!("'{LOGIN} -Xmx1g'"), "quotes"),
        ("JAVA_TOOL_OPTIONS", format!("'-Xmx1g {LOGIN}'"), "neither true nor false"),
    ] {
        let Err(refusal) = load(&source_with_flags(variable, &flags)) else { panic!("{flags}") };
        assert!(refusal.reason.contains(reason), "{flags}: {refusal}");
    }
}

#[test]
fn an_empty_metrics_address_causes_a_warning() {
    let lines = "metricsProvider.className=PrometheusMetricsProvider\nmetricsProvider.httpHost=\n";
    assert!(warnings(&of(lines).unwrap()).concat().contains("listens on all addresses"));
}

#[test]
fn a_reload_skips_only_the_options_that_startup_skipped() {
    let state = tempfile::tempdir().unwrap();
    let jaas = state.path().join("jaas");
    let option = format!("-Djava.security.auth.login.config={}", jaas.display());
    let source = SettingsSource {
        state_dir: Some(state.path().to_owned()),
        ..source_with_flags("JAVA_TOOL_OPTIONS", &option)
    };
    let start = || load(&source).unwrap().source_for_reloads(source.clone());
    load(&start()).unwrap();

    let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
    std::fs::write(&jaas, format!("Server {{ {module} required user_bob=\"pw\"; }};")).unwrap();
    let running = start();
    assert!(load(&running).unwrap().sasl.is_some());
    std::fs::remove_file(&jaas).unwrap();
    assert_eq!(load(&running).unwrap_err().key(), "java.security.auth.login.config");
}
