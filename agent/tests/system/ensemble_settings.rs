//! Tests how the configuration files of ensemble members are interpreted, and when they are
//! refused.

use zk_agent::settings::{ServerSettings, SettingsSource, load};
use zk_core::LocalSessionMode;

use crate::support::ConfigDir;

const BASE: &str = "dataDir=@\nclientPort=2181\ninitLimit=10\nsyncLimit=5\n";
const THREE: &str = "server.1=a:2888:3888\nserver.2=b:2888:3888\nserver.3=c:2888:3888";

#[test]
fn an_ordinary_file_makes_an_ensemble() {
    let place = ConfigDir::with_myid("2\n");
    let settings = place.load(&format!("{BASE}{THREE}\nserver.4=d:2888:3888:observer")).unwrap();
    let ensemble = settings.core.ensemble.as_ref().unwrap();
    assert_eq!((ensemble.me, ensemble.init_ticks, ensemble.sync_ticks), (2, 10, 5));
    assert_eq!(settings.core.session_tag, 2);
    assert_eq!(ensemble.members.voters().collect::<Vec<_>>(), [1, 2, 3]);
    assert!(ensemble.members.servers[&4].observer);
    assert_eq!(
        ensemble.members.text,
        "server.1=a:2888:3888:participant\nserver.2=b:2888:3888:participant\n\
         server.3=c:2888:3888:participant\nserver.4=d:2888:3888:observer\nversion=0"
    );
    let peers = settings.peers.as_ref().unwrap();
    assert_eq!(peers.quorum, [("b".to_owned(), 2888)]);
    assert_eq!(peers.election, [("b".to_owned(), 3888)]);
    assert_eq!((peers.bind_attempts, peers.connect_timeout_ms), (Some(3), 5000));
    assert!(!peers.listen_on_all);
    assert!(settings.warnings.is_empty(), "{:?}", settings.warnings);
}

#[test]
fn printed_ensemble_settings_load_back_unchanged() {
    let place = ConfigDir::with_myid("3");
    let lines = "server.1=a:1:2;2181\nserver.2=[::1]:1:2;2181\nserver.3=c:1:2|d:3:4:participant;\
                 2181\nserver.7=e:1:2:observer\ngroup.1=1\ngroup.2=2\ngroup.3=3\nweight.1=2";
    let settings = place.load(&format!("{BASE}quorumListenOnAllIPs=true\n{lines}")).unwrap();
    assert_eq!(settings.client_address.to_string(), "[::]:2181");
    let text = settings.to_string();
    assert!(text.contains("# server 3, a voter, of 3 voters and 1 observers\n"), "{text}");
    assert!(text.contains("server.2=[0:0:0:0:0:0:0:1]:1:2:participant;0.0.0.0:2181\n"), "{text}");
    assert!(text.contains("group.3=3\nweight.1=2\nweight.2=1\nweight.3=1\n"), "{text}");
    let again = place.load(&text).unwrap();
    assert_eq!(again.to_string(), text);
    let members = |settings: ServerSettings| settings.core.ensemble.unwrap().members.text;
    assert_eq!(members(again), members(settings));
}

#[test]
fn a_single_voter_runs_standalone_unless_that_is_disabled() {
    let place = ConfigDir::with_myid("1");
    let settings = place.load(&format!("{BASE}server.1=a:2888:3888")).unwrap();
    assert!(settings.core.ensemble.is_none() && settings.peers.is_none());
    assert_eq!(settings.core.session_tag, 1);
    let settings = place.load(&format!("{BASE}standaloneEnabled=false\nserver.1=a:2888:3888"));
    assert_eq!(settings.unwrap().core.ensemble.unwrap().members.servers.len(), 1);
}

