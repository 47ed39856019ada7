//! Parses a point in the history, which an operator specifies as a zxid, an age or a time.

use jiff::{Span, SpanRelativeTo, Timestamp, Unit};
use zk_wire::Zxid;
use zk_wire::duration::parse_millis;

use crate::sys::date;

/// The default formats of Java and date(1), of Git, and of HTTP headers, without their weekday.
const TIME_FORMATS: [&str; 3] =
    ["%b %d %H:%M:%S %z %Y", "%b %d %H:%M:%S %Y %z", "%d %b %Y %H:%M:%S %z"];
const WEEKDAYS: [&str; 7] = ["MON", "TUE", "WED", "THU", "FRI", "SAT", "SUN"];
const DAY_MS: i64 = 86_400_000;
/// The earliest time, in 2001, for which a bare number is accepted as a Unix timestamp.
const UNIX_TIME_MS_MIN: i64 = 1_000_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HistoryMoment {
    Zxid(Zxid),
    /// A Unix time in milliseconds. Because clocks can jump, it refers to the first transaction
    /// with this timestamp or a later one.
    Time(i64),
}

impl HistoryMoment {
    /// Parses a zxid, an age relative to `now_ms`, or a time. The error tells the user how to
    /// correct the input.
    pub fn parse(text: &str, now_ms: i64) -> Result<HistoryMoment, &'static str> {
        let text = text.trim();
        let moment = match text.strip_prefix("0x") {
            Some(digits) if digits.starts_with(['+', '-']) => None,
            Some(digits) => i64::from_str_radix(digits, 16).ok().map(Zxid).map(HistoryMoment::Zxid),
            None => parse_age(text)
                .map(|age_ms| now_ms.saturating_sub(age_ms as i64))
                .or_else(|| parse_unix_time(text, now_ms))
                .or_else(|| parse_time(text))
                .map(HistoryMoment::Time),
        };
        moment.ok_or_else(|| match parse_time(&format!("{text} UTC")) {
            Some(_) => "the time has no time zone; add Z for UTC, or an offset such as +01:00",
            None => "specify a zxid (0x70000a1b2), an age (10m) or a time (2026-03-02T09:14:07Z)",
        })
    }

    /// Returns whether a transaction with this zxid and timestamp is at or after the moment.
    pub fn is_reached(self, zxid: Zxid, time_ms: i64) -> bool {
        match self {
            HistoryMoment::Zxid(first) => zxid >= first,
            HistoryMoment::Time(first_ms) => time_ms >= first_ms,
        }
    }
}

/// Parses an age such as `1h30m` or `10 minutes ago` into milliseconds.
fn parse_age(text: &str) -> Option<f64> {
    if text == "now" {
        return Some(0.0);
    }
    let age = text.strip_suffix(" ago").unwrap_or(text);
    // These would be accepted as a number of seconds, a time in the future and `HH:MM:SS`.
    if !age.ends_with(char::is_alphabetic) || age.contains(['-', '+', ':']) {
        return None;
    }
    let unit = (Unit::Millisecond, SpanRelativeTo::days_are_24_hours());
    parse_millis(age).or_else(|| age.parse::<Span>().ok()?.total(unit).ok())
}

/// Parses `@SECONDS`, or a bare number that is a plausible time in seconds or in milliseconds.
fn parse_unix_time(text: &str, now_ms: i64) -> Option<i64> {
    if let Some(seconds) = text.strip_prefix('@') {
        return Some(i64::from(seconds.parse::<u32>().ok()?) * 1000);
    }
    let number: i64 = text.parse().ok()?;
    let plausible = UNIX_TIME_MS_MIN..now_ms.saturating_add(DAY_MS);
    [number, number.checked_mul(1000)?].into_iter().find(|ms| plausible.contains(ms))
}

