//! Converts local times, as zkctl prints them, to UTC. zk-agent cannot do this itself, because it
//! has no time zone database.

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};

use crate::base::failure::{Result, misuse};
use crate::output::printer::print_notice;

/// The time formats that Java and systemd use, without the time zone abbreviation.
const FORMATS: [&str; 2] = ["%a %b %d %H:%M:%S %Y", "%a %Y-%m-%d %H:%M:%S"];

/// Formats a time option for `zk-agent history`. A local time is converted to UTC, and any other
/// value is passed on unchanged.
pub fn moment_option(name: &str, text: &str) -> Result<String> {
    let Some(time) = resolve(text, &TimeZone::system())? else {
        return Ok(format!("--{name}={text}"));
    };
    print_notice(&format!("--{name} {text} is {time}, based on this host's time zone"));
    Ok(format!("--{name}={time}"))
}

/// Interprets `text` as a local time in `zone`. Returns `None` if it is not a local time, or if it
/// has a time zone abbreviation that `zone` was not using at that time.
fn resolve(text: &str, zone: &TimeZone) -> Result<Option<Timestamp>> {
    let is_zone_name = |word: &&str| word.bytes().all(|byte| byte.is_ascii_uppercase());
    let (names, words): (Vec<_>, Vec<_>) = text.split_whitespace().partition(is_zone_name);
    let Some(local) = parse_local(&words.join(" ")) else { return Ok(None) };

    let ambiguous = || zone.to_ambiguous_timestamp(local);
    let mut times: Vec<Timestamp> =
        [ambiguous().earlier(), ambiguous().later()].into_iter().flatten().collect();
    times.dedup();
    times.retain(|time| {
        let abbreviation = ZonedDateTime::new(*time, zone.clone()).strftime("%Z").to_string();
        names.iter().all(|name| *name == abbreviation && *name != "UTC")
    });

    match times[..] {
        [] => Ok(None),
        [time] if zone.to_datetime(time) == local => Ok(Some(time)),
        _ => misuse(format!(
            "{text} is ambiguous because the clocks changed at that time; add an offset such as \
             +01:00"
        )),
    }
}

fn parse_local(text: &str) -> Option<DateTime> {
    // Exclude times that have a UTC offset, because the ISO parser would silently ignore the
    // offset.
    let is_iso = text.get(4..5) == Some("-") && text.matches(['-', '+', '[']).count() == 2;
    if is_iso {
        return text.parse().ok();
    }
    FORMATS.iter().find_map(|format| DateTime::strptime(format, text).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_times_are_converted_unless_they_are_ambiguous() {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        for (text, utc) in [
            ("2026-03-02 10:14:07", "2026-03-02T09:14:07Z"),
            ("2026-07-02 10:14:07.250", "2026-07-02T08:14:07.25Z"),
            ("2026-03-02", "2026-03-01T23:00:00Z"),
            ("Mon Mar 02 10:14:07 CET 2026", "2026-03-02T09:14:07Z"),
            ("Sun 2026-10-25 02:30:00 CEST", "2026-10-25T00:30:00Z"),
        ] {
            assert_eq!(resolve(text, &zone), Ok(utc.parse().ok()), "{text}");
        }
        for suffix in ["Z", "-05:00", "+0300", " UTC", " EST", " PM"] {
            assert_eq!(resolve(&format!("2026-03-02 10:14{suffix}"), &zone), Ok(None), "{suffix}");
        }
        for text in ["2026-10-25 02:30:00", "2026-03-29 02:30:00"] {
            assert!(resolve(text, &zone).is_err(), "{text}");
        }
    }
}
