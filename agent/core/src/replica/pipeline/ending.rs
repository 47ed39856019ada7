//! The end of a session. As a rule one closeSession deletes all its ephemerals.
//!
//! With more than `ephemerals_per_txn_max` of them that would stall every server, so it takes several txns:
//!
//! 1. A createSession with the timeout 0 marks the session as ending. No client can resume it then, under
//!    any leader, so none goes on with a part of its ephemerals.
//! 2. Multis delete the ephemerals, each after the one before is applied. Other writes come in between.
//! 3. A closeSession deletes the rest.

use zk_wire::{Op, Writer, Zxid};

use super::Pipeline;
use super::sequencer::Sequencer;
use super::write::{Prepared, Write};
use crate::effect::Level;
use crate::log_events::SESSION_EXPIRED;
use crate::replica::cx::Cx;
use crate::session::table::ENDING_TIMEOUT_MS;
use crate::txn::TxnHeader;

/// One multi deletes this part of the limit.
const MULTIS_PER_LIMIT: usize = 5;

/// The leader's progress with the first session that is ending.
#[derive(Debug, Default)]
pub(super) struct Ending {
    /// The next txn is made when this one is applied.
    after: Zxid,
    /// Znodes that were ephemerals of an ending session when the list was made.
    left: Vec<u32>,
}

impl Pipeline {
    /// Closes a session for which no client waits.
    pub fn close_session(&mut self, cx: &mut Cx, sequencer: &mut dyn Sequencer, session: i64) {
        self.end_session(cx, sequencer, Write::of_server(Op::CLOSE_SESSION, session, cx.now));
    }

    /// Closes the sessions that have timed out, and returns their number. When they have as many
    /// ephemerals as one txn may delete, further ones wait for the next tick.
    pub fn expire_sessions(&mut self, cx: &mut Cx, sequencer: &mut dyn Sequencer) -> usize {
        let mut ephemerals = 0;
        let expired = self.sessions.expired_until(|session| {
            ephemerals += self.tree.owned_by(session).0;
            ephemerals >= cx.config.ephemerals_per_txn_max
        });

        for session in &expired {
            let timeout_ms = self.sessions.find(*session).map_or(0, |entry| entry.timeout_ms);
            cx.log(
                Level::Info,
                format!("{SESSION_EXPIRED} session={session:#x} timeout_ms={timeout_ms}"),
            );
            self.close_session(cx, sequencer, *session);
        }
        expired.len()
    }

    /// Makes the one txn that a request to close a session becomes. From now on its writes are refused.
    pub(super) fn end_session(&mut self, cx: &mut Cx, sequencer: &mut dyn Sequencer, write: Write) {
        let session = write.session;
        let pending = self.outstanding.ephemerals(session).filter(|(_, exists)| *exists).count();
        let ephemerals = self.tree.owned_by(session).0 + pending;
        if ephemerals > cx.config.ephemerals_per_txn_max && sequencer.all_know_endings() {
            let line = format!("session={session:#x} ephemerals={ephemerals}");
            cx.log(Level::Info, format!("session: ending in several txns {line}"));
            let result = self.make(cx, sequencer, write, |_, out| {
                TxnHeader::set_op(out, Op::CREATE_SESSION);
                out.put_int(ENDING_TIMEOUT_MS);
                Prepared::Body { digest: true }
            });
            result.expect("the mark always becomes a txn");
        } else {
            self.make_close(cx, sequencer, write);
        }

        if let Some(session) = self.sessions.find_mut(session) {
            session.closing = true;
        } else if self.pending.opens_and_closes_session(session) {
            self.closed_early.insert(session);
        }
    }

    fn make_close(&mut self, cx: &mut Cx, sequencer: &mut dyn Sequencer, write: Write) {
        let result = self.make(cx, sequencer, write, |preparer, out| Prepared::Body {
            digest: preparer.close_session(out),
        });
        result.expect("closeSession always becomes a txn");
    }

    /// The ending session whose next txn can be made now.
    pub(super) fn due_ending(&self) -> Option<i64> {
        if self.applied() < self.ending.after {
            return None;
        }
        self.sessions.first_ending()
    }

    /// Makes that txn.
    pub fn continue_ending(&mut self, cx: &mut Cx, sequencer: &mut dyn Sequencer) {
        let Some(session) = self.due_ending() else { return };
        let mut left = std::mem::take(&mut self.ending.left);
        let limit = cx.config.ephemerals_per_txn_max;

        if self.tree.owned_by(session).0 <= limit {
            left = Vec::new();
            self.make_close(cx, sequencer, Write::of_server(Op::CLOSE_SESSION, session, cx.now));
        } else {
            if left.is_empty() {
                left.extend(self.tree.owned_by(session).1);
            }
            let write = Write::of_server(Op::MULTI, session, cx.now);
            // Pending txns may delete all that were chosen; then no txn is made.
            let _ = self.make(cx, sequencer, write, |preparer, out| {
                let chosen =
                    std::iter::from_fn(|| left.pop()).take(limit.div_ceil(MULTIS_PER_LIMIT));
                match preparer.delete_ephemerals(chosen, out) {
                    0 => Prepared::Nothing,
                    _ => Prepared::Body { digest: true },
                }
            });
        }
        self.ending = Ending { after: self.logged, left };
    }
}
