//! Checks the invariants that are observed through a server's log messages.

use zk_core::zab::packet::kind;

use super::{InvariantMonitor, InvariantResult, broken, server_name};

impl InvariantMonitor {
    /// Invariant 28: a zk-agent server never receives an unexpected packet from another zk-agent
    /// server.
    pub(super) fn i28_nothing_is_out_of_phase(&self, server: usize, line: &str) -> InvariantResult {
        const CONTRADICTIONS: [&str; 11] = [
            "packet ",
            "COMMIT of",
            "is proposed again",
            "comes after",
            "contains transaction",
            "cannot be decoded",
            "TRUNC to",
            "NEWLEADER of",
            "a promise without",
            "a proposal without",
            "a malformed notification",
        ];
        let closed = line.contains("closed peer") || line.starts_with("election:");
        if closed && CONTRADICTIONS.iter().any(|text| line.contains(text)) {
            let text = format!("{}: {line}", server_name(server));
            return Err(broken("i28_nothing_is_out_of_phase", text));
        }
        Ok(())
    }

    /// Invariant 30: a learner that failed to write a leader's snapshot backs off before it
    /// retries, because each attempt costs the leader a full transfer.
    pub(super) fn i30_who_has_no_room_pauses(
        &mut self,
        server: usize,
        line: &str,
        now_ms: i64,
    ) -> InvariantResult {
        const PAUSE_MS_MIN: i64 = 1_000;
        let known = &mut self.servers[server];
        if let Some(leader) = line.strip_prefix("ensemble: elected leader=") {
            known.leader = leader.parse().ok();
        }

        let asked = line.starts_with(&format!("ensemble: syncing kind={} ", kind::SNAP));
        match (known.refused, known.leader) {
            (Some((leader, at_ms)), Some(current)) if asked && leader == current => {
                if now_ms - at_ms >= PAUSE_MS_MIN {
                    return Ok(());
                }
                let ms = now_ms - at_ms;
                let text =
                    format!("{} was sent another snapshot after only {ms} ms", server_name(server));
                Err(broken("i30_who_has_no_room_pauses", text))
            }
            _ => Ok(()),
        }
    }
}