#[test]
fn local_sessions_and_read_only_mode_are_for_ensembles() {
    let place = ConfigDir::with_myid("1");
    let both = "localSessionsEnabled=true\nlocalSessionsUpgradingEnabled=true";
    let readers = "readonlymode.enabled=true";
    for (lines, sessions, after_ms) in [
        ("", LocalSessionMode::Off, None),
        ("localSessionsUpgradingEnabled=true", LocalSessionMode::Off, None),
        ("localSessionsEnabled=true\nreadonlymode.enabled=false", LocalSessionMode::On, None),
        (both, LocalSessionMode::Upgraded, None),
        (readers, LocalSessionMode::Off, Some(3_000)),
        ("tickTime=500\nreadonlymode.enabled=true", LocalSessionMode::Off, Some(2_000)),
    ] {
        let settings = place.load(&format!("{BASE}{THREE}\n{lines}")).unwrap();
        let core = &settings.core;
        assert_eq!((core.local_sessions, core.read_only_after_ms), (sessions, after_ms), "{lines}");
        let again = place.load(&settings.to_string()).unwrap();
        assert_eq!(again.core.local_sessions, sessions, "{lines}");
        assert_eq!(again.core.read_only_after_ms, after_ms, "{lines}");
    }
    let weights = "connection_throttle_weight_enabled=true";
    let weight = |lines: &str| place.load(lines).unwrap().throttle.new_weight;
    assert_eq!(weight(&format!("{BASE}{THREE}\n{weights}")), 3);
    assert_eq!(weight(&format!("{BASE}{THREE}\n{weights}\n{both}")), 1);
    let alone =
        place.load(&format!("dataDir=@\nclientPort=2181\n{weights}\n{both}\n{readers}")).unwrap();
    assert_eq!(alone.core.local_sessions, LocalSessionMode::Off);
    assert_eq!((alone.core.read_only_after_ms, alone.throttle.new_weight), (None, 3));
}

#[test]
fn linearizable_reads_are_for_ensembles_and_warn_of_read_only_mode() {
    let place = ConfigDir::with_myid("1");
    let enabled = "agent.linearizableReads=true";
    let load = |lines: &str| {
        let settings = place.load(lines).unwrap();
        let warns = settings.warnings.iter().any(|it| it.key == "agent.linearizableReads");
        (settings.core.linearizable_reads, warns)
    };
    assert_eq!(load(&format!("{BASE}{THREE}")), (false, false));
    assert_eq!(load(&format!("{BASE}{THREE}\n{enabled}")), (true, false));
    assert_eq!(load(&format!("{BASE}{THREE}\n{enabled}\nreadonlymode.enabled=true")), (true, true));
    assert_eq!(load(&format!("dataDir=@\nclientPort=2181\n{enabled}")), (false, false));
}

#[test]
fn ineffective_settings_and_an_even_voter_count_cause_warnings() {
    let place = ConfigDir::with_myid("4");
    let more = "server.4=d:2888:3888\npeerType=observer\nreconfigEnabled=true\ncnxTimeout=5\n\
                localSessionsUpgradingEnabled=true\nobserverMasterPort=2191\n\
                enableEagerACLCheck=true";
    let settings = place.load(&format!("{BASE}{THREE}\n{more}")).unwrap();
    let mut warnings: Vec<String> = settings.warnings.iter().map(|w| w.key.clone()).collect();
    warnings.sort();
    assert_eq!(
        warnings,
        [
            "cnxTimeout",
            "enableEagerACLCheck",
            "localSessionsUpgradingEnabled",
            "observerMasterPort",
            "peerType",
            "server.4"
        ]
    );
    let even = settings.warnings.iter().find(|w| w.key == "server.4").unwrap().to_string();
    assert!(even.contains("4 voters tolerate no more failures than 3 would"), "{even}");
}

