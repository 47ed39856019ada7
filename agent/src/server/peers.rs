//! Manages the peer connections and the membership for the event loop.

use mio::Registry;
use zk_core::{Effect, Now, Replica};

use super::membership::MembershipUpdater;
use super::{AT_ONCE, NEVER};
use crate::admin::ServerInfo;
use crate::disk::{DiskError, DiskService};
use crate::net::certificates::LoadedCertificates;
use crate::net::{ClientListeners, PeerConnections};
use crate::settings::{PeerSettings, PortTlsMode};

/// The components that only an ensemble member needs.
pub struct PeerFrontend {
    pub(super) links: Box<PeerConnections>,
    pub(super) members: MembershipUpdater,
    /// Whether the client port has moved since this flag was last read.
    has_moved: bool,
}

impl PeerFrontend {
    /// Creates the frontend. `links` must already be listening.
    pub fn new(links: Box<PeerConnections>, members: MembershipUpdater) -> PeerFrontend {
        PeerFrontend { links, members, has_moved: false }
    }

    /// Returns the time when there is work to do. `paused` means that peers are not being read.
    pub(super) fn deadline_ms(&self, now_ms: i64, paused: bool) -> i64 {
        if self.links.has_work(now_ms, paused) {
            AT_ONCE
        } else {
            self.links.deadline_ms().min(self.members.deadline_ms().unwrap_or(NEVER))
        }
    }

    /// Prepares the links for a new turn, and retries any failed writes of membership files.
    ///
    /// # Errors
    /// Fails if a proposed membership cannot be saved for a reason other than a full disk.
    pub(super) fn begin_turn(
        &mut self,
        disk: &mut DiskService,
        now_ms: i64,
    ) -> Result<(), DiskError> {
        self.links.begin_turn(now_ms);
        if self.members.retry_writes(now_ms)? {
            disk.defer_writes(false);
        }
        Ok(())
    }

    /// Carries out an effect that concerns peers or the membership.
    ///
    /// # Errors
    /// Fails if a proposed membership cannot be saved for a reason other than a full disk.
    #[inline]
    pub(super) fn carry_out(
        &mut self,
        effect: Effect,
        bytes: &[u8],
        disk: &mut DiskService,
        info: &mut ServerInfo,
        now_ms: i64,
    ) -> Result<(), DiskError> {
        match effect {
            Effect::SendPeer { peer, bytes: range } => self.links.send(peer, &bytes[range]),
            Effect::Dial { peer, addresses, port } => {
                self.links.dial(peer, addresses, port, now_ms)
            }
            Effect::ClosePeer { peer } => self.links.close(peer, now_ms),
            Effect::MembershipProposed { members } => {
                self.links.update_members(&members, false);
                // If the disk is full, pause the log until the membership has been saved.
                disk.defer_writes(!self.members.propose(&members, now_ms)?);
            }
            Effect::MembershipActivated { members, kept } => {
                self.members.activate(&members, kept, info, &mut self.links);
            }
            other => unreachable!("{other:?} is carried out by the loop"),
        }
        Ok(())
    }

    /// Adopts the membership that the core has activated after it read the configured servers.
    pub(super) fn on_membership_read(&mut self, core: &Replica, info: &mut ServerInfo, now: Now) {
        let Some((overview, info)) = core.overview().zip(info.ensemble.as_mut()) else { return };
        info.set_members(&overview.members);
        self.links.update_members(&overview.members, true);
        if let Some(next) = overview.proposed.or(overview.edited) {
            self.links.update_members(&next, false);
        }
        for warning in core.warnings(now) {
            log::warn!("ensemble: note {warning}");
        }
    }

    /// Moves the plaintext client port to the address in this server's membership entry.
    pub(super) fn move_client_port(
        &mut self,
        ports: &mut ClientListeners,
        info: &mut ServerInfo,
        registry: &Registry,
        now_ms: i64,
    ) {
        if ports.kind != PortTlsMode::Secure {
            self.has_moved |=
                self.members.move_client_listener(now_ms, &mut ports.main, info, registry);
        }
    }

    /// Returns whether any of this server's ports has moved since the last call.
    pub(super) fn take_moved(&mut self) -> bool {
        std::mem::take(&mut self.has_moved) | self.links.take_moved()
    }

    /// Applies new credentials and certificates, and appends any messages for the operator to
    /// `changes`.
    pub(super) fn reload(&mut self, new: Option<PeerSettings>, changes: &mut Vec<String>) {
        let (sasl, tls) = new.map_or((None, None), |new| (new.sasl, new.tls));
        changes.extend(self.links.reload_logins(sasl));
        if let Some(new) = tls.as_ref().and_then(LoadedCertificates::for_peers)
            && let Err(error) = self.links.set_certificates(new)
        {
            changes.push(error.to_string());
        }
    }

    /// Adds the peer's address to a log line whose first field is `peer`. The core cannot do this,
    /// because it knows connections only by number.
    pub(super) fn with_address(&self, line: String) -> String {
        if let [module, event, field, rest] = line.splitn(4, ' ').collect::<Vec<_>>()[..]
            && let Some(address) =
                field.strip_prefix("peer=").and_then(|name| self.links.address_of(name))
        {
            return format!("{module} {event} {field} address={address} {rest}");
        }
        line
    }
}
