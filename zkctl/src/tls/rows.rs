//! Edits the text of a `zoo.cfg` step by step from plain text to TLS. Pure.
//!
//! TLS between servers takes four rows of settings (docs/SECURITY.md, section 7). All servers get
//! one row before any gets the next; the TLS port for clients comes with the second row. All state
//! is in `zoo.cfg`: a comment marks a file that is not yet in effect. Other lines stay unchanged.

use zk_wire::properties::{self, Entry};

use crate::failure::{Failure, Result, exit};

/// Is in the file from the change until the restarted server serves.
const MARK: &str = "# zkctl tls enable: the server has to be restarted for this file";

const DIALS: &str = "sslQuorum";
const TAKES_BOTH: &str = "portUnification";
const SECURE_PORT: &str = "secureClientPort";

/// How a server speaks with the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Row {
    /// In plain text.
    Plain = 1,
    /// It also accepts TLS.
    TakesBoth = 2,
    /// It connects with TLS and accepts both.
    Dials = 3,
    /// Only with TLS.
    Only = 4,
}

impl Row {
    /// Those that an ensemble goes through.
    pub const STEPS: [Row; 3] = [Row::TakesBoth, Row::Dials, Row::Only];
}

/// The TLS settings for a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// The port for clients with TLS.
    pub port: u16,
    /// The path of its certificate and key, on its host.
    pub own: String,
    /// The path of the CA's certificate, on its host.
    pub ca: String,
}

/// The TLS state of a `zoo.cfg`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// How it speaks with other servers.
    pub row: Row,
    /// Whether clients have a port that takes TLS.
    pub clients: bool,
    /// The port that accepts only TLS.
    pub port: Option<String>,
    /// Where the certificate for clients is.
    pub shown: Option<String>,
    /// Whether the server has to be restarted for this file.
    pub marked: bool,
    /// Where the certificate for other servers is.
    pub own: Option<String>,
    /// Where the server keeps its data.
    pub data: Option<String>,
}

/// The lines of settings in a text.
pub fn entries(text: &str) -> Result<Vec<Entry>> {
    properties::parse(text).map_err(|error| Failure::new(exit::FAILED, error.to_string()))
}

/// The value of a key; the last one counts.
pub fn value<'a>(entries: &'a [Entry], key: &str) -> Option<&'a str> {
    let value = entries.iter().rfind(|entry| entry.key == key)?.value.trim();
    Some(value).filter(|value| !value.is_empty())
}

impl State {
    /// Reads the text of a `zoo.cfg`.
    pub fn of(text: &str) -> Result<State> {
        let entries = entries(text)?;
        let on = |key| value(&entries, key).is_some_and(|v| v.eq_ignore_ascii_case("true"));
        let row = match (on(DIALS), on(TAKES_BOTH)) {
            (false, false) => Row::Plain,
            (false, true) => Row::TakesBoth,
            (true, true) => Row::Dials,
            (true, false) => Row::Only,
        };
        let text_of = |key| value(&entries, key).map(str::to_owned);
        let port = text_of(SECURE_PORT).filter(|port| port != "0");
        Ok(State {
            row,
            clients: port.is_some() || on("client.portUnification"),
            port,
            shown: text_of("ssl.keyStore.location"),
            marked: text.lines().any(|line| line == MARK),
            own: text_of("ssl.quorum.keyStore.location"),
            data: text_of("dataDir"),
        })
    }
}

/// Sets a key on its last line and removes its other lines; without a value removes all of them.
fn with(text: &str, key: &str, value: Option<&str>) -> Result<String> {
    let mut found: Vec<usize> =
        entries(text)?.iter().filter(|entry| entry.key == key).map(|entry| entry.line).collect();
    let kept = value.and_then(|_| found.pop());
    let mut next = String::with_capacity(text.len() + 64);
    for (line, number) in text.split_inclusive('\n').zip(1..) {
        let goes = found.contains(&number);
        // The value continues on the next line.
        if (goes || kept == Some(number)) && line.trim_end().ends_with('\\') {
            return Err(not_understood(key));
        }
        if goes {
            continue;
        }
        match value.filter(|_| kept == Some(number)) {
            Some(value) => {
                let end = &line[line.trim_end_matches(['\r', '\n']).len()..];
                next.push_str(&format!("{key}={value}{end}"));
            }
            None => next.push_str(line),
        }
    }
    if let (Some(value), None) = (value, kept) {
        add(&mut next, &format!("{key}={value}"));
    }
    Ok(next)
}

fn add(text: &mut String, line: &str) {
    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    text.push_str(line);
    text.push('\n');
}

/// Names the stores of a family where the file names none.
fn stores(text: &str, family: &str, wanted: &Wanted) -> Result<String> {
    let names = ["keyStore", "trustStore"].map(|store| format!("{family}{store}.location"));
    let known = entries(text)?;
    if names.iter().any(|name| value(&known, name).is_some()) {
        return Ok(text.to_owned());
    }
    let text = with(text, &names[0], Some(&wanted.own))?;
    with(&text, &names[1], Some(&wanted.ca))
}

