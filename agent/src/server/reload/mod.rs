//! Reloads the settings after SIGHUP. A helper thread reads them, because a file system or a name
//! server may be slow; the loop applies them.

use crate::net::certificates::InUse;
use crate::server::users::UsersWatch;
use crate::server::{Parts, Server};
use crate::service::logging;
use crate::service::reload_result::{self, Outcome};
use crate::settings::effective::{Change, Effective};
use crate::settings::keys::Part;
use crate::settings::{self, Settings, Source};
use crate::worker::{Pool, Wake};

/// The new settings, or why they were refused.
type Reloaded = Result<Box<Settings>, String>;

/// Keys that a reconfig takes out of the file; the last two only if the server's line has that address.
const OF_THE_LIST: [&str; 3] = ["peerType", "clientPort", "clientPortAddress"];

/// The state of reloads.
pub struct Reloader {
    source: Source,
    /// The settings as they were last read, as text.
    current: String,
    pub(super) in_force: InForce,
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
        let (current, in_force) = (settings.to_string(), InForce::of(settings));
        Reloader { users, source, current, in_force, pool, again: false, count: 0 }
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
        let source = reloader.source.clone();
        let read = move || settings::load(&source).map(Box::new).map_err(|why| why.to_string());
        if let Err(error) = reloader.pool.run(read) {
            self.end_reload(&Err(error.to_string()));
        }
    }

    #[inline]
    pub(super) fn take_reloaded(&mut self) {
        self.watch_users();
        if let Some(reloaded) = self.parts.reloader.pool.next_result() {
            let outcome = reloaded.map(|new| self.apply(*new));
            self.end_reload(&outcome);
        }
    }

    /// Applies the settings that can change at run time. Returns a line for each difference.
    fn apply(&mut self, new: Settings) -> Vec<String> {
        let changes = self.parts.reloader.in_force.reload(&new);
        let mut changes: Vec<String> = changes.into_iter().map(logged).collect();
        logging::set_level(new.log_level);
        if let Some(ensemble) = &new.core.ensemble {
            self.step(zk_core::Event::FileRead { members: &ensemble.members });
            self.on_list_read();
        }
        changes.extend(self.parts.admin.iter().flat_map(|admin| admin.reload(&new)));
        self.parts.memory.tree_percent = new.tree_memory_percent;
        let Parts { reloader, sasl, whitelist, clients, peers, certificates, .. } = &mut self.parts;
        reloader.current = new.to_string();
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
        if let Err(why) = outcome {
            log::error!("settings: reload_refused reason=\"{why}\"");
        }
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

/// Logs a change, and returns its line for the operator.
fn logged(Change { text, is_applied }: Change) -> String {
    if is_applied {
        log::info!("settings: reloaded {text}");
        return text;
    }
    log::warn!("settings: needs_restart {text}");
    format!("{text} (needs a restart)")
}

/// The settings of the running server.
pub struct InForce {
    pub keys: Effective,
    /// As it was last read.
    list: Vec<String>,
}

impl InForce {
    fn of(settings: &Settings) -> InForce {
        InForce { keys: settings.effective.clone(), list: settings.list() }
    }

    /// Compares, and takes over what a reload applies.
    fn reload(&mut self, new: &Settings) -> Vec<Change> {
        let stays_member = self.keys.has(Part::Ensemble) && new.peers.is_some();
        let is_dynamic = stays_member && new.core.reconfig_enabled;
        let lists_client =
            new.core.ensemble.iter().any(|it| it.members.clients.contains_key(&it.me));
        let passed_over: &[&str] = match (stays_member, is_dynamic) {
            (_, true) if !new.lists_servers => &OF_THE_LIST[..if lists_client { 3 } else { 1 }],
            // Without reconfigs a member has no use for it; the container sets it as its list grows.
            (true, false) => &["standaloneEnabled"],
            _ => &[],
        };
        let mut changes = self.keys.reload(&new.effective, passed_over);
        // A section of the JAAS file decides this, also without a change of any key.
        if self.keys.has(Part::Sasl) != new.sasl.is_some() {
            let text = if new.sasl.is_some() { "SASL" } else { "no SASL" }.to_owned();
            changes.push(Change { text, is_applied: false });
        }
        let before = std::mem::replace(&mut self.list, new.list());
        let own = new.core.ensemble.as_ref().map(|ensemble| format!("server.{}=", ensemble.me));
        let own = own.filter(|own| stays_member && before.iter().any(|it| it.starts_with(own)));
        for line in self.list.iter().filter(|line| !is_dynamic && !before.contains(line)) {
            let is_applied = own.as_ref().is_some_and(|own| !line.starts_with(own));
            changes.push(Change { text: line.clone(), is_applied });
        }
        changes
    }
}

#[cfg(test)]
mod tests;
