//! Carries out the core's effects.

use zk_core::effect::Level;
use zk_core::{Effect, Effects};

use super::members;
use super::peers::Ensemble;
use crate::admin::Info;
use crate::disk::Disk;
use crate::net::Peers;
use crate::server::{End, Parts, Server};

/// Memory of effects that is kept for the next turn.
const EFFECT_BYTES_KEPT_MAX: usize = 4 << 20;

impl Server {
    /// Carries out the core's effects in order. After a disk failure no effect is carried out any
    /// more, because later ones may depend on the failed one.
    pub(super) fn carry_out(&mut self) {
        if self.has_failed() {
            self.effects.list.clear();
        }
        self.send_lone_reply();
        let Parts { clients, disk, peers, members, info, systemd, audit, sasl, meters, .. } =
            &mut self.parts;
        let Effects { list, bytes } = &mut self.effects;
        for effect in list.drain(..) {
            match effect {
                Effect::Append { zxid, txn } => {
                    if let Some(ensemble) = &mut info.ensemble {
                        ensemble.proposals.add(txn.len());
                    }
                    disk.append(zxid, &bytes[txn]);
                    meters.commits.on_logged(zxid, meters.began_us);
                    self.appended = true;
                }
                Effect::Send { conn, frames } => clients.send(conn.0, &bytes[frames]),
                Effect::Close { conn } => clients.close(conn.0, self.now.mono_ms),
                Effect::Pause { conn } => clients.set_paused(conn.0, true),
                Effect::Authenticate { conn, token } => sasl.verify(conn.0, &bytes[token]),
                Effect::Resume { conn } => clients.set_paused(conn.0, false),
                Effect::SnapshotBegin { zxid, replaces } => {
                    meters.snapshots.began_ms = self.now.mono_ms;
                    disk.snapshots.begin(zxid, replaces);
                }
                Effect::SnapshotBytes { piece, last } => disk.snapshots.piece(&bytes[piece], last),
                Effect::SnapshotAbandon => disk.snapshots.abandon(),
                Effect::SaveEpochs { epochs } => disk.save_epochs(epochs),
                Effect::SaveCluster { cluster } => disk.save_cluster(cluster),
                Effect::SaveProvenance { provenance, lazily } => {
                    disk.save_provenance(&provenance, lazily)
                }
                Effect::SaveList { list } => disk.save_list(&list),
                Effect::SetAside => disk.sets_aside = true,
                Effect::Repaired => on_repaired(info, disk),
                Effect::Reload { cut } => disk.reload(cut),
                Effect::ReadLog { peer, after, through, bytes_max } => {
                    disk.read_log(peer, after, through, bytes_max);
                }
                Effect::MembersProposed { members: next } => {
                    let now_ms = self.now.mono_ms;
                    peers.iter_mut().for_each(|peers| peers.know_members(&next, false));
                    if let Err(error) = members::propose(members.as_mut(), &next, now_ms, disk) {
                        self.end = Some(End::DiskFailed(error));
                        break;
                    }
                }
                Effect::MembersInForce { members: next, kept } => {
                    if let Some(members) = members {
                        members.activate(&next, kept, info, peers.as_deref_mut());
                    }
                }
                Effect::Log { level, line } => {
                    log_line(level, &with_address(line, peers.as_deref()))
                }
                Effect::Refused { conn, cause, reason } => {
                    clients.note_refusal(conn.0, cause, reason)
                }
                Effect::Audit(line) => audit.change(&line),
                other => {
                    let (peers, info) = (peers.as_deref_mut(), info.ensemble.as_mut());
                    let ensemble = Ensemble { peers, info, systemd, clients };
                    ensemble.carry_out(other, bytes, self.now);
                }
            }
        }
        self.forget_bytes();
    }

    /// The common case of a batch of reads: one send, which needs no copy. When txns wait to be
    /// handed to the log writer, replies can wait too: the disk is slower.
    #[inline]
    fn send_lone_reply(&mut self) {
        let Effects { list, bytes } = &mut self.effects;
        if let ([Effect::Send { conn, frames }], false) = (&list[..], self.appended) {
            self.parts.clients.send_now(conn.0, &bytes[frames.clone()]);
            list.clear();
        }
    }

    /// Empties the effects' buffer, and frees it after a huge reply.
    fn forget_bytes(&mut self) {
        let bytes = &mut self.effects.bytes;
        bytes.clear();
        if bytes.capacity() > EFFECT_BYTES_KEPT_MAX {
            *bytes = Vec::new();
        }
    }
}

fn on_repaired(info: &mut Info, disk: &Disk) {
    info.ensemble.iter_mut().for_each(|info| info.repairs += 1);
    // An earlier process may have moved the files.
    let folder = disk.aside.clone().unwrap_or_else(|| disk.dir().data().join("damaged-*"));
    log::warn!("repair: done folder={}", folder.display());
}

/// The core knows a connection only by its number. Adds the address to a line whose first field
/// is `peer`.
fn with_address(line: String, peers: Option<&Peers>) -> String {
    if let [module, event, field, rest] = line.splitn(4, ' ').collect::<Vec<_>>()[..]
        && let Some(address) = field.strip_prefix("peer=").and_then(|name| peers?.address_of(name))
    {
        return format!("{module} {event} {field} address={address} {rest}");
    }
    line
}

fn log_line(level: Level, line: &str) {
    let level = match level {
        Level::Error => log::Level::Error,
        Level::Warn => log::Level::Warn,
        Level::Info => log::Level::Info,
        Level::Debug => log::Level::Debug,
    };
    log::log!(target: "core", level, "core: {line}");
}
