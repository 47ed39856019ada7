//! Manages the peer connections and the membership for the event loop.

use mio::Registry;
use zk_core::{Effect, Now, Replica};

use super::membership::Membership;
use super::{AT_ONCE, NEVER};
use crate::admin::Info;
use crate::disk::Disk;
use crate::net::certificates::InUse;
use crate::net::{Peers, Ports};
use crate::settings::{PeerSettings, PortKind};

/// The components that only an ensemble member needs.
pub struct PeerSide {
    pub(super) links: Box<Peers>,
    members: Membership,
    /// Whether the client port has moved since this flag was last read.
    has_moved: bool,
}

impl PeerSide {
    /// Creates the frontend. `links` must already be listening.
    pub fn new(links: Box<Peers>, members: Membership) -> PeerSide {
        PeerSide { links, members, has_moved: false }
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
    pub(super) fn begin_turn(&mut self, disk: &mut Disk, now_ms: i64) -> Result<(), String> {
        self.links.begin_turn(now_ms);
        if self.members.write_again(now_ms)? {
            disk.hold(false);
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
        disk: &mut Disk,
        info: &mut Info,
        now_ms: i64,
    ) -> Result<(), String> {
        match effect {
            Effect::SendPeer { peer, bytes: range } => self.links.send(peer, &bytes[range]),
            Effect::Dial { peer, addresses, port } => {
                self.links.dial(peer, addresses, port, now_ms)
            }
            Effect::ClosePeer { peer } => self.links.close(peer, now_ms),
            Effect::MembersProposed { members } => {
                self.links.know_members(&members, false);
                // If the disk is full, pause the log until the membership has been saved.
                disk.hold(!self.members.propose(&members, now_ms)?);
            }
            Effect::MembersInForce { members, kept } => {
                self.members.activate(&members, kept, info, &mut self.links);
            }
            other => unreachable!("{other:?} is carried out by the loop"),
        }
        Ok(())
    }

    /// Adopts the membership that the core has activated after it read the configured servers.
    pub(super) fn on_list_read(&mut self, core: &Replica, info: &mut Info, now: Now) {
        let Some((overview, info)) = core.overview().zip(info.ensemble.as_mut()) else { return };
        info.set_members(&overview.members);
        self.links.know_members(&overview.members, true);
        if let Some(next) = overview.proposed.or(overview.edited) {
            self.links.know_members(&next, false);
        }
        for warning in core.warnings(now) {
            log::warn!("ensemble: note {warning}");
        }
    }

    /// Moves the plaintext client port to the address in this server's membership entry.
    pub(super) fn move_client_port(
        &mut self,
        ports: &mut Ports,
        info: &mut Info,
        registry: &Registry,
        now_ms: i64,
    ) {
        if ports.kind != PortKind::Secure {
            self.has_moved |= self.members.listen(now_ms, &mut ports.main, info, registry);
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
        changes.extend(self.links.take_logins(sasl));
        if let Some(new) = tls.as_ref().and_then(InUse::between_servers) {
            changes.extend(self.links.show_certificates(new).err());
        }
    }

    pub(super) fn close(&mut self) {
        self.members.close();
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
