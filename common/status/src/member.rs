//! Formats and parses the response to the four-letter word `self`. This word is a zk-agent
//! extension, and works even without a quorum.

use std::collections::BTreeMap;
use std::fmt;

use super::lines::{LabeledLines, write_map, write_optional};
use super::link::LinkFailure;
use super::mode::ServerMode;
use super::warning::Warning;
use zk_wire::Zxid;
use zk_wire::wording::printable;

/// A server's identity, the state of its data, and the settings that a new member must match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    pub id: i64,
    pub mode: ServerMode,
    /// The zxid at the end of the server's transaction log.
    pub zxid: Zxid,
    /// The latest epoch that the server has accepted.
    pub epoch: i64,
    /// The number of znodes that clients have created.
    pub znodes: i64,
    /// The highest ID in the active membership, in the configuration file and among the learners.
    pub id_max: i64,
    /// The zxid of the last transaction. It is lower than `zxid` if nothing has been written since
    /// the last election.
    pub last_txn: Zxid,
    /// The [`zk_wire::ensemble::hosts_checksum`] of the membership.
    pub hosts: Option<u32>,
    /// Whether the server connects to the other members with TLS.
    pub quorum_tls: bool,
    /// Whether the other members must authenticate with SASL.
    pub quorum_sasl: bool,
    pub plain_port: PlaintextPortExposure,
    /// Whether clients must authenticate.
    pub requires_login: bool,
    pub checksums: AccessChecksums,
    /// The ensemble's ID in hexadecimal, once all voters have it.
    pub ensemble: Option<String>,
    /// The public ID of the data directory in hexadecimal.
    pub directory: Option<String>,
    /// The voters that the server cannot connect to, with the cause.
    pub unreachable: BTreeMap<i64, LinkFailure>,
    /// This is `None` if the server's release does not report diagnostics.
    pub diagnostics: Option<MemberDiagnostics>,
}

/// The details that zkctl needs to diagnose a server from another host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberDiagnostics {
    /// The `enforceQuota` setting.
    pub enforces_quota: bool,
    /// The number of the admin port, if that port accepts HTTPS.
    pub admin_https_port: Option<u16>,
    /// The problems that need attention but do not fail a health check.
    pub warnings: Vec<Warning>,
    /// Whether the admin port has further warnings for administrators.
    pub has_private_warnings: bool,
    /// The reason for each failing health check, by the name of the check.
    pub failed_checks: BTreeMap<String, String>,
    /// The members to which a recent connection attempt has failed, with the cause. Unlike the
    /// checks behind [`MemberStatus::unreachable`], these attempts include TLS and SASL.
    pub dial_failures: BTreeMap<i64, LinkFailure>,
    /// The leader from which the server is receiving the data that it has missed.
    pub catching_up_with: Option<i64>,
    /// The values in use of the settings that should be the same on all members.
    pub settings: BTreeMap<String, String>,
    pub platform: Option<Platform>,
    /// The reason why the server expects its peers to refuse its certificate.
    pub certificate_refusal: Option<String>,
    /// The Unix time of the latest backup that the server knows of.
    pub last_backup_s: Option<i64>,
}

/// The software that runs a server, which determines the commands that an operator needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Platform {
    Systemd,
    Container,
    Kubernetes,
    /// `zkctl demo`.
    Demo,
}

impl Platform {
    const ALL: [Platform; 4] =
        [Platform::Systemd, Platform::Container, Platform::Kubernetes, Platform::Demo];

    fn name(self) -> &'static str {
        match self {
            Platform::Systemd => "systemd",
            Platform::Container => "container",
            Platform::Kubernetes => "kubernetes",
            Platform::Demo => "demo",
        }
    }
}

