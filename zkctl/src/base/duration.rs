//! Parses durations in command-line options, such as `500ms`, `5s`, `1h30m` or `7d`.
//!
//! The unit of a bare number depends on the option. These functions are clap value parsers, so clap
//! adds the option name and the value to their error messages.

use zk_wire::duration::parse_millis;

/// The maximum duration. An `f64` represents every integer up to this value exactly.
const MS_MAX: f64 = 9e15;

/// Parses a duration into seconds. A bare number means seconds.
pub fn seconds(text: &str) -> Result<f64, String> {
    parse(text, 1000.0, "seconds").map(|ms| ms / 1000.0)
}

/// Parses a duration into whole milliseconds. A bare number means milliseconds.
pub fn millis(text: &str) -> Result<i64, String> {
    let ms = parse(text, 1.0, "milliseconds")?;
    // Allow for floating-point error in products such as 1.1 * 1000.
    if (ms - ms.round()).abs() < 1e-3 {
        Ok(ms.round() as i64)
    } else {
        Err("expected a whole number of milliseconds".to_owned())
    }
}

/// Parses a duration into whole seconds, rounding up. A bare number means seconds.
pub fn whole_seconds(text: &str) -> Result<u32, String> {
    u32::try_from(seconds(text)?.ceil() as u64).map_err(|_| "the duration is too long".to_owned())
}

/// Parses a duration into milliseconds. A bare number is multiplied by `bare_ms`.
fn parse(text: &str, bare_ms: f64, bare_unit: &str) -> Result<f64, String> {
    let text = text.trim();
    let ms = text.parse::<f64>().ok().map(|number| number * bare_ms).or_else(|| parse_millis(text));
    match ms {
        Some(ms) if ms > MS_MAX => Err("the duration is too long".to_owned()),
        Some(ms) if ms >= 0.0 => Ok(ms.abs()),
        _ => Err(format!(
            "expected a duration such as 500ms, 5s, 2m or 1h, or a number of {bare_unit}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_number_has_the_unit_of_its_option() {
        assert_eq!((seconds("5"), seconds("0.25"), seconds("1e3")), (Ok(5.0), Ok(0.25), Ok(1e3)));
        assert_eq!((millis("5"), millis("1099511627775")), (Ok(5), Ok(1_099_511_627_775)));
        assert_eq!((whole_seconds("120"), whole_seconds("1500ms")), (Ok(120), Ok(2)));
    }

    #[test]
    fn units_are_added_up() {
        for (text, ms) in [
            ("500ms", 500),
            ("1.1s", 1100),
            ("2m", 120_000),
            ("2 min", 120_000),
            ("1h30m", 5_400_000),
            ("7d", 604_800_000),
        ] {
            assert_eq!(millis(text), Ok(ms), "{text}");
        }
        assert_eq!(seconds("500ms"), Ok(0.5));
    }

    #[test]
    fn anything_else_is_refused() {
        for text in ["", "s", "5x", "-1", "-1s", "1m30", "nan", "inf", "1..2s", "5S", "1,5s", "５s"]
        {
            assert!(seconds(text).is_err(), "{text}");
        }
        assert!(millis("0.5").is_err() && millis("1e300").is_err());
        assert!(whole_seconds("99999999d").is_err());
    }
}
