//! Tests that a reload reports every changed key, on a standalone server and on an ensemble member
//! with all features enabled.

use std::fs;

use super::*;
use crate::settings::keys::{self, SettingKey, SupportLevel, ValueType};
use crate::settings::values::ErrorScope;

const STANDALONE: &str = "dataDir=HERE\nclientPort=1\n";
/// A member configuration whose key stores do not exist, so it is loaded in check-only mode.
const MEMBER: &str = "dataDir=HERE\nclientPort=1\nsecureClientPort=2\ninitLimit=5\nsyncLimit=5\n\
    server.1=127.0.0.1:3:4\nserver.2=127.0.0.1:5:6\nserver.3=127.0.0.1:8:9\n\
    ssl.keyStore.location=HERE/k\nssl.trustStore.location=HERE/t\nssl.crlFile=HERE/c\n\
    ssl.x509.clientCertIdType=SAN\nssl.x509.clientCertIdSanMatchType=2\n\
    ssl.x509.clientCertIdSanExtractRegex=(.*)\nsslQuorum=true\nssl.quorum.members=false\n\
    ssl.quorum.keyStore.location=HERE/k\nssl.quorum.trustStore.location=HERE/t\n\
    ssl.quorum.crlFile=HERE/c\njava.security.auth.login.config=HERE/j\nenforce.auth.schemes=ip\n\
    quorum.auth.enableSasl=true\nquorum.auth.learnerRequireSasl=true\nadmin.enableServer=true\n\
    metricsProvider.className=PrometheusMetricsProvider\nmetricsProvider.httpsPort=10\n\
    metricsProvider.ssl.keyStore.location=HERE/k\nmetricsProvider.ssl.trustStore.location=HERE/t\n";

struct ConfigDirectory(tempfile::TempDir);

impl ConfigDirectory {
    fn new() -> ConfigDirectory {
        let host = ConfigDirectory(tempfile::tempdir().unwrap());
        fs::write(host.0.path().join("myid"), "1").unwrap();
        host
    }

    fn load(&self, text: &str) -> Option<ServerSettings> {
        let file = self.0.path().join("zoo.cfg");
        fs::write(&file, text.replace("HERE", self.0.path().to_str().unwrap())).unwrap();
        let check_scope = Some(ErrorScope::Anywhere);
        settings::load(&SettingsSource {
            file: Some(file),
            check_scope,
            ..SettingsSource::default()
        })
        .ok()
    }
}

/// Returns sample values, at least one of which is valid and differs from the default. None of them
/// causes a DNS lookup.
fn samples(key: &SettingKey) -> &'static [&'static str] {
    match (key.name.rsplit('.').next().unwrap(), key.value_type) {
        _ if key.is_boolean() => &["true", "false"],
        (_, ValueType::Int { .. }) => &["7", "7000", "1"],
        (_, ValueType::Decimal | ValueType::Fraction) => &["0.7"],
        ("protocol" | "enabledProtocols", _) => &["TLSv1.2"],
        ("ciphersuites", _) => &["TLS_AES_128_GCM_SHA256"],
        ("clientAuth", _) => &["want"],
        ("whitelist", _) => &["ruok"],
        ("logLevel" | "members", _) => &["warn"],
        ("digestAlg", _) => &["MD5"],
        ("peerType", _) => &["observer"],
        ("openRootAcl", _) => &["allow"],
        ("naming", _) => &["both"],
        ("enabled", _) => &["true"],
        ("auth_to_local", _) => &["RULE:[1:$1]"],
        ("commandURL", _) => &["/c"],
        ("clientCertIdType", _) => &["SAN"],
        ("ioThreads" | "purgeInterval" | "trustedUsers", _) => &["0", "2"],
        _ => &["127.0.0.7"],
    }
}

/// Goal: setting or removing any key changes the output of `check-config`, and a reload either
/// applies the change or reports that it needs a restart.
#[test]
fn a_reload_reports_every_changed_key() {
    // `electionAlg` has only one valid value, and the membership is tested separately.
    let is_tested = |key: &SettingKey| {
        let is_list = keys::is_membership_key(key.name) || key.name == "dynamicConfigFile";
        key.support == SupportLevel::Supported && key.name != "electionAlg" && !is_list
    };
    let host = ConfigDirectory::new();
    let dynamic = format!("{MEMBER}reconfigEnabled=true\n");
    let bases = [STANDALONE, MEMBER, &dynamic].map(|text| (text, host.load(text).expect(text)));
    let mut silent = Vec::new();
    for key in keys::all().filter(is_tested) {
        let name = key.name.replace('*', "x");
        let mut is_seen = false;
        for ((text, before), value) in
            bases.iter().flat_map(|base| samples(&key).iter().map(move |value| (base, value)))
        {
            let Some(after) = host.load(&format!("{text}{name}={value}")) else { continue };
            let change = |from: &ServerSettings, to| {
                let changes = ActiveSettings::of(from).reload(to);
                changes.into_iter().find(|change| change.text.split('=').next() == Some(&name))
            };
            let (Some(set), Some(unset)) = (change(before, &after), change(&after, before)) else {
                continue;
            };
            let has_part =
                before.effective.has(key.component) && after.effective.has(key.component);
            assert_eq!([set.is_applied, unset.is_applied], [key.reloads && has_part; 2], "{name}");
            assert_ne!(before.to_string(), after.to_string(), "{name}");
            let shown = format!("{after}{}", set.text);
            assert!(key.value_type != ValueType::Secret || !shown.contains(value), "{name}");
            is_seen = true;
        }
        if !is_seen {
            silent.push(name);
        }
    }
    assert_eq!(silent, [""; 0]);
}