/// Parses a time with a zone, in ISO 8601 or one of the [`TIME_FORMATS`]. A weekday may precede it,
/// as in systemd's format.
fn parse_time(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase().replace("UTC", "+0000").replace("GMT", "+0000");
    let is_weekday = |word: &&str| WEEKDAYS.contains(&word.trim_end_matches(','));
    // Some zones are abbreviated as `+08`, but `%z` needs four digits.
    let with_minutes = |word: &str| {
        if word.len() == 3 && word.starts_with(['+', '-']) {
            format!("{word}00")
        } else {
            word.to_owned()
        }
    };
    let text =
        Vec::from_iter(text.split_whitespace().skip_while(is_weekday).map(with_minutes)).join(" ");
    let iso = text.replace(" +", "+").replace(" -", "-").replace(" Z", "Z");
    let named = || TIME_FORMATS.iter().find_map(|format| Timestamp::strptime(format, &text).ok());
    // `%Y` would take a year of two digits for one in antiquity.
    iso.parse().ok().or_else(named).map(Timestamp::as_millisecond).filter(|ms| *ms >= 0)
}

impl std::fmt::Display for HistoryMoment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            HistoryMoment::Zxid(zxid) => zxid.fmt(f),
            HistoryMoment::Time(ms) => f.write_str(&date::format(*ms, date::RFC_3339)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zxids_ages_and_times_are_understood() {
        assert_eq!(HistoryMoment::parse(" 0x1F", 0), Ok(HistoryMoment::Zxid(Zxid(31))));
        for (text, ms) in [
            ("1h30m", 600_000),
            ("2001-09-09T01:46:40Z", 1_000_000_000_000),
            ("2001-09-09 03:46:40.5+02:00", 1_000_000_000_500),
            ("2001-09-08t22:16:40.123456-03:30", 1_000_000_000_123),
        ] {
            assert_eq!(
                HistoryMoment::parse(text, 6_000_000),
                Ok(HistoryMoment::Time(ms)),
                "{text}"
            );
        }
        for moment in (0..60_000).map(|step| HistoryMoment::Time(step * 86_399_000)) {
            assert_eq!(HistoryMoment::parse(&moment.to_string(), 0), Ok(moment));
        }
    }

    #[test]
    fn anything_else_is_refused() {
        let times = ["02-29T00:00:00Z", "13-01T00:00:00Z", "01-01T24:00:00Z", "01-01T00:00:0密"];
        let zones =
            [".Z", "+1:00", "+26:00", "Zx"].map(|suffix| format!("2026-01-01T00:00:00{suffix}"));
        let others =
            ["", "10", "-5m", "09:14:07", "0x", "0x-1", "0x8000000000000000"].map(str::to_owned);
        for text in times.map(|suffix| format!("2026-{suffix}")).iter().chain(&zones).chain(&others)
        {
            assert!(HistoryMoment::parse(text, 0).unwrap_err().starts_with("specify"), "{text}");
        }
        assert!(HistoryMoment::parse("2026-03-02T09:14:07", 0).unwrap_err().contains("zone"));
    }

    #[test]
    fn every_unambiguous_spelling_is_accepted() {
        let time_ms = 1_772_442_840_000;
        let parse = |text| HistoryMoment::parse(text, time_ms + 7 * DAY_MS);
        for text in [
            "2026-03-02T09:14Z",
            "2026-03-02T10:14:00+0100",
            "2026-03-02 10:14:00,000 +01",
            "2026-03-02 09:14 UTC",
            "20260302T091400Z",
            "Mon 2026-03-02 09:14:00 UTC",
            "Mon 2026-03-02 17:14:00 +08",
            "Mon 2026-03-02 10:14 +01:00",
            "Mon Mar  2 06:14:00 -03 2026",
            "02 Mar 2026 09:14:00 GMT",
            "Mon Mar  2 09:14:00 UTC 2026",
            "Mon, 02 Mar 2026 09:14:00 GMT",
            "Mon Mar 2 05:44:00 2026 -0330",
            "@1772442840",
            "1772442840",
            "1772442840000",
            "1 week ago",
            "7.0d",
            "Mon Mar 02 09:14:00 UTC 2026",
            "2026-03-02 10:14+0100",
            "6 days 23 hours 60 minutes ago",
        ] {
            assert_eq!(parse(text), Ok(HistoryMoment::Time(time_ms)), "{text}");
        }
        for text in [
            "2026-03-02 09:14 CST",
            "2026-03-02 09:14 UTC+1",
            "2026-03-02T09:14.5Z",
            "03/02/2026 09:14 UTC",
            "Mon, 02 Mar 26 09:14:07 GMT",
            "4294967297",
            "20260302",
            "1 month ago",
            "1M",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
