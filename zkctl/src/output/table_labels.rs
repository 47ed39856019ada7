//! Replaces table headings and values with clearer terms for human readers.
//!
//! JSON and plain output keep the original terms, because scripts depend on them.

use serde_json::{Value, json};

/// The abbreviations that `cons` uses for operations, with their full names.
const OPERATIONS: &[(&str, &str)] = &[
    ("ADDW", "addWatch"),
    ("CHEC", "check"),
    ("CHKW", "checkWatches"),
    ("CLOS", "closeSession"),
    ("CREA", "create"),
    ("DELE", "delete"),
    ("EXIS", "exists"),
    ("GETA", "getACL"),
    ("GETACN", "getAllChildrenNumber"),
    ("GETC", "getChildren"),
    ("GETD", "getData"),
    ("GETE", "getEphemerals"),
    ("HOMI", "whoAmI"),
    ("MLTR", "multiRead"),
    ("MULT", "multi"),
    ("PING", "ping"),
    ("RECO", "reconfig"),
    ("REMW", "removeWatches"),
    ("SESS", "createSession"),
    ("SETA", "setACL"),
    ("SETD", "setData"),
    ("SETW", "setWatches"),
    ("STW2", "setWatches2"),
    ("SYNC", "sync"),
];

/// A status that is worded differently in tables than in the output for scripts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusLabel {
    Healthy,
    Unhealthy,
    NotServing,
    NoQuorum,
    NoRole,
    NoClientAddress,
}

impl StatusLabel {
    const ALL: [Self; 6] = [
        Self::Healthy,
        Self::Unhealthy,
        Self::NotServing,
        Self::NoQuorum,
        Self::NoRole,
        Self::NoClientAddress,
    ];

    pub fn from_health(is_healthy: bool) -> Self {
        if is_healthy { Self::Healthy } else { Self::Unhealthy }
    }

    /// Returns the text for JSON and plain output, which must not change between releases.
    pub fn script_text(self) -> &'static str {
        match self {
            Self::Healthy => "well",
            Self::Unhealthy => "sick",
            Self::NotServing => "does not serve",
            Self::NoQuorum => "it runs and does not serve: it has no quorum",
            Self::NoRole => "it does not say its mode",
            Self::NoClientAddress => "unknown: no address for clients",
        }
    }

    fn from_script_text(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|label| label.script_text() == text)
    }
}

/// Expands an abbreviated operation name. Unknown abbreviations are returned unchanged.
pub fn operation_name(abbreviation: &str) -> &str {
    match OPERATIONS.iter().find(|(known, _)| *known == abbreviation) {
        Some(&(_, name)) => name,
        None => abbreviation,
    }
}

/// Rewords the cells in place, and returns the reworded headings.
pub fn reword_table<'a>(columns: &[&'a str], rows: &mut [Vec<Value>]) -> Vec<&'a str> {
    let lists_checks = columns.contains(&"check");
    for (column, cell) in rows.iter_mut().flat_map(|row| columns.iter().zip(row)) {
        let Some(text) = cell.as_str() else { continue };
        let reworded = match (*column, StatusLabel::from_script_text(text)) {
            ("health", Some(StatusLabel::Healthy)) if lists_checks => "ok",
            ("health", Some(StatusLabel::Healthy)) => "healthy",
            ("health", Some(StatusLabel::Unhealthy)) if lists_checks => "failed",
            ("health", Some(StatusLabel::Unhealthy)) => "unhealthy",
            ("state", Some(StatusLabel::Healthy)) => "ok",
            ("mode" | "remark", Some(StatusLabel::NotServing)) => "running, waiting for a quorum",
            ("remark", Some(StatusLabel::NoQuorum)) => "running but not serving: it has no quorum",
            ("remark", Some(StatusLabel::NoRole)) => "it does not report its role",
            ("mode", Some(StatusLabel::NoClientAddress)) => "unknown: no client address",
            ("role", _) if text == "participant" => "yes",
            ("role", _) if text == "observer" => "no",
            ("last_op", _) => operation_name(text),
            _ => continue,
        };
        *cell = json!(reworded);
    }

    let lists_servers = ["server", "client"].iter().any(|name| columns.contains(name));
    let heading = |column: &&'a str| match *column {
        "role" if lists_servers && columns.contains(&"mode") => "voter",
        "mode" if lists_servers => "role",
        "folder" => "directory",
        "fate" => "result",
        "ended" => "old_expiry",
        "ends" if columns.contains(&"ended") => "new_expiry",
        other => other,
    };
    columns.iter().map(heading).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_has_a_role_and_a_vote() {
        let mut rows =
            [["participant", "leader", "well", "GETD", "well"].map(|text| json!(text)).to_vec()];
        let headings = reword_table(&["role", "mode", "health", "last_op", "client"], &mut rows);
        assert_eq!(headings, ["voter", "role", "health", "last_op", "client"]);
        assert_eq!(rows[0], ["yes", "leader", "healthy", "getData", "well"]);
        assert_eq!(
            reword_table(&["server", "role"], &mut []),
            ["server", "role"],
            "the headings of top stay unchanged"
        );
    }

    #[test]
    fn headings_use_the_terms_of_the_manual() {
        let headings = reword_table(&["folder", "fate", "ended", "ends"], &mut []);
        assert_eq!(headings, ["directory", "result", "old_expiry", "new_expiry"]);
    }
}
