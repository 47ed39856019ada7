//! A progress bar on standard error, shown only on a terminal.

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle};

use crate::output::style::format_thousands;

/// A progress bar that is removed from the terminal on drop.
pub struct ProgressIndicator(Option<ProgressBar>);

impl ProgressIndicator {
    /// Starts a progress bar, or a spinner if `total` is 0 because it is unknown.
    pub fn start(is_visible: bool, label: &'static str, total: u64) -> ProgressIndicator {
        if !is_visible {
            return ProgressIndicator(None);
        }

        let template = match total {
            0 => "{spinner} {msg} {count}",
            _ => "{msg} {count} [{wide_bar}] {eta}",
        };
        let bar = match total {
            0 => ProgressBar::no_length(),
            _ => ProgressBar::new(total),
        };
        bar.set_draw_target(ProgressDrawTarget::stderr_with_hz(8));

        let style = ProgressStyle::with_template(template).expect("the progress template is valid");
        bar.set_style(style.with_key(
            "count",
            |state: &ProgressState, out: &mut dyn std::fmt::Write| {
                // Writing to a string cannot fail.
                let _ = out.write_str(&count(state.pos(), state.len(), state.per_sec()));
            },
        ));
        bar.set_message(label);
        ProgressIndicator(Some(bar))
    }

    /// Advances the bar by `count`.
    pub fn add(&self, count: u64) {
        if let Some(bar) = &self.0 {
            bar.inc(count);
        }
    }
}

impl Drop for ProgressIndicator {
    fn drop(&mut self) {
        if let Some(bar) = &self.0 {
            bar.finish_and_clear();
        }
    }
}

fn count(done: u64, total: Option<u64>, per_second: f64) -> String {
    let of_total =
        total.map(|total| format!(" of {}", format_thousands(total))).unwrap_or_default();
    let rate = if per_second.is_finite() { per_second.round() as u64 } else { 0 };
    format!("{}{of_total} ({}/s)", format_thousands(done), format_thousands(rate))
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
