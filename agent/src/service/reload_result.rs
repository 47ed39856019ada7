//! Passes the result of a reload from the server to the `zk-agent reload` command.
//!
//! The server writes each result to `$RUNTIME_DIRECTORY/reload`. The first line contains the
//! process ID, the reload's sequence number, and `done` or `refused`. The remaining lines contain
//! the changes or the error. If the variable is unset, nothing is written, and the command cannot
//! wait for the result.

use std::path::PathBuf;

/// A stored result is truncated to this size when it is read.
const RESULT_BYTES_MAX: usize = 64 << 10;

/// A description of each changed setting, or the reason why the reload was rejected.
pub type ReloadOutcome = Result<Vec<String>, String>;

/// Returns the path of the result file, or `None` if `$RUNTIME_DIRECTORY` is unset.
pub fn file() -> Option<PathBuf> {
    Some(super::systemd::runtime_directory()?.join("reload"))
}

/// Writes the result file. `count` is the reload's sequence number within this process.
pub fn store(count: u64, outcome: &ReloadOutcome) {
    let Some(path) = file() else { return };
    let header = |word: &str| format!("{} {count} {word}\n", std::process::id());
    let text = match outcome {
        Ok(lines) => lines.iter().fold(header("done"), |text, line| text + line + "\n"),
        Err(reason) => header("refused") + reason + "\n",
    };
    let temporary = path.with_extension("new");
    let written =
        std::fs::write(&temporary, text).and_then(|()| std::fs::rename(&temporary, &path));
    if let Err(error) = written {
        log::warn!("settings: reload_not_told file={} error=\"{error}\"", path.display());
    }
}

/// Formats the result of a reload for `systemctl status`.
pub fn status_line(outcome: &ReloadOutcome) -> String {
    match outcome {
        Ok(lines) if lines.is_empty() => "Reloaded: nothing has changed".to_owned(),
        Ok(lines) => format!("Reloaded: {}", lines.join(", ")),
        Err(reason) => format!("Reload refused, nothing has changed: {reason}"),
    }
}

/// The parsed contents of the result file.
#[derive(Debug, PartialEq, Eq)]
pub struct StoredReloadResult {
    pid: i32,
    /// The reload's sequence number.
    pub count: u64,
    /// Whether the reload succeeded.
    pub succeeded: bool,
    /// The changes, or the reason for the refusal.
    pub text: String,
}

fn parse(text: &str) -> Option<StoredReloadResult> {
    let (header, rest) = text.split_once('\n')?;
    let mut words = header.split(' ');
    let pid = words.next()?.parse().ok()?;
    let count = words.next()?.parse().ok()?;
    let succeeded = words.next()? == "done";
    Some(StoredReloadResult { pid, count, succeeded, text: rest.to_owned() })
}

/// Returns the latest result if it was written by the process `pid`.
pub fn read(pid: i32) -> Option<StoredReloadResult> {
    let bytes = std::fs::read(file()?).ok()?;
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(RESULT_BYTES_MAX)]).into_owned();
    parse(&text).filter(|stored| stored.pid == pid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_read_back() {
        let stored = parse("12 3 done\nmaxCnxns=7\n").unwrap();
        assert_eq!((stored.pid, stored.count, stored.succeeded), (12, 3, true));
        assert_eq!(stored.text, "maxCnxns=7\n");
        assert!(!parse("12 3 refused\nwhy\n").unwrap().succeeded);
        for invalid in ["", "12 3 done", "x 3 done\n", "12 -1 done\n"] {
            assert_eq!(parse(invalid), None, "{invalid:?}");
        }
    }

    #[test]
    fn the_status_says_what_has_changed() {
        assert_eq!(status_line(&Ok(Vec::new())), "Reloaded: nothing has changed");
        assert_eq!(
            status_line(&Ok(vec!["a=1".to_owned(), "b=2".to_owned()])),
            "Reloaded: a=1, b=2"
        );
        assert!(status_line(&Err("why".to_owned())).ends_with(": why"));
    }
}
