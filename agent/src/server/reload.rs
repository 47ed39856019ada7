//! Reloads the settings after SIGHUP. A helper thread reads them, because a file system or a name
//! server may be slow; the loop applies them.

use std::collections::{BTreeMap, BTreeSet};

use crate::logging;
use crate::net::certificates::InUse;
use crate::reload_result::{self, Outcome};
use crate::server::users::UsersWatch;
use crate::server::{Parts, Server};
use crate::settings::{self, Settings, Source};
use crate::worker::{Pool, Wake};

/// The new settings with a line for each difference, or why they were refused.
type Reloaded = Result<Box<(Settings, Vec<String>)>, String>;

/// The state of reloads.
pub struct Reloader {
    source: Source,
    /// The settings as they were last read, as text.
    current: String,
    /// Their `Settings::hashes`.
    hashes: BTreeMap<String, u64>,
    pool: Pool<Reloaded>,
    /// Another reload was requested while one was running.
    again: bool,
    count: u64,
    pub(super) users: UsersWatch,
}

impl Reloader {
    /// For a server that was started with `settings` from `source`.
    pub fn new(source: Source, settings: &Settings, wake: &Wake) -> Reloader {
        let pool = Pool::new("reload", 1, wake);
        let users = UsersWatch::new(source.clone(), wake);
        let (current, hashes) = (settings.to_string(), settings.hashes.clone());
        Reloader { users, source, current, hashes, pool, again: false, count: 0 }
    }

    /// The settings as they were last read, as text.
    pub fn settings(&self) -> &str {
        &self.current
    }
}

impl Server {
    pub(super) fn reload(&mut self) {
        let Parts { reloader, systemd, .. } = &mut self.parts;
        reloader.again = reloader.pool.pending() > 0;
        if reloader.again {
            return;
        }
        systemd.reloading();
        let (source, before) = (reloader.source.clone(), reloader.current.clone());
        let hashes = reloader.hashes.clone();
        if let Err(error) = reloader.pool.run(move || read_again(&source, &before, &hashes)) {
            log::error!("settings: reload_refused reason=\"{error}\"");
            self.end_reload(&Err(error.to_string()));
        }
    }

    #[inline]
    pub(super) fn take_reloaded(&mut self) {
        self.watch_users();
        if let Some(reloaded) = self.parts.reloader.pool.next_result() {
            let outcome = reloaded.map(|new| self.apply(new.0, new.1));
            self.end_reload(&outcome);
        }
    }

    /// Applies the settings that can change at run time. Returns `changes` with further lines.
    fn apply(&mut self, new: Settings, mut changes: Vec<String>) -> Vec<String> {
        if let Some(ensemble) = &new.core.ensemble {
            self.step(zk_core::Event::FileRead { members: &ensemble.members });
            self.on_list_read();
        }
        changes.extend(self.parts.admin.iter().flat_map(|admin| admin.reload(&new)));
        self.parts.memory.tree_percent = new.tree_memory_percent;
        let Parts { reloader, sasl, whitelist, clients, peers, certificates, .. } = &mut self.parts;
        (reloader.current, reloader.hashes) = (new.to_string(), new.hashes);
        changes.extend(sasl.replace(new.sasl));
        *whitelist = new.whitelist;
        let limits = clients.limits_mut();
        limits.connections_per_ip_max = new.limits.connections_per_ip_max;
        limits.connections_max = new.limits.connections_max;
        let (peer_sasl, peer_tls) = new.peers.map_or((None, None), |new| (new.sasl, new.tls));
        changes.extend(peers.as_mut().and_then(|peers| peers.take_logins(peer_sasl)));
        let for_clients = new.secure.as_ref().and_then(InUse::for_clients);
        if let Some((certificates, new)) = certificates.as_mut().zip(for_clients) {
            changes.extend(certificates.replace(new).err());
            clients.show_certificates(certificates.in_use());
        }
        let between_servers = peer_tls.as_ref().and_then(InUse::between_servers);
        if let Some((peers, new)) = peers.as_mut().zip(between_servers) {
            changes.extend(peers.show_certificates(new).err());
        }
        changes
    }

    fn end_reload(&mut self, outcome: &Outcome) {
        self.fit_memory();
        let Parts { reloader, systemd, .. } = &mut self.parts;
        // A second reload was requested meanwhile: only its result is reported.
        if reloader.again {
            systemd.ready();
            return self.reload();
        }
        reloader.count += 1;
        reload_result::store(reloader.count, outcome);
        systemd.reloaded(&reload_result::status_line(outcome), self.now.mono_ms);
    }
}

/// The settings that a reload applies, by the beginnings of their lines.
const TAKES_EFFECT: [&str; 8] = [
    "metricsProvider.ssl.",
    "4lw.commands.whitelist=",
    "admin.needClientAuth=",
    "maxClientCnxns=",
    "maxCnxns=",
    "agent.logLevel=",
    "agent.treeMemoryPercent=",
    "ssl.",
];
/// The same where there is SASL for clients.
const SASL_TAKES_EFFECT: [&str; 5] = [
    "java.security.auth.login.config=",
    "SASLAuthenticationProvider.superPassword=",
    "sasl.",
    "kerberos.",
    "security.auth_to_local=",
];
/// The same where there is SASL between servers.
const PEERS_SASL_TAKES_EFFECT: [&str; 4] = [
    "java.security.auth.login.config=",
    "quorum.auth.learner.",
    "quorum.auth.server.",
    "quorum.auth.kerberos.",
];
/// Lines that are present whenever SASL is enabled for clients, and between servers.
const KNOW_SASL: [&str; 2] = ["\nallowSaslFailedClients=", "\nquorum.auth.enableSasl=true"];

