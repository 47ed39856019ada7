//! Parses human-readable durations such as `500ms`, `1h30m` and `7d`.

/// The accepted suffixes for each unit, and the unit's length in milliseconds.
const UNITS: [(&[&str], f64); 5] = [
    (&["ms"], 1.0),
    (&["s", "sec"], 1000.0),
    (&["m", "min"], 60_000.0),
    (&["h"], 3_600_000.0),
    (&["d"], 86_400_000.0),
];

/// Parses a duration such as `1h30m` into milliseconds. Every number must be followed by a unit.
pub fn parse_millis(mut text: &str) -> Option<f64> {
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let mut sum = None;
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(|c| !is_number(c))?);
        let (unit, rest) = rest.split_at(rest.find(is_number).unwrap_or(rest.len()));
        let (_, ms) = UNITS.iter().find(|(names, _)| names.contains(&unit.trim()))?;
        *sum.get_or_insert(0.0) += number.parse::<f64>().ok()? * ms;
        text = rest;
    }
    sum
}