/// Lines that follow `dataDir`, each with the error that server 1 reports for them.
const REFUSED: &[(&str, &str)] = &[
    (
        "clientPort=2181\nsyncLimit=5\nserver.1=a:1:2\nserver.2=b:1:2",
        "zoo.cfg: initLimit: an ensemble requires a positive value; add initLimit=10 (the unit is \
         ticks)",
    ),
    (
        "clientPort=2181\ninitLimit=5\nsyncLimit=0\nserver.1=a:1:2\nserver.2=b:1:2",
        "zoo.cfg:4: syncLimit=0: an ensemble requires a positive value; add syncLimit=5 (the unit \
         is ticks)",
    ),
    (
        "clientPort=2181\nserver.1=a:1:2\nserver.2=b:1:2:observer",
        "zoo.cfg:4: server.2=b:1:2:observer: a single voter is standalone and cannot have \
         observers; add voters, or set standaloneEnabled=false",
    ),
    (
        "clientPort=2181\nserver.2=b:1:2:observer",
        "zoo.cfg:3: server.2=b:1:2:observer: the membership has observers but no voters; add a \
         server line without :observer",
    ),
    (
        "clientPort=2181\nstandaloneEnabled=false",
        "zoo.cfg:3: standaloneEnabled=false: there are no server lines; add server.N lines, or \
         remove this setting",
    ),
    (
        "clientPort=9\ninitLimit=1\nsyncLimit=1\nserver.1=a:1:2\nserver.2=a:2:3",
        "zoo.cfg:6: server.2=a:2:3: a:2 is also used by server 1; give each server its own ports",
    ),
    (
        "clientPort=9\ninitLimit=1\nsyncLimit=1\nserver.1=a:1:1\nserver.2=b:2:3",
        "zoo.cfg:5: server.1=a:1:1: has the same port for quorum and election; correct the line, as \
         in server.1=zk1:2888:3888",
    ),
    (
        "initLimit=1\nsyncLimit=1\nserver.1=a:1:2;2\nserver.2=b:2:3;4",
        "zoo.cfg:4: server.1=a:1:2;2: the client port is also used as the quorum or election port; \
         choose a different client port",
    ),
    (
        "clientPort=2\ninitLimit=1\nsyncLimit=1\nserver.1=a:1:2\nserver.2=b:1:2",
        "zoo.cfg:2: clientPort=2: this port is also used as the quorum or election port; choose a \
         different client port",
    ),
    (
        "clientPort=9\ninitLimit=1\nsyncLimit=1\nserver.1=a:1:2;8\nserver.2=b:1:2",
        "zoo.cfg:2: clientPort=9: this server's server.N line specifies 0.0.0.0:8; set the client \
         address in only one of the two places",
    ),
    (
        "clientPort=9\ninitLimit=1\nsyncLimit=1\nserver.2=a:1:2\nserver.3=b:1:2",
        "myid: myid=1: the membership contains only the IDs 2, 3; correct the ID, or add a \
         server.N line for it",
    ),
    (
        "clientPort=9\ninitLimit=1\nsyncLimit=1\nserver.1=a:1:2\nserver.2=b:1:2\ngroup.1=1",
        "zoo.cfg:6: server.2=b:1:2: is a voter but does not belong to a group; correct the groups, \
         or remove all groups and weights",
    ),
    (
        "clientPort=9\ninitLimit=1\nsyncLimit=1\nserver.1=a:1:2\nserver.2=b:1:2\nsslQuorum=true",
        "zoo.cfg: ssl.quorum.keyStore.location: not set, but TLS between servers requires it; set \
         it to the file that contains this server's certificate and key",
    ),
    (
        "clientPort=9\ninitLimit=1\nsyncLimit=1\nserver.1=a:1:2\nserver.2=b:1:2\n\
         quorum.auth.serverRequireSasl=true",
        "zoo.cfg:7: quorum.auth.serverRequireSasl=true: quorum.auth.enableSasl is not true; set \
         quorum.auth.enableSasl=true on all servers before you enable this setting",
    ),
    (
        "clientPort=9\ninitLimit=1\nsyncLimit=1\nserver.1=a:1:2\nserver.2=b:1:2\noraclePath=/o",
        "zoo.cfg:7: oraclePath=/o: a quorum oracle is not supported, because continuing without a \
         quorum can lose writes; run three servers or a standalone server",
    ),
    (
        "clientPort=9\nelectionAlg=1",
        "zoo.cfg:3: electionAlg=1: only algorithm 3 is supported; remove it",
    ),
    ("clientPort=9\npeerType=king", {
        "zoo.cfg:3: peerType=king: no such role; use `participant` or `observer`"
    }),
];

