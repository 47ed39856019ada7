//! Expires a session on the client's side after a long time without a server.
//!
//! A server refuses a client that has seen a newer zxid, so a rebuilt ensemble never reports the
//! expiry. Giving up therefore also discards the last zxid.

use std::hash::Hash;

use log::Level;
use zk_wire::Zxid;

use super::Session;

/// When to give up, and what remains to be done afterward.
#[derive(Default)]
pub(super) struct GiveUpState {
    /// The time without a server after which the session expires, or 0 for no limit.
    after_ms: u64,
    /// When a server was last heard from. This is `None` while there is nothing to give up.
    contact_ms: Option<u64>,
    /// The last zxid of the abandoned session, until it has been compared with a new one.
    abandoned_zxid: Option<Zxid>,
    /// Whether the watches come from an abandoned session and no server has confirmed them yet.
    has_stale_watches: bool,
}

impl GiveUpState {
    pub(super) fn on_contact(&mut self, now_ms: u64) {
        self.contact_ms = Some(now_ms);
    }

    pub(super) fn on_watches_restored(&mut self) {
        self.has_stale_watches = false;
    }
}

impl<T, W: Clone + Eq + Hash> Session<T, W> {
    /// Sets the time without a server after which the session expires. Call it before `open`.
    pub(crate) fn set_give_up_after_ms(&mut self, now_ms: u64, after_ms: u64) {
        self.give_up.after_ms = after_ms;
        if self.has_global_id || self.identity.last_zxid > Zxid::ZERO {
            self.give_up.on_contact(now_ms);
        }
    }

    /// Returns when the client will treat the session as expired, or `u64::MAX` for never.
    pub(super) fn give_up_deadline_ms(&self) -> u64 {
        if self.give_up.after_ms == 0 || self.state.is_connected() || self.state.is_final() {
            return u64::MAX;
        }
        // The server may have granted a longer timeout than the client requested.
        let after_ms = self.give_up.after_ms.max(self.timeout_ms as u64);
        self.give_up.contact_ms.map_or(u64::MAX, |contact_ms| contact_ms.saturating_add(after_ms))
    }

    pub(super) fn on_give_up(&mut self, now_ms: u64) {
        self.give_up.contact_ms = None;
        if self.config.recreate {
            let last_zxid = std::mem::replace(&mut self.identity.last_zxid, Zxid::ZERO);
            self.give_up.abandoned_zxid = self.give_up.abandoned_zxid.max(Some(last_zxid));
            self.give_up.has_stale_watches = true;
        }
        // If a server has already reported the expiry, only the zxid was left to discard.
        if self.identity.id != 0 {
            self.log_event(Level::Warn, "expired", "no connection within give_up_after_ms");
            self.expire(now_ms);
        }
    }

    /// Returns the zxid after which a change fires a restored watch.
    pub(super) fn watches_zxid(&self) -> i64 {
        // Zero would not fire the watches on the root of an empty tree, whose zxids are also zero.
        if self.give_up.has_stale_watches { -1 } else { self.identity.last_zxid.0 }
    }

    /// Warns if the first zxid after giving up is older than the last one before it.
    pub(super) fn check_zxid_after_give_up(&mut self, zxid: Zxid) {
        if zxid > Zxid::ZERO
            && let Some(abandoned) = self.give_up.abandoned_zxid.take()
            && zxid < abandoned
        {
            let reason = format!(
                "the server is at {:#x}, but this client has seen {:#x}; fencing tokens may repeat",
                zxid.0, abandoned.0
            );
            self.log_event(Level::Warn, "zxid went backward", reason);
        }
    }
}
