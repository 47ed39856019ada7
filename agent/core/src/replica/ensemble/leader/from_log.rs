//! Sends a learner txns from the log on disk, when it lacks more than memory holds.
//!
//! The shell reads one piece, and the next one when the network has taken that. The first piece
//! shows whether the learner's log is a part of the leader's. If the log is gone or unreadable, the
//! learner is sent the database.

use zk_wire::Zxid;

use super::Leader;
use super::follower::Stage;
use crate::effect::{Effect, Level};
use crate::history::LogPiece;
use crate::ids::PeerId;
use crate::replica::ensemble::host::Host;
use crate::zab::packet::{self, kind};

/// Bytes of txns in one piece.
const PIECE_BYTES: usize = 256 << 10;
/// Bytes of a znode in a database that is sent, without its path and its data.
const ZNODE_BYTES: u64 = 76;
/// A log of this many times the txns in memory is sent however small the database is, because a
/// learner that gets the database cannot keep its clients.
const SHORT_LOG_FACTOR: u64 = 5;

impl Leader {
    /// Asks for the piece after a learner's position.
    pub(super) fn read_log(&mut self, host: &mut Host, peer: PeerId, stage: Stage) {
        let after = self.learners[&peer].position;
        let through = host.pipeline.applied().min(host.pipeline.durable());
        self.move_to(host.peers, peer, stage, after);
        host.cx.push(Effect::ReadLog { peer, after, through, bytes_max: PIECE_BYTES });
    }

    pub(super) fn on_log_read(
        &mut self,
        host: &mut Host,
        peer: PeerId,
        after: Zxid,
        piece: Option<&LogPiece>,
    ) {
        let Some(follower) = self.learners.get(&peer).filter(|f| f.position == after) else {
            return;
        };
        let piece = piece.and_then(|piece| Some((piece, piece.txns().next()?.0)));
        match (follower.stage, piece) {
            (Stage::ReadingFirst, _) => self.on_first_piece(host, peer, after, piece),
            (Stage::ReadingNext, Some((piece, first))) if continues(piece, first, after) => {
                self.send_piece(host, peer, piece);
            }
            (Stage::ReadingNext, _) => {
                self.unreadable = self.unreadable.max(after);
                self.drop_learner(host, peer, "the rest of the log cannot be read");
            }
            _ => {}
        }
    }

    /// `piece` comes with the zxid of its first txn.
    fn on_first_piece(
        &mut self,
        host: &mut Host,
        peer: PeerId,
        after: Zxid,
        piece: Option<(&LogPiece, Zxid)>,
    ) {
        let (top, sid) = (self.top(host.pipeline), self.learners[&peer].sid);
        let piece = piece.filter(|(piece, _)| is_worth_sending(host, piece));
        let method = piece.and_then(|(piece, first)| match piece.before? {
            // An epoch's first zxid is in no log.
            before if before == after || after.counter() == 0 => {
                Some((piece, "DIFF", kind::DIFF, top))
            }
            before if first.epoch() == after.epoch() => Some((piece, "TRUNC", kind::TRUNC, before)),
            _ => None,
        });
        let Some((piece, by, kind, zxid)) = method else {
            self.follower(peer).stage = Stage::LogUseless;
            return self.bring_up(host, peer);
        };
        let line = format!("ensemble: syncing server={sid} by={by} from={after} to={top} log=disk");
        host.cx.log(Level::Info, line);
        host.cx.measures.counts.diffs += 1;
        host.cx.send_packet(peer, kind, zxid, None);
        self.send_piece(host, peer, piece);
    }

    fn send_piece(&mut self, host: &mut Host, peer: PeerId, piece: &LogPiece) {
        let (last, _) = piece.txns().last().expect("empty pieces are not sent");
        host.cx.send_peer(peer, |out| {
            piece.txns().for_each(|(zxid, txn)| packet::put_committed(zxid, txn, out));
        });
        self.move_to(host.peers, peer, Stage::SendingPiece, last);
    }
}

/// Whether the rest of the log is short, or short enough beside the database
/// (`snapshotSizeFactor`).
fn is_worth_sending(host: &Host, piece: &LogPiece) -> bool {
    let tree = host.pipeline.tree();
    let database_bytes = tree.content_bytes() + tree.len() as u64 * ZNODE_BYTES;
    let permille = host.cx.config.log_sync_permille.map(u64::from);
    let is_short = piece.bytes_above < SHORT_LOG_FACTOR * host.cx.config.history_bytes_max as u64;
    permille.is_some_and(|permille| {
        is_short || permille == 0 || piece.bytes_above <= database_bytes / 1000 * permille
    })
}

/// Whether a piece that begins with the txn `first` directly follows `after`.
fn continues(piece: &LogPiece, first: Zxid, after: Zxid) -> bool {
    piece.before == Some(after) || (after.counter() == 0 && first.0 == after.0 + 1)
}