#[test]
fn each_refusal_names_line_value_and_remedy() {
    let place = ConfigDir::with_myid("1\n");
    for (lines, expected) in REFUSED {
        assert_eq!(&place.load(&format!("dataDir=@\n{lines}")).expect_err(lines), expected);
    }
}

/// Goal: without `myid`, a server takes the ID of the member that has one of its host's addresses,
/// and logs that. If `myid` exists, it takes precedence.
#[test]
fn without_myid_the_server_id_is_derived_from_the_hosts_address() {
    let host = || vec!["127.0.0.1".parse().unwrap(), "10.9.0.2".parse().unwrap()];
    let list = "server.1=10.9.0.1:2888:3888\nserver.2=10.9.0.2:2888:3888\n\
                server.3=10.9.0.3:2888:3888\n";
    let load = |place: &ConfigDir, lines: &str| {
        let source = SettingsSource { own_addresses: Some(host), ..place.source(lines) };
        load(&source).map_err(|refusal| refusal.to_string())
    };
    let place = ConfigDir::new();
    let settings = load(&place, &format!("{BASE}{list}")).unwrap();
    assert_eq!(settings.core.ensemble.unwrap().me, 2);
    let said: Vec<String> = settings.warnings.iter().map(ToString::to_string).collect();
    assert!(
        said.iter().any(|line| line.contains("server 2, based on the local address 10.9.0.2")),
        "{said:?}"
    );
    let elsewhere = list.replace("10.9.0.2", "10.9.0.4");
    let refusal = load(&place, &format!("{BASE}{elsewhere}")).unwrap_err();
    assert!(refusal.contains("(10.9.0.2): server.1 10.9.0.1, server.2 10.9.0.4"), "{refusal}");
    let loopback = list.replace("10.9.0.", "127.0.0.");
    let refusal = load(&place, &format!("{BASE}{loopback}")).unwrap_err();
    assert!(refusal.contains("server.1 127.0.0.1, server.2 127.0.0.2"), "{refusal}");
    let told = ConfigDir::with_myid("3");
    assert_eq!(load(&told, &format!("{BASE}{list}")).unwrap().core.ensemble.unwrap().me, 3);
}

#[test]
fn a_missing_or_invalid_myid_is_refused() {
    const REMEDY: &str = "write this server's ID (the N in its server.N line) to this file";
    let lines = format!("{BASE}{THREE}");
    let missing = ConfigDir::new().load(&lines).unwrap_err();
    assert_eq!(missing, format!("myid: myid: No such file or directory (os error 2); {REMEDY}"));
    // Debian's package installs this placeholder.
    let text = "replace this text with the cluster-unique zookeeper's instance id (1-255)\n";
    let nonsense = ConfigDir::with_myid(text).load(&lines).unwrap_err();
    assert!(nonsense.starts_with("myid: myid=\"replace this text"), "{nonsense}");
    assert!(nonsense.ends_with(&format!("not a whole number; {REMEDY}")), "{nonsense}");
    let empty = ConfigDir::with_myid("").load(&lines).unwrap_err();
    assert!(empty.starts_with("myid: myid=\"\": not a whole number"), "{empty}");
    let reserved = ConfigDir::with_myid("255");
    let refusal = reserved.load(&format!("{lines}\nserver.255=z:1:2")).unwrap_err();
    assert!(refusal.contains("would be mistaken for TTL markers"), "{refusal}");
}
