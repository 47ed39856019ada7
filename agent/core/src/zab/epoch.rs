//! Rejects implausibly high epochs.
//!
//! Each new leader uses the epoch after the highest accepted one. A huge epoch from a damaged file
//! or a hostile peer would use up all remaining epochs, so an epoch far above the known ones is
//! rejected.

use zk_wire::Zxid;

/// The maximum number of elections that a server may have missed. This allows for one election per
/// second for half a year.
const AHEAD_MAX: i64 = 1 << 24;
/// The highest epoch that a server without an epoch accepts. It leaves half of all epochs
/// available.
const FIRST_MAX: i64 = 1 << 30;

/// Returns the zxid at which an epoch begins. No transaction has this zxid.
pub fn first_zxid(epoch: i64) -> Zxid {
    Zxid::new(i32::try_from(epoch).expect("an epoch fits in 32 bits"), 0)
}

/// Returns whether an epoch that another server has reported is plausible. `known` is the newest
/// epoch that this server has accepted, or 0 if there is none.
pub fn is_plausible(known: i64, reported: i64) -> bool {
    reported <= if known > 0 { known + AHEAD_MAX } else { FIRST_MAX }
}

/// Returns the message that explains why a server with an implausible epoch is rejected.
pub fn rejection_message(sid: i64, reported: i64, known: i64) -> String {
    format!(
        "server {sid} reports epoch {reported}, which is implausibly far ahead of the known epoch \
         {known}; its epoch files are damaged, so empty its data directory and start it again"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leap_is_refused_and_elections_are_not() {
        assert!(is_plausible(0, 0) && is_plausible(0, 5_000_000) && is_plausible(7, 1_000_000));
        assert!(!is_plausible(0, i64::from(i32::MAX)) && !is_plausible(7, i64::from(i32::MAX)));
        assert!(!is_plausible(7, i64::MAX) && is_plausible(7, -1));
    }
}
