//! Implements `ensemble status`, which reports the state of all members and changes nothing.
//!
//! A problem makes the command fail. A warning does not, because it may describe a deliberate setup.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};
use zk_secure::certificate::{CertificateInfo, format_date};

use super::args::{EnsembleStatusArgs, JobArgs};
use super::expiry::{self, CertificateInUse};
use super::issued_record::IssuedRecord;
use super::job::{EnsembleJob, refuse};
use super::members::{self, AvailableMembers, ListedMember, ManagedMember};
use super::stores::{self, KEY_STORE, TRUST_STORE};
use super::upgrade::InstalledVersion;
use super::{certificates, checks, revocation, users};
use crate::base::failure::Result;
use crate::commands::tls::authority::{self, DAY, now_s};
use crate::commands::tls::crl::CrlFile;
use crate::output::printer::{date_as, printable};
use crate::session::context::CommandContext;

const COLUMNS: [&str; 6] = ["id", "host", "voter", "mode", "version", "last_backup"];
/// A daily backup that is older than this has been missed.
const BACKUP_AGE_DAYS_MAX: i64 = 2;
/// Prints the Unix time of the newest backup in the directory that the backup service writes to.
const BACKUP_SCRIPT: &str = "\
    d=$(systemctl show --value -p ExecStart zk-agent-backup | grep -o -e '--to[ =][^ ;]*' | cut -c 6-); \
    stat -c %Y \"${d:-/var/lib/zk-agent-backup}\"/zk-* 2> /dev/null | sort -n | tail -n 1";

/// The findings about an ensemble. Each problem includes its remedy.
#[derive(Default)]
struct EnsembleStatus {
    rows: Vec<Vec<Value>>,
    problems: Vec<String>,
    warnings: Vec<String>,
    next_expiry: Option<CertificateInUse>,
}

/// Prints the status, and fails if there is any problem.
pub fn status(ctx: &mut CommandContext<'_>, args: &EnsembleStatusArgs) -> Result<()> {
    let options = JobArgs { remote: args.remote.clone(), wait: 0, dry_run: true, yes: false };
    let job = &mut EnsembleJob::new(ctx, &options);
    let listed = members::list_even_if_stopped(job)?;
    let available = AvailableMembers::reach(job, listed.clone())?;

    let mut status = EnsembleStatus::default();
    status.add_members(&available, &listed)?;
    status.problems.extend(users::differences(&available.members)?);
    status.add_missed_revocations(&available.members)?;
    if let Some(path) = &job.ctx.certificate {
        status.problems.extend(own_certificate_problem(path, &available.members)?);
    }
    let in_use = expiry::certificates_in_use(&job.reached)?;
    for certificate in in_use.iter().filter(|certificate| certificate.is_due()) {
        status.problems.push(format!("{}: {}", certificate.holder, certificate.describe()));
    }
    status.next_expiry = in_use.into_iter().next();
    status.problems.dedup();

    status.print(job.ctx)?;
    if status.problems.is_empty() { Ok(()) } else { refuse("the ensemble needs attention") }
}

/// Explains why the members reject the caller's certificate. The other checks cannot notice this,
/// because they use SSH.
fn own_certificate_problem(path: &Path, members: &[ManagedMember]) -> Result<Option<String>> {
    // A store with a password is not checked.
    let Ok(own) = authority::read(path) else { return Ok(None) };
    let revoked =
        certificates::with_installed_revocations(CrlFile::empty(&own.issuer_der), members)?;
    let renew = expiry::remedy(&own, &format!("renew {}", own.subject.trim_start_matches("CN=")));
    let problem = if is_from_retired_ca(&own, members) {
        "is from a CA that the members do not trust; if the CA was rotated, get the directory from \
         the administrator who rotated it"
            .to_owned()
    } else if revoked.contains(&own) {
        format!("is revoked; {renew}")
    } else if own.not_after < now_s() {
        format!("expired on {}; {renew}", format_date(own.not_after))
    } else {
        return Ok(None);
    };
    Ok(Some(format!("your certificate {} {problem}", path.display())))
}

/// Returns whether a certificate is from a CA of zkctl that no member trusts. Another CA may be
/// trusted through a chain, and a store that a job cannot read may contain any CA.
fn is_from_retired_ca(own: &CertificateInfo, members: &[ManagedMember]) -> bool {
    let admits = |ca: &CertificateInfo| ca.subject_der == own.issuer_der || ca.key == own.key;
    let rejects = |member: &ManagedMember| {
        let paths = stores::paths(&member.conf, TRUST_STORE);
        !paths.is_empty()
            && paths.iter().all(|path| {
                let trusted = stores::read_certificates(member.remote(), path).unwrap_or_default();
                !trusted.is_empty() && !trusted.iter().any(admits)
            })
    };
    authority::is_zkctl_ca(&own.issuer) && members.iter().all(rejects)
}

fn row(member: &ListedMember, version: Option<&str>, backup_s: Option<i64>) -> Vec<Value> {
    let mode = match member {
        ListedMember { is_leader: true, .. } => "leader",
        ListedMember { is_serving: false, .. } => "not serving",
        ListedMember { is_voter: true, .. } => "follower",
        _ => "observer",
    };
    let backup = backup_s.map(|at_s| date_as(at_s * 1000, "%Y-%m-%dT%H:%M:%S%:z"));
    vec![
        json!(member.id),
        json!(member.host),
        json!(member.is_voter),
        json!(mode),
        json!(version),
        json!(backup),
    ]
}

