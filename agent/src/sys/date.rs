//! Formats and parses calendar dates in UTC, without a time zone database.

use zk_secure::calendar::{days_since_1970, year_month_day};

/// A calendar date and time of day in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UtcDateTime {
    year: i64,
    month: usize,
    day: i64,
    weekday: usize,
    second_of_day: i64,
}

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
const WEEKDAYS: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];

impl UtcDateTime {
    /// Converts a Unix timestamp in milliseconds.
    pub fn from_ms(wall_ms: i64) -> UtcDateTime {
        let seconds = wall_ms.div_euclid(1000);
        let days = seconds.div_euclid(86_400);
        let (year, month, day) = year_month_day(days);
        UtcDateTime {
            year,
            month: month as usize - 1,
            day,
            weekday: days.rem_euclid(7) as usize,
            second_of_day: seconds.rem_euclid(86_400),
        }
    }

    /// Formats the date like `java.util.Date`, as in `Mon Jul 06 10:00:00 UTC 2026`.
    pub fn format_java(&self) -> String {
        let (hour, minute, second) = self.time_of_day();
        let UtcDateTime { year, day, .. } = self;
        let weekday = WEEKDAYS[self.weekday];
        let month = MONTHS[self.month];
        format!("{weekday} {month} {day:02} {hour:02}:{minute:02}:{second:02} UTC {year}")
    }

    /// Formats the date for an HTTP header, as in `Mon, 06 Jul 2026 10:00:00 GMT`.
    pub fn format_http(&self) -> String {
        let (hour, minute, second) = self.time_of_day();
        let UtcDateTime { year, day, .. } = self;
        let weekday = WEEKDAYS[self.weekday];
        let month = MONTHS[self.month];
        format!("{weekday}, {day:02} {month} {year} {hour:02}:{minute:02}:{second:02} GMT")
    }

    /// Formats the date to the minute, as in `2026-07-06 10:00 UTC`.
    pub fn format_minutes(&self) -> String {
        let (hour, minute, _) = self.time_of_day();
        let UtcDateTime { year, day, .. } = self;
        let month = self.month + 1;
        format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02} UTC")
    }

    /// Formats the date according to RFC 3339, as in `2026-07-06T10:00:00Z`.
    pub fn format_rfc3339(&self) -> String {
        let (hour, minute, second) = self.time_of_day();
        let UtcDateTime { year, day, .. } = self;
        let month = self.month + 1;
        format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
    }

    fn time_of_day(&self) -> (i64, i64, i64) {
        (self.second_of_day / 3600, self.second_of_day / 60 % 60, self.second_of_day % 60)
    }
}

/// Parses an RFC 3339 timestamp, such as `2026-07-06T12:00:00.5+02:00`, into Unix milliseconds.
pub fn parse_rfc3339(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase().replace(' ', "T");
    let number = |text: &str, offset: usize, length: usize| -> Option<i64> {
        text.get(offset..offset + length)
            .filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))?
            .parse()
            .ok()
    };

    let (local, rest) = text.split_at_checked(19)?;
    let [month, day, hour, minute, second] =
        [5, 8, 11, 14, 17].map(|offset| number(local, offset, 2));
    let days = days_since_1970(number(local, 0, 4)?, month?, day?);
    let local_ms = (((days * 24 + hour?) * 60 + minute?) * 60 + second?) * 1000;
    // Formatting the result again validates the separators, the date and the time.
    if !UtcDateTime::from_ms(local_ms).format_rfc3339().starts_with(local) {
        return None;
    }

    let (fraction, zone) = rest.split_at(rest.find(['Z', '+', '-'])?);
    let ms = match fraction.as_bytes() {
        [] => 0,
        [b'.', digits @ ..] if !digits.is_empty() && digits.iter().all(u8::is_ascii_digit) => {
            number(&format!("{fraction}00"), 1, 3)?
        }
        _ => return None,
    };
    let east_minutes = match zone.as_bytes() {
        b"Z" => 0,
        [sign @ (b'+' | b'-'), _, _, b':', b'0'..=b'5', _] => {
            let minutes =
                number(zone, 1, 2).filter(|hours| *hours < 24)? * 60 + number(zone, 4, 2)?;
            if *sign == b'+' { minutes } else { -minutes }
        }
        _ => return None,
    };
    Some(local_ms + ms - east_minutes * 60_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_javas() {
        for (ms, text) in [
            (0, "Thu Jan 01 00:00:00 UTC 1970"),
            (1_783_332_000_000, "Mon Jul 06 10:00:00 UTC 2026"),
            (951_782_400_000, "Tue Feb 29 00:00:00 UTC 2000"),
            (4_107_542_399_999, "Sun Feb 28 23:59:59 UTC 2100"),
            (-1, "Wed Dec 31 23:59:59 UTC 1969"),
        ] {
            assert_eq!(UtcDateTime::from_ms(ms).format_java(), text);
        }
        assert_eq!(
            UtcDateTime::from_ms(1_783_332_060_000).format_minutes(),
            "2026-07-06 10:01 UTC"
        );
        assert_eq!(
            UtcDateTime::from_ms(1_783_332_061_000).format_rfc3339(),
            "2026-07-06T10:01:01Z"
        );
    }
}