#[test]
fn a_change_that_needs_a_restart_is_reported_until_it_is_reverted() {
    let host = ConfigDirectory::new();
    let mut in_force = ActiveSettings::of(&host.load(STANDALONE).unwrap());
    let mut reload = |more: &str| -> Vec<String> {
        let changes = in_force.reload(&host.load(&format!("{STANDALONE}{more}")).unwrap());
        changes.into_iter().map(log_change).collect()
    };
    let both = "skipACL=yes\nmaxCnxns=7";
    let needs_restart = "skipACL=yes (needs a restart)";
    assert_eq!(reload(both), ["maxCnxns=7", needs_restart]);
    assert_eq!(reload(both), [needs_restart]);
    assert_eq!(reload("maxCnxns=7\nenforceQuota=FALSE"), [""; 0]);
    let without_port = "ssl.keyStore.location=/k (needs a restart)";
    assert_eq!(reload("maxCnxns=7\nssl.keyStore.location=/k"), [without_port]);
}

#[test]
fn only_the_servers_own_membership_line_needs_a_restart() {
    let host = ConfigDirectory::new();
    let moved = host.load(&MEMBER.replace(":3:4", ":3:11").replace(":5:6", ":5:12")).unwrap();
    let changes = ActiveSettings::of(&host.load(MEMBER).unwrap()).reload(&moved);
    let applied: Vec<_> =
        changes.iter().map(|change| (&change.text[..8], change.is_applied)).collect();
    assert_eq!(applied, [("server.1", false), ("server.2", true)]);
}

#[test]
fn the_report_has_the_values_in_use_and_comments_for_the_others() {
    let host = ConfigDirectory::new();
    let load = |text: &str| host.load(text).expect(text);
    let wake: WakeFn = std::sync::Arc::new(|| ());
    let initial = format!("{MEMBER}maxCnxns=7\nskipACL=yes\n");
    let mut reloader = SettingsReloader::new(SettingsSource::default(), &load(&initial), &wake);

    let applied = format!("{}enforceQuota=true\n", MEMBER.replace(":5:6", ":5:12"));
    let edited = applied.replace(":3:4", ":3:11") + "agent.linearizableReads=true";
    let in_use = load(&format!("{applied}skipACL=yes")).to_string();
    for _ in 0..2 {
        reloader.adopt(&load(&edited));
        let settings = reloader.settings();
        let comments = settings.strip_prefix(&in_use).unwrap_or_else(|| panic!("{settings}"));
        let pending = comments.lines().filter_map(|line| line.strip_prefix("# needs a restart: "));
        let mut keys = Vec::from_iter(pending.map(|text| text.split('=').next().unwrap()));
        keys.sort_unstable();
        assert_eq!(keys, ["agent.linearizableReads", "server.1", "skipACL"]);
    }

    reloader.adopt(&load(&initial));
    assert_eq!(reloader.settings(), load(&initial).to_string());
}

#[test]
fn with_a_dynamic_file_only_ports_from_the_membership_change_unreported() {
    let host = ConfigDirectory::new();
    let load = |client: &str, more: &str| {
        let list = format!("server.1=127.0.0.1:3:4{client}\nserver.2=127.0.0.1:5:6\n");
        fs::write(host.0.path().join("list"), list).unwrap();
        let text = "dataDir=HERE\ninitLimit=5\nsyncLimit=5\nreconfigEnabled=true\n";
        host.load(&format!("{text}dynamicConfigFile=HERE/list\n{more}")).unwrap()
    };
    let reported_changes = |old: ServerSettings, new: ServerSettings| -> Vec<String> {
        ActiveSettings::of(&old).reload(&new).into_iter().map(log_change).collect()
    };
    assert_eq!(reported_changes(load(";7", ""), load(";8", "")), [""; 0]);
    let edited = reported_changes(load("", "clientPort=7"), load("", "clientPort=8"));
    assert_eq!(edited, ["clientPort=8 (needs a restart)"]);
    let tls = "secureClientPort=9\nssl.clientAuth=none\nssl.keyStore.location=HERE/k";
    let added = reported_changes(load(";7", ""), load(";7", tls));
    assert!(added.contains(&"secureClientPort=9 (needs a restart)".to_owned()), "{added:?}");
}

/// Goal: a check of the users file that overlaps with a reload does not apply its older contents.
#[test]
fn a_check_from_before_a_reload_does_not_restore_a_removed_user() {
    let dir = tempfile::tempdir().unwrap();
    let users = dir.path().join("users");
    let file = dir.path().join("zoo.cfg");
    let text = format!("{STANDALONE}sasl.users=HERE/users\n");
    fs::write(&file, text.replace("HERE", dir.path().to_str().unwrap())).unwrap();
    fs::write(&users, "bob:secret\n").unwrap();
    let source = SettingsSource { file: Some(file), ..SettingsSource::default() };
    let initial = settings::load(&source).unwrap();
    let (sender, finished) = std::sync::mpsc::channel();
    let wake: WakeFn = std::sync::Arc::new(move || sender.send(()).unwrap_or_default());
    let mut reloader = SettingsReloader::new(source.clone(), &initial, &wake);
    let mut sasl = SaslAuthenticator::new(initial.sasl, &wake);

    assert!(reloader.next(&mut sasl, 0).is_none());
    finished.recv().unwrap();
    fs::write(&users, "ann:secret\n").unwrap();
    assert!(sasl.replace(settings::load(&source).unwrap().sasl).is_some());
    reloader.pool.run(move || settings::load(&source).map(Box::new)).unwrap();
    finished.recv().unwrap();

    let reloaded = reloader.next(&mut sasl, 0).unwrap().unwrap();
    assert!(reloader.next(&mut sasl, 0).is_none());
    assert_eq!(sasl.replace(reloaded.sasl), None, "the old users were restored");
}
