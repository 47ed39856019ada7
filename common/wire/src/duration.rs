//! Durations as people write them for the server and for the command line: `500ms`, `1h30m`, `7d`.

/// The units, in milliseconds.
const UNITS: [(&[&str], f64); 5] = [
    (&["ms"], 1.0),
    (&["s", "sec"], 1000.0),
    (&["m", "min"], 60_000.0),
    (&["h"], 3_600_000.0),
    (&["d"], 86_400_000.0),
];

/// The sum of parts like `1h` and `30m`, in milliseconds.
pub fn with_units(mut text: &str) -> Option<f64> {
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
