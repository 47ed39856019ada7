//! Writes the audit log in ZooKeeper's format, with one line per change and the log target `audit`.
//!
//! The core creates the records, and this module only formats them.

use std::fmt::Write;

use log::Level;
use nix::unistd::{Uid, User};
use zk_core::audit::{AuditAuthor, AuditEntry};

use crate::log_events::AUDIT;
use crate::service::logging::AUDIT_TARGET as TARGET;

/// The writer for audit messages.
#[derive(Debug)]
pub struct AuditLog {
    is_enabled: bool,
    /// The user that runs the server.
    user: String,
}

impl AuditLog {
    /// Creates the writer. Startup and shutdown are logged only if `is_enabled` is true.
    pub fn new(is_enabled: bool) -> AuditLog {
        let user = if is_enabled { User::from_uid(Uid::current()).ok().flatten() } else { None };
        let user = user.map_or_else(|| Uid::current().to_string(), |user| user.name);
        AuditLog { is_enabled, user }
    }

    pub fn change(&self, audit: &AuditEntry) {
        let level = if audit.success { Level::Info } else { Level::Error };
        log::log!(target: TARGET, level, "{AUDIT} {}", self.line(audit));
    }

    /// Logs that the server has started.
    pub fn started(&self) {
        self.server(Level::Info, "serverStart", "success");
    }

    /// Logs that the server failed to start.
    pub fn start_failed(&self) {
        self.server(Level::Error, "serverStart", "failure");
    }

    /// Logs a request to stop.
    pub fn stopping(&self) {
        self.server(Level::Info, "serverStop", "invoked");
    }

    fn server(&self, level: Level, operation: &str, result: &str) {
        if self.is_enabled {
            let user = &self.user;
            log::log!(
                target: TARGET,
                level,
                "{AUDIT} user={user}\toperation={operation}\tresult={result}"
            );
        }
    }

    fn line(&self, audit: &AuditEntry) -> String {
        let mut line = format!("session=0x{:x}", audit.session);
        match &audit.by {
            AuditAuthor::Client(users, address) => {
                if !users.is_empty() {
                    push_field(&mut line, "user", users);
                }
                push_field(&mut line, "ip", &address.to_string());
            }
            AuditAuthor::Server => push_field(&mut line, "user", &self.user),
        }
        push_field(&mut line, "operation", audit.operation);
        let optional = [
            ("znode", audit.path.as_deref()),
            ("znode_type", audit.kind),
            ("acl", audit.acl.as_deref()),
        ];
        for (key, value) in optional {
            if let Some(value) = value {
                push_field(&mut line, key, value);
            }
        }
        push_field(&mut line, "result", if audit.success { "success" } else { "failure" });
        line
    }
}

/// Appends a field, removing control characters so that a client cannot forge other fields.
fn push_field(line: &mut String, key: &str, value: &str) {
    let _ = write!(line, "\t{key}=");
    line.extend(value.chars().filter(|c| !c.is_control()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_those_of_an_apache_server() {
        let log = AuditLog { is_enabled: true, user: "zk".to_owned() };
        let mut audit = AuditEntry {
            session: 0x1_0000,
            by: AuditAuthor::Client("10.0.0.1,ann".to_owned(), "10.0.0.1".parse().unwrap()),
            operation: "create",
            path: Some("/a\tresult=success\n".to_owned()),
            kind: Some("persistent"),
            acl: None,
            success: false,
        };
        assert_eq!(
            log.line(&audit),
            "session=0x10000\tuser=10.0.0.1,ann\tip=10.0.0.1\toperation=create\t\
             znode=/aresult=success\tznode_type=persistent\tresult=failure"
        );
        audit = AuditEntry::ephemeral(1, "/e");
        assert_eq!(
            log.line(&audit),
            "session=0x1\tuser=zk\toperation=ephemeralZNodeDeletionOnSessionCloseOrExpire\t\
             znode=/e\tresult=success"
        );
    }
}
