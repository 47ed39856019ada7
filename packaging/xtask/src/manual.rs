//! Fills in the manual page templates, and renders the settings table as roff.

use zk_config::keys::{self, DefaultValue, SettingKey, SupportLevel};

/// Replaces the placeholders for version, date and settings in a page.
pub fn fill_template(page: &str, date: &str) -> String {
    let (used, unused): (Vec<SettingKey>, Vec<SettingKey>) =
        keys::all().partition(|key| key.support == SupportLevel::Supported);
    let unused: Vec<String> = unused.iter().map(|key| to_roff(key.name)).collect();
    page.replace("@VERSION@", env!("CARGO_PKG_VERSION"))
        .replace("@DATE@", date)
        .replace("@KEYS@", used.iter().map(paragraph).collect::<String>().trim_end())
        .replace("@UNUSED@", &unused.join(",\n"))
}

fn paragraph(key: &SettingKey) -> String {
    let default = match key.preset {
        DefaultValue::None => "none",
        DefaultValue::Value(text) | DefaultValue::Derived(text) => text,
    };
    let mark = if key.reloads { " (reload)" } else { "" };
    format!(
        ".TP\n.B {}{mark}\n{}. Default: {}.\n",
        to_roff(key.name),
        to_roff(key.description),
        to_roff(default)
    )
}

/// Converts Markdown text to escaped roff.
fn to_roff(markdown: &str) -> String {
    let mut text = String::new();
    let mut rest = markdown;
    // Keep only the text of a link.
    while let Some((before, after)) = rest.split_once('[') {
        let Some((label, target)) = after.split_once("](") else { break };
        let Some((_, after)) = target.split_once(')') else { break };
        text.push_str(before);
        text.push_str(label);
        rest = after;
    }
    text.push_str(rest);
    let text = text.replace('`', "").replace('\\', "\\e").replace('-', "\\-");
    if text.starts_with(['.', '\'']) { format!("\\&{text}") } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_lose_their_markdown() {
        assert_eq!(to_roff("as `-1` in [TLS](SECURITY.md)"), "as \\-1 in TLS");
        assert_eq!(to_roff(".x"), "\\&.x");
        assert_eq!(to_roff("a [b"), "a [b");
    }

    #[test]
    fn keys_stand_where_they_belong() {
        let page = fill_template("@KEYS@\n.SH UNUSED\n@UNUSED@", "2026");
        let (used, unused) = page.split_once(".SH UNUSED").unwrap();
        assert!(used.contains(".B tickTime\n") && used.contains("Default: 3000.\n"), "{used}");
        assert!(used.contains(".B agent.historyHours (reload)\n"), "{used}");
        assert!(unused.contains("observerMasterPort,") && !unused.contains("tickTime"), "{unused}");
    }
}
