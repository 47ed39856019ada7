//! A point in the history, as an operator names it.

use zk_wire::Zxid;
use zk_wire::duration::with_units;

use crate::sys::date::{Date, parse_rfc3339};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    Zxid(Zxid),
    /// In ms since 1970. Clocks jump, so it means the first txn with this time or a later one.
    Time(i64),
}

impl Moment {
    /// Parses a zxid, an age before `now_ms`, or a time. The error is the remedy.
    pub fn parse(text: &str, now_ms: i64) -> Result<Moment, &'static str> {
        let text = text.trim();
        let moment = match text.strip_prefix("0x") {
            Some(digits) if digits.starts_with(['+', '-']) => None,
            Some(digits) => i64::from_str_radix(digits, 16).ok().map(Zxid).map(Moment::Zxid),
            None => with_units(text)
                .map(|age_ms| now_ms.saturating_sub(age_ms as i64))
                .or_else(|| parse_rfc3339(text))
                .map(Moment::Time),
        };
        moment.ok_or_else(|| match parse_rfc3339(&format!("{text}Z")) {
            Some(_) => "the time needs its zone; add Z for UTC, or an offset such as +01:00",
            None => "give a zxid (0x70000a1b2), an age (10m) or a time (2026-03-02T09:14:07Z)",
        })
    }

    /// Whether this txn is at the moment or after it, given that no earlier one was.
    pub fn is_reached(self, zxid: Zxid, time_ms: i64) -> bool {
        match self {
            Moment::Zxid(first) => zxid >= first,
            Moment::Time(first_ms) => time_ms >= first_ms,
        }
    }
}

impl std::fmt::Display for Moment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Moment::Zxid(zxid) => zxid.fmt(f),
            Moment::Time(ms) => f.write_str(&Date::from_ms(*ms).seconds()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zxids_ages_and_times_are_understood() {
        assert_eq!(Moment::parse(" 0x1F", 0), Ok(Moment::Zxid(Zxid(31))));
        for (text, ms) in [
            ("1h30m", 600_000),
            ("2001-09-09T01:46:40Z", 1_000_000_000_000),
            ("2001-09-09 03:46:40.5+02:00", 1_000_000_000_500),
            ("2001-09-08t22:16:40.123456-03:30", 1_000_000_000_123),
        ] {
            assert_eq!(Moment::parse(text, 6_000_000), Ok(Moment::Time(ms)), "{text}");
        }
        for moment in (0..60_000).map(|step| Moment::Time(step * 86_399_000)) {
            assert_eq!(Moment::parse(&moment.to_string(), 0), Ok(moment));
        }
    }

    #[test]
    fn anything_else_is_refused() {
        let times = ["02-29T00:00:00Z", "13-01T00:00:00Z", "01-01T24:00:00Z", "01-01T00:00:0密"];
        let zones = [".Z", "+1:00", "+24:00", "Zx"].map(|it| format!("2026-01-01T00:00:00{it}"));
        let others = ["", "10", "-5m", "0x", "0x-1", "0x8000000000000000"].map(str::to_owned);
        for text in times.map(|it| format!("2026-{it}")).iter().chain(&zones).chain(&others) {
            assert!(Moment::parse(text, 0).unwrap_err().starts_with("give"), "{text}");
        }
        assert!(Moment::parse("2026-03-02T09:14:07", 0).unwrap_err().contains("zone"));
    }
}