/// The text for a row, with a TLS port for clients; marked if anything changes. `row` is `None` for
/// a standalone server.
pub fn towards(text: &str, row: Option<Row>, wanted: &Wanted) -> Result<String> {
    let before = State::of(text)?;
    let row = row.unwrap_or(Row::Plain).max(before.row);
    let mut next = text.to_owned();
    if !before.clients {
        next = with(&next, SECURE_PORT, Some(&wanted.port.to_string()))?;
        next = stores(&next, "ssl.", wanted)?;
    }
    if row > before.row {
        next = stores(&next, "ssl.quorum.", wanted)?;
        let dials = (row >= Row::Dials).then_some("true");
        next = with(&next, DIALS, dials)?;
        next = with(&next, TAKES_BOTH, (row < Row::Only).then_some("true"))?;
    }
    if next == text {
        return Ok(next);
    }
    if !before.marked {
        add(&mut next, MARK);
    }
    // Check the result: Java's syntax has more line endings than the edits above handle.
    let after = State::of(&next)?;
    match after.row == row && after.clients && after.marked && after.data == before.data {
        true => Ok(next),
        false => Err(not_understood(DIALS)),
    }
}

fn not_understood(key: &str) -> Failure {
    let what = format!("{key} cannot be changed there; write it on a line of its own");
    Failure::new(exit::FAILED, what)
}

/// The text without the mark.
pub fn in_force(text: &str) -> String {
    let lines = text.split_inclusive('\n');
    lines.filter(|line| line.trim_end_matches(['\r', '\n']) != MARK).collect()
}

/// The removed and added lines, for display.
pub fn changes(before: &str, after: &str) -> Vec<String> {
    let settings = |line: &&str| !line.starts_with('#') && !line.trim().is_empty();
    let gone = before.lines().filter(|line| !after.lines().any(|other| other == *line));
    let come = after.lines().filter(|line| !before.lines().any(|other| other == *line));
    let gone = gone.filter(settings).map(|line| format!("-{line}"));
    gone.chain(come.filter(settings).map(|line| format!("+{line}"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: &str = "# ours\r\ndataDir=/d\n\nsslQuorum = false\nserver.1=a:1:2;2181";

    fn wanted() -> Wanted {
        Wanted { port: 2281, own: "/e/a.pem".to_owned(), ca: "/e/ca.pem".to_owned() }
    }

    /// Goal: the file goes through the rows of the table, one at a time, and keeps every other line.
    #[test]
    fn a_file_goes_from_row_to_row() {
        let mut text = PLAIN.to_owned();
        for row in Row::STEPS {
            let next = towards(&text, Some(row), &wanted()).unwrap();
            let state = State::of(&next).unwrap();
            assert_eq!((state.row, state.clients, state.marked), (row, true, true), "{next}");
            assert_eq!(towards(&next, Some(row), &wanted()).unwrap(), next, "once is enough");
            assert!(next.starts_with("# ours\r\ndataDir=/d\n\n"), "{next}");
            assert!(next.contains("server.1=a:1:2;2181\n"), "{next}");
            text = in_force(&next);
            assert!(!State::of(&text).unwrap().marked);
        }
        assert_eq!(
            text,
            "# ours\r\ndataDir=/d\n\nserver.1=a:1:2;2181\nsecureClientPort=2281\n\
             ssl.keyStore.location=/e/a.pem\nssl.trustStore.location=/e/ca.pem\n\
             ssl.quorum.keyStore.location=/e/a.pem\nssl.quorum.trustStore.location=/e/ca.pem\n\
             sslQuorum=true\n"
        );
    }

    #[test]
    fn what_has_tls_already_stays() {
        let own = "client.portUnification=true\nssl.keyStore.location=/mine\nsslQuorum=true\n\
                   ssl.quorum.keyStore.location=/too\n";
        assert_eq!(towards(own, Some(Row::Only), &wanted()).unwrap(), own);
        let half = "portUnification=TRUE\nssl.quorum.keyStore.location=/too\nsecureClientPort=5\n";
        let next = towards(half, Some(Row::Dials), &wanted()).unwrap();
        assert_eq!(
            changes(half, &next),
            ["-portUnification=TRUE", "+portUnification=true", "+sslQuorum=true"]
        );
    }

    #[test]
    fn a_server_without_others_gets_a_port_alone() {
        let next = towards("dataDir=/d\n", None, &wanted()).unwrap();
        let state = State::of(&next).unwrap();
        assert!(state.clients && state.row == Row::Plain && !next.contains("quorum"), "{next}");
    }

    #[test]
    fn a_value_over_several_lines_is_refused() {
        let failure = towards("sslQuorum=\\\nfalse\n", Some(Row::Only), &wanted()).unwrap_err();
        assert!(failure.what.contains("on a line of its own"), "{failure}");
    }
}
