//! Defines the zxid, which identifies and orders transactions.

/// A transaction ID, with the epoch in the upper 32 bits and a counter in the lower 32 bits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Zxid(pub i64);

impl Zxid {
    /// The zxid of an empty database.
    pub const ZERO: Zxid = Zxid(0);
    /// The placeholder for a missing zxid. It is sent with watch events that a reconnecting client
    /// has missed, and in replies to unknown requests.
    pub const NONE: Zxid = Zxid(-1);

    /// Creates a zxid from an epoch and a counter.
    pub fn new(epoch: i32, counter: u32) -> Zxid {
        Zxid((i64::from(epoch) << 32) | i64::from(counter))
    }

    /// Parses the form that `Display` writes, such as `0x700000003`.
    pub fn from_hex(text: &str) -> Option<Zxid> {
        let bits = u64::from_str_radix(text.strip_prefix("0x")?, 16).ok()?;
        Some(Zxid(bits as i64))
    }

    /// Returns the epoch. As in ZooKeeper, the sign is preserved, so the epoch of [`Zxid::NONE`] is
    /// -1.
    pub fn epoch(self) -> i64 {
        self.0 >> 32
    }

    /// Returns the counter within the epoch.
    pub fn counter(self) -> u32 {
        (self.0 & 0xffff_ffff) as u32
    }

    /// Returns the next zxid, or `None` on overflow. As on a standalone ZooKeeper server, the
    /// counter carries over into the epoch.
    pub fn next(self) -> Option<Zxid> {
        self.0.checked_add(1).map(Zxid)
    }
}

impl std::fmt::Debug for Zxid {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

impl std::fmt::Display for Zxid {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::Zxid;

    #[test]
    fn epoch_is_an_arithmetic_shift() {
        assert_eq!(Zxid::NONE.epoch(), -1);
        assert_eq!(Zxid::new(5, 0x2a).epoch(), 5);
        assert_eq!(Zxid::new(5, 0x2a).counter(), 0x2a);
        assert_eq!(Zxid(i64::MAX).next(), None);
    }
}
