//! Applies a reconfig to this server's configuration files and ports.
//!
//! If a port cannot be bound or a file cannot be written, the server keeps running and retries
//! every second. No later transaction is logged while a proposed membership is waiting for disk
//! space. Host names are resolved on a worker thread, because the system resolver can block for
//! many seconds.

use std::net::SocketAddr;

use mio::{Interest, Registry};
use zk_core::EnsembleMembership;

use crate::admin::ServerInfo;
use crate::disk::DiskError;
use crate::dynamic_config::DynamicConfigWriter;
use crate::log_events::{CLIENT_PORT_REFUSED, SOCKET_DIFFERS};
use crate::net::resolver::{self, NameResolver};
use crate::net::{PeerConnections, PortListener};
use crate::server::LISTENER_TOKEN;

/// The interval between attempts to bind the client port or write a file.
const RETRY_INTERVAL_MS: i64 = 1000;

/// Keeps this server's configuration files and client port consistent with the membership.
#[derive(Debug)]
pub struct MembershipUpdater {
    me: i64,
    /// The dynamic configuration files, or `None` if there is no configuration file or
    /// `reconfigEnabled` is off.
    files: Option<DynamicConfigWriter>,
    /// Whether a membership change can move this server's ports. This requires `reconfigEnabled`.
    pub moves_ports: bool,
    backlog: Option<i32>,
    /// The client address that has not been bound yet, and the time of the next attempt.
    pending_bind: Option<(SocketAddr, i64)>,
    /// The resolver for the client address. Lookups are keyed by membership version.
    resolver: NameResolver<i64>,
    /// The latest membership version for which a client address was requested.
    requested_version: i64,
    /// A proposed membership that could not be saved because the disk is full.
    unsaved_proposal: Option<EnsembleMembership>,
    /// The active membership, if it could not be saved.
    unsaved_active: Option<EnsembleMembership>,
    /// The time of the next attempt to save either membership.
    write_at_ms: i64,
}

impl MembershipUpdater {
    /// Creates the updater for the server whose ID is `me`.
    pub fn new(
        me: i64,
        files: Option<DynamicConfigWriter>,
        backlog: Option<i32>,
        resolver: NameResolver<i64>,
    ) -> MembershipUpdater {
        MembershipUpdater {
            me,
            files,
            moves_ports: true,
            backlog,
            pending_bind: None,
            resolver,
            requested_version: i64::MIN,
            unsaved_proposal: None,
            unsaved_active: None,
            write_at_ms: i64::MIN,
        }
    }

