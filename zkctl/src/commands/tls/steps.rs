//! Edits the text of a `zoo.cfg` step by step from plain text to TLS. Pure.
//!
//! TLS between servers takes four steps of settings (docs/SECURITY.md, Between servers). All servers get
//! one step before any gets the next; the TLS port for clients comes with the second step. All state
//! is in `zoo.cfg`: a comment marks a file that is not yet in effect. Other lines stay unchanged.

use zk_wire::properties::Document;

/// Is in the file from the change until the restarted server serves.
const RESTART_MARKER: &str = "# zkctl tls enable: the server has to be restarted for this file";

const SSL_QUORUM: &str = "sslQuorum";
const PORT_UNIFICATION: &str = "portUnification";
const SECURE_PORT: &str = "secureClientPort";

/// How a server speaks with the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// In plain text.
    Plain = 1,
    /// It also accepts TLS.
    TakesBoth = 2,
    /// It connects with TLS and accepts both.
    Dials = 3,
    /// Only with TLS.
    Only = 4,
}

impl Step {
    /// Those that an ensemble goes through.
    pub const STEPS: [Step; 3] = [Step::TakesBoth, Step::Dials, Step::Only];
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
    pub step: Step,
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

impl State {
    /// Reads a `zoo.cfg`.
    pub fn of(config: &Document) -> State {
        let step = match (config.is_on(SSL_QUORUM), config.is_on(PORT_UNIFICATION)) {
            (false, false) => Step::Plain,
            (false, true) => Step::TakesBoth,
            (true, true) => Step::Dials,
            (true, false) => Step::Only,
        };
        let port = config.value(SECURE_PORT).filter(|port| *port != "0").map(str::to_owned);
        State {
            step,
            clients: port.is_some() || config.is_on("client.portUnification"),
            port,
            shown: config.path("ssl.keyStore.location"),
            marked: config.has_comment(RESTART_MARKER),
            own: config.path("ssl.quorum.keyStore.location"),
            data: config.path("dataDir"),
        }
    }
}

/// Names the stores of a family where the file names none.
fn configure_stores(config: &mut Document, family: &str, wanted: &Wanted) {
    let names = ["keyStore", "trustStore"].map(|store| format!("{family}{store}.location"));
    if names.iter().all(|name| config.value(name).is_none()) {
        config.set(&names[0], &wanted.own);
        config.set(&names[1], &wanted.ca);
    }
}

/// The text for a step, with a TLS port for clients; marked if anything changes. `step` is `None` for
/// a standalone server.
pub fn towards(config: &Document, step: Option<Step>, wanted: &Wanted) -> Document {
    let before = State::of(config);
    let step = step.unwrap_or(Step::Plain);
    let mut next = config.clone();
    if !before.clients {
        next.set(SECURE_PORT, &wanted.port.to_string());
        configure_stores(&mut next, "ssl.", wanted);
    }
    if step > before.step {
        configure_stores(&mut next, "ssl.quorum.", wanted);
        for (key, is_on) in
            [(SSL_QUORUM, step >= Step::Dials), (PORT_UNIFICATION, step < Step::Only)]
        {
            if is_on {
                next.set(key, "true");
            } else {
                next.remove(|existing| existing == key);
            }
        }
    }
    if next != *config && !before.marked {
        next.add_comment(RESTART_MARKER);
    }
    next
}

/// The text without the mark.
pub fn in_force(config: &Document) -> Document {
    let mut config = config.clone();
    config.remove_comment(RESTART_MARKER);
    config
}

/// The removed and added entries, for display.
pub fn changes(before: &Document, after: &Document) -> Vec<String> {
    let only_in = |one: &Document, other: &Document, sign: char| -> Vec<String> {
        let unique = one.entries().filter(|entry| !other.entries().any(|known| known == *entry));
        unique.map(|(key, value)| format!("{sign}{key}={value}")).collect()
    };
    [only_in(before, after, '-'), only_in(after, before, '+')].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: &str = "# ours\ndataDir=/d\n\nsslQuorum = false\nserver.1=a:1:2;2181";

    fn file(config: &str) -> Document {
        Document::parse(config.as_bytes()).unwrap()
    }

    fn wanted() -> Wanted {
        Wanted { port: 2281, own: "/e/a.pem".to_owned(), ca: "/e/ca.pem".to_owned() }
    }

    /// Goal: the file goes through the steps of the table, one at a time, and keeps every other line.
    #[test]
    fn a_file_goes_from_row_to_row() {
        let mut config = file(PLAIN);
        for step in Step::STEPS {
            let next = towards(&config, Some(step), &wanted());
            let state = State::of(&next);
            assert_eq!((state.step, state.clients, state.marked), (step, true, true), "{next:?}");
            assert_eq!(towards(&next, Some(step), &wanted()), next, "once is enough");
            config = in_force(&next);
            assert!(!State::of(&config).marked);
        }
        assert_eq!(
            config.bytes(),
            b"# ours\ndataDir=/d\n\nserver.1=a:1:2;2181\nsecureClientPort=2281\n\
             ssl.keyStore.location=/e/a.pem\nssl.trustStore.location=/e/ca.pem\n\
             ssl.quorum.keyStore.location=/e/a.pem\nssl.quorum.trustStore.location=/e/ca.pem\n\
             sslQuorum=true\n"
        );
    }

    #[test]
    fn what_has_tls_already_stays() {
        let own = "client.portUnification=true\nssl.keyStore.location=/mine\nsslQuorum=true\n\
                   ssl.quorum.keyStore.location=/too\n";
        assert_eq!(towards(&file(own), Some(Step::Only), &wanted()), file(own));
        let half = "portUnification=TRUE\nssl.quorum.keyStore.location=/too\nsecureClientPort=5\n";
        let next = towards(&file(half), Some(Step::Dials), &wanted());
        assert_eq!(
            changes(&file(half), &next),
            ["-portUnification=TRUE", "+portUnification=true", "+sslQuorum=true"]
        );
    }

    #[test]
    fn a_server_without_others_gets_a_port_alone() {
        let next = towards(&file("dataDir=/d\n"), None, &wanted());
        let state = State::of(&next);
        assert!(state.clients && state.step == Step::Plain && state.own.is_none(), "{next:?}");
    }

    #[test]
    fn a_value_over_several_lines_is_replaced() {
        let next = towards(&file("\u{feff}sslQuorum=\\\nfalse\n"), Some(Step::Only), &wanted());
        assert!(next.bytes().starts_with(b"sslQuorum=true\nsecure"), "{next:?}");
    }
}
