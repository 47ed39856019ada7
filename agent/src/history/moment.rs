//! Parses a point in the history, which an operator specifies as a zxid, an age or a time.

use zk_wire::Zxid;
use zk_wire::duration::parse_millis;

use crate::sys::date::{UtcDateTime, parse_rfc3339};

const MONTHS: [&str; 12] =
    ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];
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
        moment.ok_or_else(|| match parse_time(&format!("{text} Z")) {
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
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let mut rest = text.strip_suffix(" ago").unwrap_or(text);
    let mut age_ms = None;
    while !rest.is_empty() {
        let (number, tail) = rest.split_at(rest.find(|c| !is_numeric(c))?);
        let (unit, tail) = tail.split_at(tail.find(is_numeric).unwrap_or(tail.len()));
        let (unit, factor) = match unit.trim() {
            "secs" | "second" | "seconds" => ("s", 1.0),
            "mins" | "minute" | "minutes" => ("m", 1.0),
            "hr" | "hrs" | "hour" | "hours" => ("h", 1.0),
            "day" | "days" => ("d", 1.0),
            "w" | "week" | "weeks" => ("d", 7.0),
            short => (short, 1.0),
        };
        *age_ms.get_or_insert(0.0) += parse_millis(&format!("{number}{unit}"))? * factor;
        rest = tail;
    }
    age_ms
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

/// Parses a date, a time and a zone by rewriting them as RFC 3339.
fn parse_time(text: &str) -> Option<i64> {
    let text = with_numeric_date(&text.to_ascii_uppercase())?;
    let (date, rest) = text.split_once(['T', ' '])?;
    let date = match date.len() {
        8 => format!("{}-{}-{}", date.get(..4)?, date.get(4..6)?, date.get(6..)?),
        _ => date.to_owned(),
    };
    let (time, zone) =
        rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && !":.,".contains(c))?);
    let (clock, fraction) = time.split_at(time.find(['.', ',']).unwrap_or(time.len()));
    let mut clock = with_colons(clock)?;
    if clock.len() == "HH:MM".len() && fraction.is_empty() {
        clock.push_str(":00");
    }
    let zone = match zone.trim() {
        "Z" | "UTC" | "GMT" => "Z".to_owned(),
        hours if hours.len() == "+HH".len() => format!("{hours}:00"),
        offset => format!("{}{}", offset.get(..1)?, with_colons(offset.get(1..)?)?),
    };
    if !zone.starts_with(['Z', '+', '-']) {
        return None;
    }
    parse_rfc3339(&format!("{date}T{clock}{}{zone}", fraction.replace(',', ".")))
}

/// Drops a leading weekday, and rewrites a date that names its month as `YYYY-MM-DD TIME ZONE`.
fn with_numeric_date(text: &str) -> Option<String> {
    let is_weekday = |word: &&str| WEEKDAYS.contains(&word.trim_end_matches(','));
    let words: Vec<&str> = text.split_whitespace().skip_while(is_weekday).collect();
    let is_year = |word: &str| word.bytes().all(|byte| byte.is_ascii_digit());
    let [year, month, day, time, zone] = match words[..] {
        // The format of HTTP and email headers.
        [day, month, year, time, zone] if MONTHS.contains(&month) => [year, month, day, time, zone],
        // The default format of Java and date(1).
        [month, day, time, zone, year] if is_year(year) => [year, month, day, time, zone],
        // The default format of Git.
        [month, day, time, year, zone] => [year, month, day, time, zone],
        _ => return Some(words.join(" ")),
    };
    let month = MONTHS.iter().position(|name| *name == month)? + 1;
    Some(format!("{year}-{month:02}-{day:0>2} {time} {zone}"))
}

/// Turns `0914` into `09:14`. Text that has colons is returned unchanged.
fn with_colons(text: &str) -> Option<String> {
    if text.contains(':') {
        return Some(text.to_owned());
    }
    let pairs: Option<Vec<&str>> =
        (0..text.len()).step_by(2).map(|start| text.get(start..start + 2)).collect();
    Some(pairs?.join(":"))
}

impl std::fmt::Display for HistoryMoment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            HistoryMoment::Zxid(zxid) => zxid.fmt(f),
            HistoryMoment::Time(ms) => f.write_str(&UtcDateTime::from_ms(*ms).format_rfc3339()),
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
            [".Z", "+1:00", "+24:00", "Zx"].map(|suffix| format!("2026-01-01T00:00:00{suffix}"));
        let others = ["", "10", "-5m", "0x", "0x-1", "0x8000000000000000"].map(str::to_owned);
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
            "Mon Mar  2 09:14:00 UTC 2026",
            "Mon, 02 Mar 2026 09:14:00 GMT",
            "Mon Mar 2 05:44:00 2026 -0330",
            "@1772442840",
            "1772442840",
            "1772442840000",
            "1 week ago",
            "6 days 23 hours 60 minutes ago",
        ] {
            assert_eq!(parse(text), Ok(HistoryMoment::Time(time_ms)), "{text}");
        }
        for text in [
            "2026-03-02 09:14 CST",
            "2026-03-02 09:14 UTC+1",
            "2026-03-02T09:14.5Z",
            "03/02/2026 09:14 UTC",
            "4294967297",
            "20260302",
            "1 month ago",
            "1M",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
