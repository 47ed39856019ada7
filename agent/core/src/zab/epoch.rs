//! Which epochs elections can have reached.
//!
//! Each election takes the epoch after the largest accepted one. A damaged file or a hostile peer
//! with a huge epoch would use up all that are left, so an epoch far above the known ones is
//! refused.

use zk_wire::Zxid;

/// Elections that others may have held while a server was away: one a second for half a year.
const AHEAD_MAX: i64 = 1 << 24;
/// The largest epoch that a server without an epoch accepts; half of all epochs remain.
const FIRST_MAX: i64 = 1 << 30;

/// The zxid at which an epoch begins. No txn has it.
pub fn first_zxid(epoch: i64) -> Zxid {
    Zxid::new(i32::try_from(epoch).expect("an epoch has 32 bits"), 0)
}

/// Whether an epoch that another server names can be true. `known`: the newest that this server has
/// accepted, 0 for none.
pub fn is_credible(known: i64, reported: i64) -> bool {
    reported <= if known > 0 { known + AHEAD_MAX } else { FIRST_MAX }
}

/// The reason for refusing a server with such an epoch, and the remedy.
pub fn refusal(sid: i64, reported: i64, known: i64) -> String {
    format!(
        "server {sid} names epoch {reported}, which no elections have reached: {known} is known \
         here; its epoch files are damaged, so empty its data directory and start it again"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leap_is_refused_and_elections_are_not() {
        assert!(is_credible(0, 0) && is_credible(0, 5_000_000) && is_credible(7, 1_000_000));
        assert!(!is_credible(0, i64::from(i32::MAX)) && !is_credible(7, i64::from(i32::MAX)));
        assert!(!is_credible(7, i64::MAX) && is_credible(7, -1));
    }
}