impl EnsembleStatus {
    fn add_members(&mut self, available: &AvailableMembers, listed: &[ListedMember]) -> Result<()> {
        let mut versions = BTreeSet::new();
        let mut newest_backup_s = None;
        for member in &available.members {
            let version = InstalledVersion::read(member.remote())?;
            let backup = member.remote().run(BACKUP_SCRIPT, b"")?;
            let backup_s =
                String::from_utf8_lossy(&backup).trim().parse::<u32>().ok().map(i64::from);
            newest_backup_s = newest_backup_s.max(backup_s);
            self.rows.push(row(
                &member.listed,
                version.is_running.then_some(&version.number),
                backup_s,
            ));
            self.examine(member, &version, listed)?;
            versions.insert(version.number);
        }
        for (member, failure) in &available.missed {
            self.rows.push(row(member, None, None));
            self.problems.push(format!(
                "{failure}. This host misses all changes to users and revocations; bring it back \
                 and repeat those jobs, or run zkctl ensemble remove-member {}",
                member.host
            ));
        }
        self.rows.sort_by_key(|row| row[0].as_i64());

        if let Some(leader) = available.members.iter().find(|member| member.listed.is_leader) {
            for (id, fault) in checks::unreachable_members(leader.remote())? {
                self.problems.push(format!("server {id} {fault}"));
            }
        }
        if versions.len() > 1 {
            let versions = Vec::from_iter(versions).join(", ");
            self.problems.push(format!(
                "the hosts have the versions {versions}; run zkctl ensemble upgrade"
            ));
        }
        if newest_backup_s < Some(now_s() - BACKUP_AGE_DAYS_MAX * DAY.as_secs() as i64) {
            self.warnings.push(format!(
                "no member has a backup from the last {BACKUP_AGE_DAYS_MAX} days; to take one \
                 now, run systemctl start zk-agent-backup on a member, and check that \
                 zk-agent-backup.timer is enabled"
            ));
        }
        Ok(())
    }

    fn examine(
        &mut self,
        member: &ManagedMember,
        version: &InstalledVersion,
        listed: &[ListedMember],
    ) -> Result<()> {
        let name = member.name();
        if !member.listed.is_serving {
            self.problems.push(format!(
                "{name} is not serving; start zk-agent.service there, or see journalctl -u zk-agent"
            ));
        } else if !version.is_running {
            self.problems.push(format!(
                "{name} is not running the installed version {}; run zkctl ensemble restart",
                version.number
            ));
        }
        if !member.is_configured_with(listed.iter()) {
            self.problems.push(format!(
                "{name} has an outdated membership in its file; run zkctl cluster save-list there"
            ));
        }
        if member.listed.is_serving {
            let warnings = checks::server_warnings(member.remote())?;
            self.warnings.extend(warnings.iter().map(|warning| format!("{name}: {warning}")));
        }
        Ok(())
    }

    /// Finds the members that lack a revocation which another member has.
    fn add_missed_revocations(&mut self, members: &[ManagedMember]) -> Result<()> {
        let Some(path) = stores::paths(&members[0].conf, KEY_STORE).pop_first() else {
            return Ok(());
        };
        let own = stores::read_certificates(members[0].remote(), &path).unwrap_or_default();
        let Some(own) = own.first() else { return Ok(()) };
        let list =
            certificates::with_installed_revocations(CrlFile::empty(&own.issuer_der), members)?;
        let mut record = IssuedRecord::new(&own.issuer);
        for member in members {
            record.add_host(&member.conf)?;
        }
        for member in members {
            let missing = revocation::missing_on(member, &list, &own.issuer_der)?;
            if missing.is_empty() {
                continue;
            }
            let recorded = record.certificates().filter(|entry| missing.contains(&entry.serial));
            let names =
                Vec::from_iter(BTreeSet::from_iter(recorded.map(|entry| entry.name.as_str())));
            let holders =
                if names.is_empty() { String::new() } else { format!(" of {}", names.join(", ")) };
            self.problems.push(format!(
                "{} still admits revoked certificates{holders}; repeat zkctl ensemble revoke",
                member.name()
            ));
        }
        Ok(())
    }

    fn print(&self, ctx: &mut CommandContext<'_>) -> Result<()> {
        if ctx.printer.is_json() {
            let object = |row: &Vec<Value>| -> Value {
                COLUMNS.into_iter().zip(row.iter().cloned()).collect()
            };
            let next_expiry = self.next_expiry.as_ref().map(|certificate| {
                json!({ "holder": certificate.holder, "expires": certificate.not_after_s })
            });
            return ctx.printer.value(&json!({
                "members": Vec::from_iter(self.rows.iter().map(object)),
                "next_expiry": next_expiry,
                "problems": self.problems,
                "warnings": self.warnings,
            }));
        }
        ctx.printer.rows(&COLUMNS, self.rows.clone())?;
        if let Some(CertificateInUse { holder, not_after_s, .. }) = &self.next_expiry {
            let date = format_date(*not_after_s);
            ctx.printer
                .line(&format!("The next certificate to expire is that of {holder}, on {date}."))?;
        }
        for (label, findings) in [("warning", &self.warnings), ("problem", &self.problems)] {
            for finding in findings {
                ctx.printer.line(&printable(&format!("{label}: {finding}")))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, date_time_ymd};

    use super::*;

    #[test]
    fn an_expired_certificate_of_the_administrator_is_a_problem() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("admin.pem");
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
        let problem_if_valid_until = |year: i32| {
            let mut params = CertificateParams::default();
            params.not_after = date_time_ymd(year, 1, 2);
            std::fs::write(&path, params.self_signed(&key).unwrap().pem()).unwrap();
            own_certificate_problem(&path, &[]).unwrap()
        };

        let expected = format!(
            "your certificate {} expired on 2020-01-02; get a new one from your CA",
            path.display()
        );
        assert_eq!(problem_if_valid_until(2020), Some(expected));
        assert_eq!(problem_if_valid_until(2999), None);
    }
}
