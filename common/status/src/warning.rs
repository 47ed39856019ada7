//! A server's warnings, with the codes and fields by which programs recognize them.
//!
//! ```text
//! Warning: the disk is slow: a log sync takes 90 ms (p99); find out what else uses that disk
//! Warning code: slow_disk
//! Warning cause: the disk is slow: a log sync takes 90 ms (p99)
//! Warning remedy: find out what else uses that disk
//! ```
//!
//! The first line is complete, because the previous release reads and writes no other.

use std::fmt;

use zk_wire::wording::printable;

use crate::lines::{LabeledLines, write_optional};

/// The codes that the diagnosis distinguishes. It passes on a warning with any other code.
pub mod codes {
    pub const SLOW_DISK: &str = "slow_disk";
    /// A write to the log has not returned.
    pub const STALLED_DISK: &str = "stalled_disk";
    /// The server has given up on a leader before it could serve.
    pub const STALLED_SYNC: &str = "stalled_sync";
    /// Writes are slow, although the server's own disk is not.
    pub const SLOW_WRITES: &str = "slow_writes";
    pub const NO_DISK_SPACE: &str = "no_disk_space";
    pub const LOW_DISK_SPACE: &str = "low_disk_space";
    pub const SNAPSHOT_FAILED: &str = "snapshot_failed";
    /// One of the server's certificates expires soon or has expired.
    pub const OWN_CERTIFICATE: &str = "own_certificate";
    /// The public summary of the [`CLIENT_CERTIFICATE`] warnings.
    pub const CLIENT_CERTIFICATES: &str = "client_certificates";
    /// A connected client's certificate expires soon or has expired.
    pub const CLIENT_CERTIFICATE: &str = "client_certificate";
    /// TLS handshakes with clients have recently failed.
    pub const TLS_HANDSHAKE: &str = "tls_handshake";
    /// The configured membership is not the active one.
    pub const MEMBERSHIP_DIFFERS: &str = "membership_differs";

    /// Pairs of a consequence, and of a cause that accounts for it on any member.
    pub const CONSEQUENCES: [(&str, &str); 7] = [
        (SLOW_WRITES, SLOW_DISK),
        ("session_expiry", "ephemeral_expiry"),
        ("expired_resume", "ephemeral_expiry"),
        ("expired_resume", "session_expiry"),
        // A client gets its session before it logs in.
        ("session_expiry", "sasl_login"),
        ("session_expiry", "auth_request"),
        ("session_expiry", "login_required"),
    ];
}

/// A problem that needs attention but does not fail a health check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Warning {
    /// This is `None` if the server's release has no codes. `cause` then has the complete text.
    pub code: Option<String>,
    pub cause: String,
    pub remedy: Option<String>,
    /// The subject of the certificate that the warning is about.
    pub holder: Option<String>,
    /// This is set for trouble that has occurred recently, as opposed to a present state.
    pub recurrence: Option<Recurrence>,
}

/// How often some trouble has occurred, and the details of its latest occurrence.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recurrence {
    pub count: u64,
    pub window_minutes: usize,
    pub age_s: i64,
    pub path: Option<String>,
    pub client: Option<String>,
    pub detail: Option<String>,
}

impl Recurrence {
    pub fn has_details(&self) -> bool {
        self.path.is_some() || self.client.is_some() || self.detail.is_some()
    }
}

impl fmt::Display for Recurrence {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Recurrence { count, window_minutes, age_s, path, client, detail } = self;
        match count {
            1 => write!(out, "once, {age_s} s ago")?,
            _ => write!(out, "{count} times in {window_minutes} minutes, last {age_s} s ago")?,
        }
        for (label, value) in [(" at", path), (" from", client), (":", detail)] {
            if let Some(value) = value {
                write!(out, "{label} {}", printable(value))?;
            }
        }
        Ok(())
    }
}

impl Warning {
    pub fn new(code: &str, cause: impl Into<String>, remedy: impl Into<String>) -> Warning {
        Warning {
            code: Some(code.to_owned()),
            cause: cause.into(),
            remedy: Some(remedy.into()),
            ..Warning::default()
        }
    }

