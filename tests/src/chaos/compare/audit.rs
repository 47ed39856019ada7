//! Finds lost writes: acknowledged znodes that a serving member lacks after a sync.

use std::collections::BTreeSet;
use std::time::Duration;

use zkclient::Code;

use super::roles::{EpisodeContext, LEDGER};
use super::session::NativeSession;
use crate::wait;

/// How long the audit tries to read from one server.
const READ_MAX: Duration = Duration::from_secs(20);

/// The acknowledged writes of all episodes in a trial.
#[derive(Default)]
pub struct LedgerAudit {
    acknowledged: BTreeSet<String>,
    lost: BTreeSet<String>,
}

impl LedgerAudit {
    /// Reads the ledger and the register on each server. Returns whether all servers answered.
    pub fn inspect(&mut self, context: &EpisodeContext, servers: &[String]) -> bool {
        self.acknowledged.extend(context.history().ledger.iter().map(|write| write.name.clone()));
        let mut all_answered = true;
        for server in servers {
            match wait::within(READ_MAX, || read_ledger(context, server)) {
                Some(present) => self.compare(&present),
                None => all_answered = false,
            }
        }
        all_answered
    }

    /// Returns the writes that were found missing, and stops looking for them.
    pub fn take_lost(&mut self) -> BTreeSet<String> {
        self.acknowledged.retain(|name| !self.lost.contains(name));
        std::mem::take(&mut self.lost)
    }

    fn compare(&mut self, present: &BTreeSet<String>) {
        self.lost.extend(self.acknowledged.difference(present).cloned());
    }
}

fn read_ledger(context: &EpisodeContext, server: &str) -> Option<BTreeSet<String>> {
    let mut session = NativeSession::open(server, 40_000);
    session.client.wait_connected(READ_MAX.as_millis() as u64).ok()?;
    // This read includes the sync.
    context.read_register(&mut session)?;
    match session.client.list(LEDGER) {
        Err(zkclient::Error::Server(Code::NO_NODE)) => Some(BTreeSet::new()),
        names => names.ok().map(BTreeSet::from_iter),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_any_server_lacks_is_reported_once() {
        let names =
            |list: &str| list.split_whitespace().map(str::to_owned).collect::<BTreeSet<_>>();
        let mut audit = LedgerAudit { acknowledged: names("a b"), ..LedgerAudit::default() };
        audit.compare(&names("a unacknowledged"));
        audit.compare(&names("a b"));
        assert_eq!(audit.take_lost(), names("b"));
        audit.compare(&names("a"));
        assert_eq!(audit.take_lost(), names(""));
    }
}
