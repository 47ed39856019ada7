//! The words of tables. JSON and plain lines keep the released ones, because programs read them.

use serde_json::{Value, json};

/// The four letters by which `cons` names an operation, and its name.
const OPERATIONS: &str = "ADDW addWatch CHEC check CHKW checkWatches CLOS closeSession CREA create DELE delete \
    EXIS exists GETA getACL GETACN getAllChildrenNumber GETC getChildren GETD getData GETE getEphemerals \
    HOMI whoAmI MLTR multiRead MULT multi PING ping RECO reconfig REMW removeWatches SESS createSession \
    SETA setACL SETD setData SETW setWatches STW2 setWatches2 SYNC sync";

/// The name of an operation for its letters.
pub fn operation(letters: &str) -> &str {
    OPERATIONS.split(' ').skip_while(|word| *word != letters).nth(1).unwrap_or(letters)
}

/// Rewords the headings and cells of a table.
pub fn for_people<'a>(columns: &[&'a str], rows: &mut [Vec<Value>]) -> Vec<&'a str> {
    let is_checks = columns.contains(&"check");
    for (column, cell) in rows.iter_mut().flat_map(|row| columns.iter().zip(row)) {
        *cell = json!(match (*column, cell.as_str()) {
            ("health", Some("well")) =>
                if is_checks {
                    "ok"
                } else {
                    "healthy"
                },
            ("health", Some("sick")) =>
                if is_checks {
                    "failed"
                } else {
                    "unhealthy"
                },
            ("state", Some("well")) => "ok",
            ("role", Some("participant")) => "yes",
            ("role", Some("observer")) => "no",
            ("mode" | "remark", Some("does not serve")) => "runs, waits for a quorum",
            ("last_op", Some(letters)) => operation(letters),
            _ => continue,
        });
    }
    let is_servers = ["server", "client"].iter().any(|name| columns.contains(name));
    let heading = |column: &&'a str| match *column {
        "role" if is_servers && columns.contains(&"mode") => "voter",
        "mode" if is_servers => "role",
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
            [["participant", "leader", "well", "GETD", "well"].map(|it| json!(it)).to_vec()];
        let headings = for_people(&["role", "mode", "health", "last_op", "client"], &mut rows);
        assert_eq!(headings, ["voter", "role", "health", "last_op", "client"]);
        assert_eq!(rows[0], ["yes", "leader", "healthy", "getData", "well"]);
        assert_eq!(for_people(&["server", "role"], &mut []), ["server", "role"], "that of top");
    }
}
