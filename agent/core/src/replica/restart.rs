//! Hands held clients over from a stopping server to the next process, which continues the hold.
//!
//! This is safe only if the next process loads exactly the state that the clients have seen.
//! Otherwise they would miss the watch events of later transactions. The header identifies that
//! state:
//!
//! ```text
//! head = is a member, the tree's zxid, the last txn, the tree's digest,
//!        the leader's epoch, when it was confirmed, when this process stopped          all as jute
//! ```

use zk_wire::jute::{DecodeError, Reader};
use zk_wire::{Writer, Zxid};

use super::Replica;
use super::clients::LeaderContact;
use super::context::StepContext;
use crate::bugs::{self, PlantedBug};
use crate::effect::{Effect, Effects, LogLevel};
use crate::ids::ConnId;
use crate::log_events::{ADOPTED, NOT_ADOPTED};
use crate::time::Now;

/// A restart is estimated to take `RESTART_MS`, plus 1 ms for every `ZNODES_PER_MS` znodes.
const RESTART_MS: i64 = 300;
const ZNODES_PER_MS: usize = 1500;

struct HandoverHeader {
    is_member: bool,
    applied: Zxid,
    last_txn: Zxid,
    digest: u64,
    contact: LeaderContact,
    stopped_ms: i64,
}

impl HandoverHeader {
    fn decode(reader: &mut Reader<'_>) -> Result<HandoverHeader, DecodeError> {
        Ok(HandoverHeader {
            is_member: reader.boolean("Head.member")?,
            applied: Zxid(reader.long("Head.applied")?),
            last_txn: Zxid(reader.long("Head.lastTxn")?),
            digest: reader.long("Head.digest")? as u64,
            contact: LeaderContact {
                epoch: reader.long("Head.epoch")?,
                confirmed_ms: reader.long("Head.confirmed")?,
            },
            stopped_ms: reader.long("Head.stopped")?,
        })
    }
}

impl Replica {
    fn restart_ms(&self) -> i64 {
        RESTART_MS + (self.tree().len() / ZNODES_PER_MS) as i64
    }

    /// Returns whether clients could be held until the next process is ready to serve them.
    pub fn can_hand_over(&self, now: Now) -> bool {
        let would_hold = self.ensemble.as_ref().is_none_or(|ensemble| ensemble.would_hold(now));
        (would_hold || self.clients.contact().is_some()) && self.restart_ms() <= self.config.hold_ms
    }

    /// Returns whether a snapshot would make the next startup significantly faster.
    pub fn has_long_log(&self) -> bool {
        self.pipeline.has_long_log()
    }

    /// Returns whether a snapshot of this server's own tree is being written or is about to start.
    pub fn is_writing_snapshot(&self) -> bool {
        self.pipeline.is_writing_snapshot()
    }

    /// Returns whether a stopping server has finished applying and syncing its logged transactions,
    /// or can make no further progress.
    pub fn is_settled(&self) -> bool {
        self.pipeline.pending().is_empty() && self.pipeline.is_all_durable()
            || !self.clients.are_served()
    }

    /// Encodes the handover header. Call this after
    /// [`Event::HandingOver`](crate::Event::HandingOver). `stopped_ms` is the time at which the
    /// server stopped reading from clients.
    ///
    /// # Errors
    /// Returns the reason if no connections can be handed over.
    pub fn hand_over(&self, stopped_ms: i64) -> Result<Vec<u8>, &'static str> {
        let contact = self
            .clients
            .contact()
            .ok_or("this server cannot hold its clients during the restart")?;
        if !self.pipeline.pending().is_empty() && !bugs::on(PlantedBug::AdoptedAbove) {
            return Err("the last transactions were not committed in time");
        }
        if self.pipeline.is_ahead_of_disk() {
            return Err("the last transactions did not reach the disk in time");
        }

        let mut out = Vec::new();
        out.put_boolean(self.ensemble.is_some());
        let applied = self.pipeline.applied().0;
        let digest = self.tree().digest() as i64;
        let LeaderContact { epoch, confirmed_ms } = contact;
        for number in [applied, self.applied_txn().0, digest, epoch, confirmed_ms, stopped_ms] {
            out.put_long(number);
        }
        Ok(out)
    }

    /// Appends the state of one connection to `out`, and returns the monotonic time at which its
    /// hold expires.
    ///
    /// # Errors
    /// Returns the reason if the connection must be closed instead.
    pub fn hand_over_conn(
        &self,
        now: Now,
        conn: ConnId,
        out: &mut Vec<u8>,
    ) -> Result<i64, &'static str> {
        let until_ms = now.mono_ms + self.restart_ms();
        self.clients.encode_held(conn, &self.config, until_ms, out)
    }

    /// Verifies that the loaded state matches the state that the previous process served.
    fn check_handover_header(&self, now: Now, head: &[u8]) -> Result<HandoverHeader, String> {
        let head =
            HandoverHeader::decode(&mut Reader::new(head)).map_err(|error| error.to_string())?;
        let loaded = self.pipeline.applied();
        // The first zxid of an epoch has no transaction, so it never appears in the log.
        let entered = self.ensemble.as_ref().map_or(-1, |ensemble| ensemble.current_epoch());
        let begins_epoch =
            head.applied.counter() == 0 && head.applied > loaded && head.applied.epoch() <= entered;
        let is_same = (loaded == head.applied || (loaded == head.last_txn && begins_epoch))
            && head.digest == self.tree().digest();
        let is_past = |time_ms: i64| (0..=now.mono_ms).contains(&time_ms);

        if head.is_member != self.ensemble.is_some() {
            Err("the server has joined or left an ensemble".to_owned())
        } else if self.ensemble.as_ref().is_some_and(|ensemble| ensemble.refuses_clients()) {
            Err("the configuration file omits a quorum of the active voters".to_owned())
        } else if !is_same && !bugs::on(PlantedBug::AdoptedAbove) {
            Err(format!(
                "the recovered data (zxid {loaded}) differs from the data served before the \
                 restart (zxid {})",
                head.applied
            ))
        } else if !is_past(head.contact.confirmed_ms) || !is_past(head.stopped_ms) {
            Err("the connections were saved before the host last booted".to_owned())
        } else {
            Ok(head)
        }
    }

    pub(super) fn on_adopted(
        &mut self,
        now: Now,
        head: &[u8],
        conns: &[(ConnId, &[u8])],
        effects: &mut Effects,
    ) {
        let checked = self.check_handover_header(now, head);
        let Replica { config, pipeline, clients, ensemble, metrics } = self;
        let cx = &mut StepContext { now, config, effects, metrics };
        assert_eq!(clients.count(), 0, "connections must be adopted before any are opened");

        let head = match checked {
            Ok(head) => head,
            Err(reason) => {
                for (conn, _) in conns {
                    cx.push(Effect::Close { conn: *conn });
                }
                let line = format!("{NOT_ADOPTED} connections={} reason={reason:?}", conns.len());
                cx.log(LogLevel::Warn, line);
                return;
            }
        };

        if head.applied > pipeline.applied() {
            pipeline.begin_epoch(head.applied);
        }
        let count = clients.adopt(cx, pipeline, head.contact, conns);
        let closed = conns.len() - count;
        let paused_ms = now.mono_ms - head.stopped_ms;
        let line = format!("{ADOPTED} connections={count} closed={closed} paused_ms={paused_ms}");
        cx.log(LogLevel::Info, line);
        if ensemble.is_none() {
            clients.on_confirmed(cx, pipeline, Zxid::ZERO);
        }
    }
}