    pub fn is(&self, code: &str) -> bool {
        self.code.as_deref() == Some(code)
    }

    /// Returns the warnings in a record.
    pub fn parse_all(record: &str) -> Vec<Warning> {
        let mut warnings: Vec<Warning> = Vec::new();
        for (label, value) in LabeledLines(record).entries() {
            if label == "Warning" {
                warnings.push(Warning { cause: printable(value), ..Warning::default() });
            } else if let Some((field, warning)) =
                label.strip_prefix("Warning ").zip(warnings.last_mut())
            {
                warning.set_field(field, printable(value));
            }
        }
        warnings
    }

    fn set_field(&mut self, field: &str, value: String) {
        match (field, &mut self.recurrence) {
            ("code", _) => self.code = Some(value),
            ("cause", _) => self.cause = value,
            ("remedy", _) => self.remedy = Some(value),
            ("holder", _) => self.holder = Some(value),
            ("count", recurrence) => {
                recurrence.get_or_insert_default().count = value.parse().unwrap_or(0);
            }
            ("minutes", Some(recent)) => recent.window_minutes = value.parse().unwrap_or(0),
            ("age", Some(recent)) => recent.age_s = value.parse().unwrap_or(0),
            ("path", Some(recent)) => recent.path = Some(value),
            ("client", Some(recent)) => recent.client = Some(value),
            ("detail", Some(recent)) => recent.detail = Some(value),
            _ => {}
        }
    }

    /// Returns the lines that [`Self::parse_all`] reads.
    pub fn to_record(&self) -> String {
        let mut record = format!("Warning: {}\n", printable(&self.to_string()));
        let recent = self.recurrence.as_ref();
        let has_parts = self.code.is_some() || self.remedy.is_some() || recent.is_some();
        let fields = [
            ("code", self.code.clone()),
            ("cause", has_parts.then(|| self.cause.clone())),
            ("remedy", self.remedy.clone()),
            ("holder", self.holder.clone()),
            ("count", recent.map(|recent| recent.count.to_string())),
            ("minutes", recent.map(|recent| recent.window_minutes.to_string())),
            ("age", recent.map(|recent| recent.age_s.to_string())),
            ("path", recent.and_then(|recent| recent.path.clone())),
            ("client", recent.and_then(|recent| recent.client.clone())),
            ("detail", recent.and_then(|recent| recent.detail.clone())),
        ];
        for (field, value) in fields {
            let value = value.as_deref().map(printable);
            write_optional(&mut record, &format!("Warning {field}"), value)
                .expect("writing to a string cannot fail");
        }
        record
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.cause)?;
        if let Some(recurrence) = &self.recurrence {
            write!(out, " ({recurrence})")?;
        }
        self.remedy.as_ref().map_or(Ok(()), |remedy| write!(out, "; {remedy}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_with_and_without_codes_keep_their_bytes() {
        let record = "Warning: a: b; c\nWarning: full (2 times in 10 minutes, last 3 s ago at /a \
            from ::1: d); delete\nWarning code: quota\nWarning cause: full\n\
            Warning remedy: delete\nWarning count: 2\nWarning minutes: 10\nWarning age: 3\n\
            Warning path: /a\nWarning client: ::1\nWarning detail: d\n";
        let warnings = Warning::parse_all(record);
        assert_eq!(warnings[0], Warning { cause: "a: b; c".to_owned(), ..Warning::default() });
        assert!(warnings[1].is("quota"));
        assert_eq!(String::from_iter(warnings.iter().map(Warning::to_record)), record);
    }

    #[test]
    fn warning_without_a_code_keeps_its_cause() {
        for record in ["Warning: a\nWarning remedy: b\n", "Warning: a\nWarning count: 1\n"] {
            let warnings = Warning::parse_all(record);
            assert_eq!(Warning::parse_all(&warnings[0].to_record()), warnings);
        }
    }
}
