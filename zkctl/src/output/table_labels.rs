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
        let reworded = match (*column, cell.as_str()) {
            ("health", Some("well")) if lists_checks => "ok",
            ("health", Some("well")) => "healthy",
            ("health", Some("sick")) if lists_checks => "failed",
            ("health", Some("sick")) => "unhealthy",
            ("state", Some("well")) => "ok",
            ("role", Some("participant")) => "yes",
            ("role", Some("observer")) => "no",
            ("mode" | "remark", Some("does not serve")) => "running, waiting for a quorum",
            ("remark", Some("it runs and does not serve: it has no quorum")) => {
                "running but not serving: it has no quorum"
            }
            ("remark", Some("it does not say its mode")) => "it does not report its role",
            ("mode", Some("unknown: no address for clients")) => "unknown: no client address",
            ("last_op", Some(abbreviation)) => operation_name(abbreviation),
            _ => continue,
        };
        *cell = json!(reworded);
    }

    let lists_servers = ["server", "client"].iter().any(|name| columns.contains(name));
    let heading = |column: &&'a str| match *column {
        "role" if lists_servers && columns.contains(&"mode") => "voter",
        "mode" if lists_servers => "role",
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
}