fn read_again(source: &Source, before: &str, hashes: &BTreeMap<String, u64>) -> Reloaded {
    let settings = match settings::load(source) {
        Ok(settings) => settings,
        Err(refusal) => {
            log::error!("settings: reload_refused reason=\"{refusal}\"");
            return Err(refusal.to_string());
        }
    };
    let (after, mut changes) = (settings.to_string(), Vec::new());
    // Whether there is SASL is decided at the start.
    let [clients, peers] = KNOW_SASL.map(|line| before.contains(line));
    let takes_effect = |line: &str| {
        let sasl = SASL_TAKES_EFFECT.iter().filter(|_| clients);
        let sasl = sasl.chain(PEERS_SASL_TAKES_EFFECT.iter().filter(|_| peers));
        // The core gets the rule for members only at the start.
        let is_kept = line.starts_with("ssl.quorum.members=");
        !is_kept && TAKES_EFFECT.iter().chain(sasl).any(|key| line.starts_with(key))
    };
    if KNOW_SASL.iter().any(|line| before.contains(line) && !after.contains(line)) {
        log::warn!("settings: needs_restart no SASL");
        changes.push("no SASL (needs a restart)".to_owned());
    }
    for line in after.lines().filter(|line| !before.lines().any(|old| old == *line)) {
        // A reconfig changes these lines without a restart.
        let listed = ["# ", "server.", "group.", "weight."].iter().any(|key| line.starts_with(key));
        // This line of a member only reflects the length of its list.
        let is_implied = line.starts_with("standaloneEnabled=")
            && [before, &after].iter().all(|text| text.contains("# server "));
        if is_implied || (listed && settings.core.reconfig_enabled) {
            continue;
        }
        let own =
            settings.core.ensemble.as_ref().map(|ensemble| format!("server.{}=", ensemble.me));
        let is_another = own.is_some_and(|own| before.contains(&own) && !line.starts_with(&own));
        if takes_effect(line) || (listed && is_another) {
            log::info!("settings: reloaded {line}");
            changes.push(line.to_owned());
        } else {
            log::warn!("settings: needs_restart {line}");
            changes.push(format!("{line} (needs a restart)"));
        }
    }
    for key in hidden_changes(hashes, &settings.hashes, &after) {
        if takes_effect(&format!("{key}=")) {
            log::info!("settings: reloaded {key}");
            changes.push(key.to_owned());
        } else {
            log::warn!("settings: needs_restart {key}");
            changes.push(format!("{key} (needs a restart)"));
        }
    }
    logging::set_level(settings.log_level);
    Ok(Box::new((settings, changes)))
}

/// The keys that were added, changed or removed, and whose values the text of the settings does not show.
fn hidden_changes<'a>(
    before: &'a BTreeMap<String, u64>,
    after: &'a BTreeMap<String, u64>,
    text: &str,
) -> BTreeSet<&'a str> {
    let shown: BTreeSet<&str> = text.lines().filter_map(|line| line.split('=').next()).collect();
    // The list of members has lines of its own, and each reconfig names another file.
    let is_listed = |key: &str| {
        ["server.", "group.", "weight.", "dynamicConfigFile"].iter().any(|it| key.starts_with(it))
    };
    let changed =
        before.keys().chain(after.keys()).filter(|key| before.get(*key) != after.get(*key));
    changed.map(String::as_str).filter(|key| !shown.contains(key) && !is_listed(key)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::keys::{KEYS, Support, ValueType};

    /// Goal: no key changes in silence: a reload names it, whether it is set or taken out again.
    #[test]
    fn a_reload_names_every_key_that_changes() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("zoo.cfg");
        let source = Source { file: Some(file.clone()), ..Source::default() };
        let write = |line: &str| std::fs::write(&file, format!("dataDir=/a\nclientPort=1\n{line}"));
        write("").unwrap();
        let (plain, mut walked, mut silent) = (settings::load(&source).unwrap(), 0, Vec::new());
        for key in KEYS.iter().filter(|key| key.support == Support::Honoured) {
            let values: &[&str] = match (key.name, key.value_type) {
                ("forceSync" | "leaderServes" | "skipACL", _) => &["yes", "no"],
                ("4lw.commands.whitelist", _) => &["ruok"],
                (name, _) if name.ends_with("superDigest") => {
                    &["super:AAAAAAAAAAAAAAAAAAAAAAAAAAA="]
                }
                (_, ValueType::Flag | ValueType::Switch) => &["true", "false"],
                (_, ValueType::Int) => &["7", "7000"],
                (_, ValueType::Decimal) => &["0.7"],
                // Any other text might be looked up.
                (_, ValueType::Text) => &["127.0.0.7"],
            };
            let mut named = Vec::new();
            for value in values {
                write(&format!("{}={value}", key.name)).unwrap();
                let Ok(set) = read_again(&source, &plain.to_string(), &plain.hashes) else {
                    continue;
                };
                write("").unwrap();
                let unset = read_again(&source, &set.0.to_string(), &set.0.hashes).unwrap();
                named.push(
                    [set.1, unset.1]
                        .iter()
                        .all(|all| all.iter().any(|it| it.starts_with(key.name))),
                );
            }
            silent.extend((!named.is_empty() && !named.contains(&true)).then_some(key.name));
            walked += usize::from(!named.is_empty());
        }
        assert!(silent.is_empty() && walked > 80, "of {walked} keys: {silent:?}");
    }
}