impl MemberDiagnostics {
    fn parse(lines: &LabeledLines<'_>) -> Option<MemberDiagnostics> {
        Some(MemberDiagnostics {
            enforces_quota: lines.value("Enforces quota")?,
            admin_https_port: lines.value("Admin HTTPS port"),
            warnings: Warning::parse_all(lines.0),
            has_private_warnings: lines.value("Private warnings").unwrap_or(false),
            failed_checks: lines.map("Failed check"),
            dial_failures: LinkFailure::parse_all(lines, "Dial failure"),
            catching_up_with: lines.value("Catching up with"),
            settings: lines.map("Setting"),
            certificate_refusal: lines.text("Certificate refusal").map(printable),
            last_backup_s: lines.value("Last backup"),
            platform: Platform::ALL
                .into_iter()
                .find(|platform| lines.text("Platform") == Some(platform.name())),
        })
    }

    fn write(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "Enforces quota: {}", self.enforces_quota)?;
        write_optional(out, "Admin HTTPS port", self.admin_https_port)?;
        write_optional(out, "Private warnings", self.has_private_warnings.then_some(true))?;
        for warning in &self.warnings {
            out.write_str(&warning.to_record())?;
        }
        write_map(out, "Failed check", &self.failed_checks)?;
        LinkFailure::write_all(out, "Dial failure", &self.dial_failures)?;
        write_optional(out, "Catching up with", self.catching_up_with)?;
        write_map(out, "Setting", &self.settings)?;
        let refusal = self.certificate_refusal.as_deref().map(printable);
        write_optional(out, "Certificate refusal", refusal)?;
        write_optional(out, "Last backup", self.last_backup_s)?;
        write_optional(out, "Platform", self.platform.map(Platform::name))
    }
}

/// Checksums of the access control settings that should match on all members. Earlier releases do
/// not report them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AccessChecksums {
    /// A checksum of the names of the SASL users and superusers. Passwords are not included.
    pub users: Option<u64>,
    /// A checksum of the client trust store, if client TLS is enabled.
    pub client_cas: Option<u64>,
    /// A checksum of the quorum trust store, if TLS between members is enabled.
    pub quorum_cas: Option<u64>,
}

/// The reachability of a server's plaintext client port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlaintextPortExposure {
    Closed,
    Loopback,
    Open,
}

impl MemberStatus {
    /// Parses any release's response to the four-letter word `self`. Returns `None` for other text.
    pub fn parse(answer: &str) -> Option<MemberStatus> {
        let lines = LabeledLines(answer);
        Some(MemberStatus {
            id: lines.value("Id")?,
            mode: ServerMode::from_name(lines.text("Mode")?)?,
            zxid: lines.zxid("Zxid")?,
            epoch: lines.value("Epoch")?,
            znodes: lines.value("Znodes")?,
            id_max: lines.value("Highest id")?,
            last_txn: Zxid::from_hex(lines.text("Last txn").or(lines.text("Zxid"))?)?,
            hosts: lines.value("Hosts"),
            quorum_tls: lines.value("Quorum TLS").unwrap_or(false),
            quorum_sasl: lines.value("Quorum SASL").unwrap_or(false),
            plain_port: match lines.text("Plain port") {
                Some("none") => PlaintextPortExposure::Closed,
                Some("loopback") => PlaintextPortExposure::Loopback,
                _ => PlaintextPortExposure::Open,
            },
            requires_login: lines.value("Login").unwrap_or(false),
            checksums: AccessChecksums {
                users: lines.value("Users checksum"),
                client_cas: lines.value("Client CAs checksum"),
                quorum_cas: lines.value("Quorum CAs checksum"),
            },
            ensemble: lines.value("Ensemble"),
            directory: lines.value("Directory"),
            unreachable: LinkFailure::parse_all(&lines, "Unreachable"),
            diagnostics: MemberDiagnostics::parse(&lines),
        })
    }

    /// Returns whether the server runs without an ensemble.
    pub fn is_standalone(&self) -> bool {
        self.mode == ServerMode::Standalone
    }
}