    /// Saves a proposed membership. Returns false if the disk is full, in which case no later
    /// transaction may be logged until `retry_writes` returns true.
    ///
    /// # Errors
    /// Fails on any other write error. The server must then stop, because it would not know the
    /// voters after a restart.
    pub fn propose(
        &mut self,
        members: &EnsembleMembership,
        now_ms: i64,
    ) -> Result<bool, DiskError> {
        let Some(files) = &mut self.files else { return Ok(true) };
        let waited = self.unsaved_proposal.take().is_some();
        match files.propose(members) {
            Ok(()) => {
                if waited {
                    log::info!("disk: has_room_again for=proposed_configuration");
                }
                Ok(true)
            }
            Err(error) if error.is_full() => {
                if !waited {
                    log::error!(
                        "disk: waits_for_room for=proposed_configuration version={:x} \
                         error=\"{error}\" (this server acknowledges nothing until the proposed \
                         configuration is written; free some space)",
                        members.version
                    );
                }
                self.unsaved_proposal = Some(members.clone());
                self.write_at_ms = now_ms + RETRY_INTERVAL_MS;
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Retries failed writes if a retry is due. Returns true if this saved a proposed membership.
    ///
    /// # Errors
    /// Fails under the same conditions as [`Self::propose`].
    pub fn retry_writes(&mut self, now_ms: i64) -> Result<bool, DiskError> {
        if now_ms < self.write_at_ms {
            return Ok(false);
        }
        // Save the active membership first, because doing so removes the proposal's file unless the
        // proposal is newer.
        if let Some(members) = self.unsaved_active.take() {
            self.write(&members, now_ms, true);
        }
        match self.unsaved_proposal.clone() {
            Some(members) => self.propose(&members, now_ms),
            None => Ok(false),
        }
    }

    /// Makes a final attempt to save the active membership before the server exits.
    pub fn close(&mut self) {
        if let Some(members) = self.unsaved_active.take() {
            self.write(&members, 0, true);
        }
    }

    /// Saves the active membership. A failure is logged only if this is not a retry.
    fn write(&mut self, members: &EnsembleMembership, now_ms: i64, is_retry: bool) {
        let Some(files) = &mut self.files else { return };
        let version = members.version;
        match files.activate(members) {
            Ok(()) if is_retry => log::info!("server: configuration_written version={version:x}"),
            Ok(()) => {}
            Err(error) => {
                if !is_retry {
                    log::error!(
                        "server: configuration_not_written version={version:x} {error} (retrying \
                         every second)"
                    );
                }
                self.unsaved_active = Some(members.clone());
                self.write_at_ms = now_ms + RETRY_INTERVAL_MS;
            }
        }
    }

    /// Applies a new active membership and starts moving this server's ports. The membership is
    /// also saved if `should_save` is true.
    pub fn activate(
        &mut self,
        members: &EnsembleMembership,
        should_save: bool,
        info: &mut ServerInfo,
        peers: &mut PeerConnections,
    ) {
        if should_save {
            self.unsaved_active = None;
            // Passing time 0 makes the first retry due immediately.
            self.write(members, 0, false);
        }
        if let Some(info) = &mut info.ensemble {
            info.set_members(members);
        }
        peers.update_members(members, true);

        if !self.moves_ports {
            return;
        }
        let Some(own) = members.servers.get(&self.me) else { return };
        peers.listen_at(&own.election, &own.quorum);

        let Some(client) = members.clients.get(&self.me) else { return };
        let endpoint = (client.host.clone(), client.port);
        self.requested_version = members.version;
        if let Some(address) = resolver::parse_literal(&endpoint) {
            self.pending_bind = Some((address, i64::MIN));
        } else if let Err(error) = self.resolver.start_lookup(members.version, endpoint) {
            log::error!("{CLIENT_PORT_REFUSED} error=\"{error}\"");
        }
    }

    /// Collects finished lookups, ignoring those for an outdated membership.
    fn collect_lookups(&mut self) {
        while let Some((version, addresses)) = self.resolver.next_result() {
            if version != self.requested_version {
                continue;
            }
            match addresses.first() {
                Some(address) => self.pending_bind = Some((*address, i64::MIN)),
                None => {
                    log::error!("{CLIENT_PORT_REFUSED} version={version:x} error=\"no such host\"")
                }
            }
        }
    }

    /// Returns the time of the next attempt to bind the client port or write a file, if any.
    pub fn deadline_ms(&self) -> Option<i64> {
        let has_unsaved = self.unsaved_proposal.is_some() || self.unsaved_active.is_some();
        let write_ms = has_unsaved.then_some(self.write_at_ms);
        let bind_ms = self.pending_bind.map(|(_, due_ms)| due_ms);
        [bind_ms, write_ms].into_iter().flatten().min()
    }

    /// Moves the client port to the address in this server's membership entry. Returns whether the
    /// listener has changed.
    pub fn move_client_listener(
        &mut self,
        now_ms: i64,
        listener: &mut PortListener,
        info: &mut ServerInfo,
        registry: &Registry,
    ) -> bool {
        self.collect_lookups();
        let Some((target, _)) = self.pending_bind.filter(|(_, due_ms)| *due_ms <= now_ms) else {
            return false;
        };
        // Treat 0.0.0.0 and [::] as the same address.
        let target = if target.ip().is_unspecified() {
            SocketAddr::new(std::net::Ipv6Addr::UNSPECIFIED.into(), target.port())
        } else {
            target
        };
        self.pending_bind = None;

        let current = listener.address();
        let both_wildcards = current.ip().is_unspecified() && target.ip().is_unspecified();
        if !listener.is_closed()
            && (current == target || (both_wildcards && current.port() == target.port()))
        {
            return false;
        }
        if listener.is_from_socket_unit() {
            log::warn!("{SOCKET_DIFFERS} name=client address={current} settings={target}");
            return false;
        }

        let moved = listener.move_to(target, self.backlog, registry).and_then(|()| {
            registry.register(listener.source(), LISTENER_TOKEN, Interest::READABLE)
        });
        match moved {
            Ok(()) => {
                info.address = listener.address();
                log::info!("server: listening address={}", info.address);
            }
            Err(error) => {
                log::error!("{CLIENT_PORT_REFUSED} address={target} error=\"{error}\"");
                self.pending_bind = Some((target, now_ms + RETRY_INTERVAL_MS));
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use super::*;

    const NEXT: &str = "server.1=a:1:2:participant\nserver.2=b:1:2:participant\nversion=100000005";

    fn membership(dir: &Path) -> MembershipUpdater {
        let file = dir.join("zoo.cfg");
        std::fs::write(&file, "clientPort=2181\n").unwrap();
        let files = DynamicConfigWriter::new(&file, 1, None).unwrap();
        let wake: crate::worker::WakeFn = Arc::new(|| ());
        MembershipUpdater::new(1, Some(files), None, NameResolver::new(&wake))
    }

    /// Runs `test` while writes to the file `name` fail with ENOSPC. This works by linking its
    /// temporary file to `/dev/full`.
    fn with_full_disk(dir: &Path, name: &str, test: impl FnOnce()) {
        let temporary = dir.join(format!("tmp-{name}"));
        std::os::unix::fs::symlink("/dev/full", &temporary).unwrap();
        test();
        std::fs::remove_file(temporary).unwrap();
    }

    #[test]
    fn a_proposed_configuration_waits_for_room() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        let mut updater = membership(dir);
        let next = EnsembleMembership::parse(NEXT).unwrap();
        with_full_disk(dir, "zoo.cfg.dynamic.next", || {
            assert!(!updater.propose(&next, 0).unwrap());
            assert_eq!(updater.deadline_ms(), Some(RETRY_INTERVAL_MS));
            assert!(!updater.retry_writes(RETRY_INTERVAL_MS).unwrap());
        });
        assert!(!updater.retry_writes(RETRY_INTERVAL_MS).unwrap(), "the next retry is not due yet");
        assert!(updater.retry_writes(2 * RETRY_INTERVAL_MS).unwrap());
        assert_eq!(updater.deadline_ms(), None);
        let text = std::fs::read_to_string(dir.join("zoo.cfg.dynamic.next")).unwrap();
        assert!(text.ends_with("version=100000005"), "{text}");
    }

    #[test]
    fn a_configuration_in_force_is_written_once_that_is_possible() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        let mut updater = membership(dir);
        let next = EnsembleMembership::parse(NEXT).unwrap();
        with_full_disk(dir, "zoo.cfg.dynamic.100000005", || updater.write(&next, 0, false));
        assert!(!dir.join("zoo.cfg.dynamic.100000005").exists());
        let settings = || std::fs::read_to_string(dir.join("zoo.cfg")).unwrap();
        assert!(!settings().contains("dynamic"));
        assert!(!updater.retry_writes(RETRY_INTERVAL_MS).unwrap());
        assert_eq!(updater.deadline_ms(), None);
        assert!(settings().contains("zoo.cfg.dynamic.100000005"), "{}", settings());
    }
}
