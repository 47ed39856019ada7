//! A progress bar on standard error, shown only on a terminal.

use indicatif::{HumanCount, ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle};

/// Starts a progress bar, or a spinner if `total` is 0 because it is unknown. Dropping it removes
/// it from the terminal.
pub fn start_progress(is_visible: bool, label: &'static str, total: u64) -> ProgressBar {
    if !is_visible {
        return ProgressBar::hidden();
    }
    let (length, template) = match total {
        0 => (None, "{spinner} {msg} {count}"),
        _ => (Some(total), "{msg} {count} [{wide_bar}] {eta}"),
    };
    let style = ProgressStyle::with_template(template).expect("the progress template is valid");
    let style = style.with_key("count", |state: &ProgressState, out: &mut dyn std::fmt::Write| {
        // Writing to a string cannot fail.
        let _ = out.write_str(&count(state.pos(), state.len(), state.per_sec()));
    });
    let target = ProgressDrawTarget::stderr_with_hz(8);
    ProgressBar::with_draw_target(length, target).with_style(style).with_message(label)
}

fn count(done: u64, total: Option<u64>, per_second: f64) -> String {
    let of_total = total.map(|total| format!(" of {}", HumanCount(total))).unwrap_or_default();
    let rate = if per_second.is_finite() { per_second.round() as u64 } else { 0 };
    format!("{}{of_total} ({}/s)", HumanCount(done), HumanCount(rate))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_whole_numbers() {
        assert_eq!(count(9000, Some(100_001), 20_486.213_5), "9,000 of 100,001 (20,486/s)");
        assert_eq!(count(0, None, f64::INFINITY), "0 (0/s)");
    }
}
