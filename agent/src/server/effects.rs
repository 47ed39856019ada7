//! Carries out the core's effects.

use zk_core::effect::LogLevel;
use zk_core::metrics::SizeStats;
use zk_core::{Effect, Effects};

use super::{AdminFrontend, ClientFrontend, LoopExit, RunningServer};
use crate::admin::ServerInfo;
use crate::disk::DiskService;
use crate::log_events::REPAIR_DONE;
use crate::sys::heap;

impl RunningServer {
    /// Carries out the core's effects in order. After a disk failure, all further effects are
    /// discarded because they may depend on the failed operation.
    pub(super) fn carry_out(&mut self) {
        if self.has_failed() {
            self.core.effects.list.clear();
        }
        self.send_single_reply();

        let RunningServer { disk, peers, lifecycle, .. } = self;
        let ClientFrontend { table: clients, sasl, wide, .. } = &mut self.clients;
        let AdminFrontend { info, meters, .. } = &mut self.admin;
        let Effects { list, bytes } = &mut self.core.effects;
        for effect in list.drain(..) {
            match effect {
                Effect::Append { zxid, txn } => {
                    if let Some(ensemble) = &mut info.ensemble {
                        ensemble.proposals.add(txn.len());
                    }
                    self.memory.burst.on_logged(txn.len());
                    disk.append(zxid, &bytes[txn]);
                    meters.commits.on_logged(zxid, meters.turn_started_us);
                    self.appended = true;
                }
                Effect::Send { conn, frames } => {
                    clients.send(conn.0, &wide.for_client(conn.0, &bytes[frames]))
                }
                Effect::Close { conn } => clients.close(conn.0, self.now.mono_ms),
                Effect::Pause { conn, is_backpressure } => {
                    clients.set_paused(conn.0, true);
                    if is_backpressure {
                        clients.begin_wait(conn.0, self.now.mono_ms);
                    }
                }
                Effect::Authenticate { conn, token } => sasl.verify(conn.0, &bytes[token]),
                Effect::Resume { conn } => clients.set_paused(conn.0, false),
                Effect::SnapshotBegin { zxid, replaces } => {
                    meters.snapshots.began_ms = self.now.mono_ms;
                    disk.schedule.on_begun(self.now.mono_ms, disk.queued_bytes());
                    disk.snapshots.begin(zxid, replaces);
                    if replaces {
                        return_tree_memory();
                    }
                }
                Effect::SnapshotBytes { piece, last } => disk.snapshots.piece(&bytes[piece], last),
                Effect::SnapshotAbandon => disk.snapshots.abandon(),
                Effect::SaveEpochs { epochs } => disk.save_epochs(epochs),
                Effect::SaveEnsembleId { cluster } => disk.save_ensemble_id(cluster),
                Effect::SaveSessionKeys { keys } => {
                    if let Err(error) = disk.save_session_keys(&keys) {
                        self.exit_reason = Some(LoopExit::DiskFailed(error.to_string()));
                        break;
                    }
                }
                Effect::SaveProvenance { provenance, lazily } => {
                    disk.save_provenance(&provenance, lazily)
                }
                Effect::SaveMembership { list } => disk.save_membership(&list),
                Effect::SetDataAside => disk.sets_aside = true,
                Effect::RepairFinished => on_repaired(info, disk),
                Effect::ReloadState { cut } => {
                    return_tree_memory();
                    disk.reload(cut);
                }
                Effect::ReadLog { peer, after, through, bytes_max } => {
                    disk.read_log(peer, after, through, bytes_max);
                }
                Effect::SetServing { on } => {
                    clients.set_serving(on);
                    on_serving(on, info, self.now.mono_ms);
                    lifecycle.systemd.invalidate_status();
                }
                Effect::Log { level, line } => match peers {
                    Some(peers) => log_line(level, &peers.with_address(line)),
                    None => log_line(level, &line),
                },
                Effect::ClientRefused { conn, cause, reason } => {
                    clients.note_refusal(conn.0, cause, reason)
                }
                Effect::Audit(line) => lifecycle.audit.change(&line),
                other => {
                    let peers = peers.as_mut().expect("only ensemble members emit peer effects");
                    if let Err(error) = peers.carry_out(other, bytes, disk, info, self.now.mono_ms)
                    {
                        self.exit_reason = Some(LoopExit::DiskFailed(error.to_string()));
                        break;
                    }
                }
            }
        }
        self.core.clear_effect_buffer();
    }

    /// Sends replies without copying them if they are the only effect, which is typical for a batch
    /// of reads. This is skipped while transactions are waiting to be submitted, because the slower
    /// disk write should start first.
    #[inline]
    fn send_single_reply(&mut self) {
        let Effects { list, bytes } = &mut self.core.effects;
        if !self.appended
            && let [Effect::Send { conn, frames }] = &list[..]
        {
            let ClientFrontend { table, wide, .. } = &mut self.clients;
            table.send_now(conn.0, &wide.for_client(conn.0, &bytes[frames.clone()]));
            list.clear();
        }
    }
}

/// Returns the memory that releasing or loading a tree has freed to the kernel.
///
/// The server has no clients at this point. Otherwise, the next trim would do this work, possibly
/// while the server is the leader and a long pause would cause an election.
pub(super) fn return_tree_memory() {
    heap::trim();
}

fn on_serving(is_serving: bool, info: &mut ServerInfo, now_ms: i64) {
    log::info!("server: serves={is_serving}");
    if let Some(ensemble) = &mut info.ensemble {
        ensemble.since_ms = now_ms;
        ensemble.proposals = SizeStats::default();
    }
}

fn on_repaired(info: &mut ServerInfo, disk: &DiskService) {
    if let Some(ensemble) = &mut info.ensemble {
        ensemble.repairs += 1;
    }
    // The exact directory is unknown if an earlier process set the files aside.
    let directory =
        disk.set_aside_dir.clone().unwrap_or_else(|| disk.dir().data().join("damaged-*"));
    log::warn!("{REPAIR_DONE} folder={}", directory.display());
}

fn log_line(level: LogLevel, line: &str) {
    let level = match level {
        LogLevel::Error => log::Level::Error,
        LogLevel::Warn => log::Level::Warn,
        LogLevel::Info => log::Level::Info,
        LogLevel::Debug => log::Level::Debug,
    };
    log::log!(target: "core", level, "core: {line}");
}
