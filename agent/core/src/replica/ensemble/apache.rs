//! Which members run Apache's server. While one does, nothing is committed that it cannot take.
//!
//! Our servers recognise each other by the mark of `zab::extension`, which a leader and a learner
//! exchange. Each server remembers the kind of the members that it has met since its start. A
//! member that it has not met may be Apache's, unless the ensemble has an agreed id: only our
//! voters agree on one.

use std::collections::BTreeMap;

use zk_wire::Code;

use crate::effect::Level;
use crate::log_events::WRITE_REFUSED;
use crate::members::{Known, Sid};
use crate::replica::cx::Cx;
use crate::replica::rate_limit::LogRateLimit;

/// The largest request that Apache's servers accept, in bytes. `jute.maxbuffer` in `zoo.cfg` does
/// not change it; only a system property on each of them does.
const REQUEST_BYTES_MAX: usize = crate::config::APACHE_REQUEST_BYTES_MAX;
/// Bytes of a request's header.
const HEADER_BYTES: usize = 8;
/// Pause between two warnings, in ms.
const WARNING_PAUSE_MS: i64 = 60_000;

/// A member that is Apache's or may be, and words for which of the two.
pub type Suspect = (Sid, &'static str);

#[derive(Debug, Default)]
pub struct Kinds {
    /// Whether each server that was met is ours.
    runs_agent: BTreeMap<Sid, bool>,
    /// `met` holds a `false`.
    any_zookeeper: bool,
    size_warnings: LogRateLimit,
}

impl Kinds {
    pub fn has_met_apache(&self) -> bool {
        self.any_zookeeper
    }

    pub fn meet(&mut self, sid: Sid, is_agent: bool) {
        if sid >= 0 {
            self.runs_agent.insert(sid, is_agent);
            self.any_zookeeper = self.runs_agent.values().any(|is_agent| !is_agent);
        }
    }

    pub fn find_apache(&self, me: Sid, known: &Known, id_agreed: bool) -> Option<Suspect> {
        if id_agreed && !self.any_zookeeper {
            return None;
        }
        let members = known.both().flat_map(|members| members.servers.keys());
        members.filter(|sid| **sid != me).find_map(|sid| match self.runs_agent.get(sid) {
            Some(true) => None,
            Some(false) => Some((*sid, "is Apache's")),
            None if id_agreed => None,
            None => Some((*sid, "was not met yet and may be Apache's")),
        })
    }

    /// Refuses a write that is too large for Apache's servers, with the error that their clients
    /// see. A member that cannot read a txn leaves the ensemble and cannot return.
    pub fn refuse(&mut self, cx: &mut Cx, (sid, description): Suspect, body_bytes: usize) -> Code {
        if self.size_warnings.try_acquire(cx.now, WARNING_PAUSE_MS) {
            let line = format!(
                "{WRITE_REFUSED} bytes={} reason=\"server {sid} {description}, and Apache's \
                 servers take {REQUEST_BYTES_MAX} at most; larger writes are possible when all \
                 members are zk-agent\"",
                HEADER_BYTES + body_bytes
            );
            cx.log(Level::Warn, line);
        }
        Code::CONNECTION_LOSS
    }
}

pub fn is_too_large(body_bytes: usize) -> bool {
    HEADER_BYTES + body_bytes > REQUEST_BYTES_MAX
}
