//! The views of `top`, which show the busiest paths, subtrees, clients and hosts, and slow
//! requests.

use std::sync::mpsc::channel;

use serde_json::{Value, json};

use crate::ensemble::admin::client::{AdminClient, ServerRows};
use crate::output::printer::{OutputFormat, date_as};

/// A view that `top` can show instead of the server load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum TopView {
    /// The znodes with the most requests.
    Paths,
    /// The subtrees with the most requests, for subtree roots up to three levels deep.
    Subtrees,
    /// The hosts whose sessions make the most requests.
    Hosts,
    /// The sessions with the most requests or bytes.
    Clients,
    /// The most recent slow requests, and where they spent their time.
    Slow,
}

impl TopView {
    /// Returns the column names. Apart from `server` and `at`, they match the admin API's fields.
    pub fn columns(self, output: OutputFormat) -> &'static [&'static str] {
        match (self, output) {
            (TopView::Hosts, _) => &["server", "host", "reads_per_s", "writes_per_s"],
            (TopView::Paths | TopView::Subtrees, _) => {
                &["server", "path", "reads_per_s", "writes_per_s"]
            }
            // Scripts depend on the number of fields in plain output.
            (TopView::Clients, OutputFormat::Plain) => {
                &["server", "session", "address", "reads_per_s", "writes_per_s"]
            }
            (TopView::Clients, _) => &[
                "server",
                "session",
                "address",
                "reads_per_s",
                "writes_per_s",
                "bytes_in_per_s",
                "bytes_out_per_s",
                "login",
            ],
            (TopView::Slow, OutputFormat::Table) => {
                &["server", "at", "total_ms", "op", "path", "session", "address", "stages"]
            }
            (TopView::Slow, _) => {
                &["server", "at_ms", "total_ms", "op", "path", "session", "address", "stages"]
            }
        }
    }

    /// Returns the ranks that decide which columns are hidden on a narrow screen, and the index of
    /// the initial sort column.
    pub fn ranks(self) -> (&'static [u8], usize) {
        match self {
            TopView::Paths | TopView::Subtrees | TopView::Hosts => (&[3, 0, 1, 2], 2),
            TopView::Clients => (&[7, 0, 5, 1, 2, 6, 3, 4], 3),
            TopView::Slow => (&[5, 3, 0, 2, 1, 7, 6, 4], 2),
        }
    }

    /// Fetches the first `limit` entries from each server.
    pub fn rows(self, clients: &[AdminClient], output: OutputFormat, limit: usize) -> ServerRows {
        let (path, list) = match self {
            TopView::Paths => ("/api/top", "paths"),
            TopView::Subtrees => ("/api/top", "subtrees"),
            TopView::Hosts => ("/api/top", "hosts"),
            TopView::Clients => ("/api/top", "clients"),
            TopView::Slow => ("/api/slow", "requests"),
        };
        let (remark, remarks) = channel();
        let rows = ServerRows::collect(clients, |client| {
            let answer = client.json("GET", path)?;
            let entries =
                answer[list].as_array().ok_or_else(|| client.unexpected_response(path))?;
            if let Some(limitation) = self.limitation(&answer, output) {
                let text = format!("{} {limitation}", client.address);
                remark.send(text).expect("the receiver outlives the requests");
            }
            let row = |entry| {
                self.columns(output)[1..].iter().map(|name| cell(entry, name, output)).collect()
            };
            Ok(entries.iter().take(limit).map(row).collect())
        });
        ServerRows { remarks: remarks.try_iter().collect(), ..rows }
    }

    /// Explains what a server's answer lacks. The text follows the server's address.
    fn limitation(self, answer: &Value, output: OutputFormat) -> Option<&'static str> {
        match self {
            TopView::Slow if answer["threshold_ms"] == 0 => {
                Some("does not record slow requests; set agent.slowRequestMs")
            }
            TopView::Clients | TopView::Hosts | TopView::Slow
                if answer["shows_clients"] == false =>
            {
                Some("shows sessions and addresses only to an administrator")
            }
            TopView::Clients
                if output == OutputFormat::Table && answer["shows_logins"] == false =>
            {
                Some("shows logins only to an administrator")
            }
            _ => None,
        }
    }
}

fn cell(entry: &Value, column: &str, output: OutputFormat) -> Value {
    match (column, &entry[column]) {
        ("at", _) => json!(entry["at_ms"].as_i64().map(|ms| date_as(ms, "%Y-%m-%d %H:%M:%S%.3f"))),
        ("stages", Value::Object(stages)) if output != OutputFormat::Json => {
            stages.iter().map(|(name, ms)| format!("{name}={ms}")).collect()
        }
        (_, value) => value.clone(),
    }
}
