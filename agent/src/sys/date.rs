//! Formats times in UTC, without a time zone database.

use jiff::Timestamp;

/// The format of `java.util.Date`, as in `Mon Jul 06 10:00:00 UTC 2026`.
pub const JAVA: &str = "%a %b %d %H:%M:%S UTC %Y";
/// The format of an HTTP header, as in `Mon, 06 Jul 2026 10:00:00 GMT`.
pub const HTTP: &str = "%a, %d %b %Y %H:%M:%S GMT";
/// The format of RFC 3339, as in `2026-07-06T10:00:00Z`.
pub const RFC_3339: &str = "%Y-%m-%dT%H:%M:%SZ";

/// Formats a Unix time in milliseconds with a `strftime` pattern. A time beyond the year 9999,
/// which a damaged file may contain, is printed as a number.
pub fn format(wall_ms: i64, pattern: &str) -> String {
    match Timestamp::from_millisecond(wall_ms) {
        Ok(time) => time.strftime(pattern).to_string(),
        Err(_) => format!("{wall_ms} ms"),
    }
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
            assert_eq!(format(ms, JAVA), text);
        }
        assert_eq!(format(1_783_332_061_999, HTTP), "Mon, 06 Jul 2026 10:01:01 GMT");
        assert_eq!(format(1_783_332_061_000, RFC_3339), "2026-07-06T10:01:01Z");
        assert_eq!(format(i64::MAX, RFC_3339), "9223372036854775807 ms");
    }
}