impl fmt::Display for MemberStatus {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plain_port = match self.plain_port {
            PlaintextPortExposure::Closed => "none",
            PlaintextPortExposure::Loopback => "loopback",
            PlaintextPortExposure::Open => "open",
        };
        writeln!(out, "Id: {}", self.id)?;
        writeln!(out, "Mode: {}", self.mode)?;
        writeln!(out, "Zxid: {}", self.zxid)?;
        writeln!(out, "Epoch: {}", self.epoch)?;
        writeln!(out, "Znodes: {}", self.znodes)?;
        writeln!(out, "Highest id: {}", self.id_max)?;
        writeln!(out, "Last txn: {}", self.last_txn)?;
        write_optional(out, "Hosts", self.hosts)?;
        writeln!(out, "Quorum TLS: {}", self.quorum_tls)?;
        writeln!(out, "Quorum SASL: {}", self.quorum_sasl)?;
        writeln!(out, "Plain port: {plain_port}")?;
        writeln!(out, "Login: {}", self.requires_login)?;
        write_optional(out, "Ensemble", self.ensemble.as_ref())?;
        write_optional(out, "Directory", self.directory.as_ref())?;
        write_optional(out, "Users checksum", self.checksums.users)?;
        write_optional(out, "Client CAs checksum", self.checksums.client_cas)?;
        write_optional(out, "Quorum CAs checksum", self.checksums.quorum_cas)?;
        if let Some(diagnostics) = &self.diagnostics {
            diagnostics.write(out)?;
        }
        LinkFailure::write_all(out, "Unreachable", &self.unreachable)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUIRED: &str =
        "Id: 2\nMode: looking\nZxid: 0x300000000\nEpoch: 4\nZnodes: 7\nHighest id: 5\n";

    #[test]
    fn every_line_keeps_its_released_bytes() {
        let answer = format!(
            "{REQUIRED}Last txn: 0x200000009\nHosts: 4000000000\nQuorum TLS: true\n\
             Quorum SASL: false\nPlain port: loopback\nLogin: true\n\
             Ensemble: 000000000000000000000000000000ab\nDirectory: 00000000000000cd\n\
             Unreachable 3: quorum port: refused\nUnreachable 10: election port: timeout\n"
        );
        let status = MemberStatus::parse(&answer).unwrap();
        assert_eq!(status.to_string(), answer);
        assert_eq!(status.last_txn, Zxid::new(2, 9));
        assert_eq!(status.unreachable[&3].to_string(), "quorum port: refused");
    }

    #[test]
    fn a_link_failure_without_a_description_keeps_its_port() {
        let text = format!("{REQUIRED}Unreachable 3: quorum port: \n");
        let failure = &MemberStatus::parse(&text).unwrap().unreachable[&3];
        assert_eq!(failure.to_string(), "quorum port: ");
    }

    #[test]
    fn other_releases_may_omit_or_add_lines() {
        let status = MemberStatus::parse(&format!("{REQUIRED}New: 1\n")).unwrap();
        assert_eq!(status.last_txn, status.zxid);
        assert_eq!(status.plain_port, PlaintextPortExposure::Open);
        assert_eq!(status.directory, None);
        assert_eq!(MemberStatus::parse("Zxid: 0x1\nMode: leader\n"), None);
    }

    #[test]
    fn the_facts_for_a_diagnosis_keep_their_bytes() {
        let answer = format!(
            "{REQUIRED}Last txn: 0x1\nQuorum TLS: true\nQuorum SASL: false\nPlain port: none\n\
             Login: true\nEnforces quota: true\nFailed check disk: full: a; b\n\
             Dial failure 3: election port: timeout\nDial failure 3 code: timeout\n\
             Catching up with: 1\n\
             Setting jute.maxbuffer: 100\nPlatform: container\n"
        );
        let status = MemberStatus::parse(&answer).unwrap();
        assert_eq!(status.to_string(), answer);
        assert!(status.unreachable.is_empty());
        assert_eq!(status.diagnostics.unwrap().failed_checks["disk"], "full: a; b");
    }

    #[test]
    fn a_warning_cannot_add_lines() {
        let mut status = MemberStatus::parse(REQUIRED).unwrap();
        assert_eq!(status.diagnostics, None);
        let warnings = vec![Warning::new("a", "b\nAdmin HTTPS port: 1", "c\nWarning: d"); 2];
        status.diagnostics = Some(MemberDiagnostics { warnings, ..Default::default() });
        let parsed = MemberStatus::parse(&status.to_string()).unwrap().diagnostics.unwrap();
        assert_eq!((parsed.admin_https_port, parsed.warnings.len()), (None, 2));
    }
}
