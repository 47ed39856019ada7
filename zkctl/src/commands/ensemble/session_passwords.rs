//! The job steps that give all sessions new passwords.

use super::checks;
use super::job::EnsembleJob;
use super::members::{ManagedMember, zkctl};
use crate::base::failure::{Result, exit};

/// How long a job waits for the sessions. One whose client has gone can take much longer to expire.
const WAIT_S_MAX: u32 = 60;

/// Replaces the key, because anybody who could join as a member may know it.
pub fn replace_key(job: &mut EnsembleJob<'_>, members: &[ManagedMember]) -> Result<()> {
    let Some(member) = members.first() else { return Ok(()) };
    let Some(has_key) = has_key(member)? else { return Ok(()) };
    let description = "give each session a new password; each client reconnects once";
    job.step(member.name(), description, |job| {
        match change(job, member, "new-key") {
            Ok(true) => {}
            Ok(false) => checks::warn(
                member.name(),
                "the old passwords stay valid until the remaining sessions have reconnected or \
                 expired; zkctl cluster passwords shows when the change is complete",
            ),
            // Some ensembles cannot have a key, for example if only their clients use TLS.
            Err(failure) if !has_key => {
                let problem = "session passwords still follow ZooKeeper's formula";
                checks::warn(problem, &failure.message);
            }
            Err(failure) => return Err(failure),
        }
        Ok(())
    })
}

/// Goes back to ZooKeeper's formula, so that sessions can resume on a release without keys.
pub fn use_formula(job: &mut EnsembleJob<'_>, members: &[ManagedMember]) -> Result<()> {
    let Some(member) = members.first() else { return Ok(()) };
    if has_key(member)? != Some(true) {
        return Ok(());
    }
    let description = "give each session a password that the older release accepts; each client \
                       reconnects once";
    job.step(member.name(), description, |job| {
        if change(job, member, "formula")? {
            return Ok(());
        }
        job.confirm("some clients have not reconnected, and may lose their sessions")
    })
}

/// Returns whether passwords from a key may be in use, or `None` if the member's release has none.
fn has_key(member: &ManagedMember) -> Result<Option<bool>> {
    let query = format!("{} 2>&1 || [ $? = {} ]", zkctl(&["cluster", "passwords"]), exit::USAGE);
    let answer = member.remote().run(&query, b"")?;
    let answer: serde_json::Value = serde_json::from_slice(&answer).unwrap_or_default();
    Ok(answer["passwords"].as_str().map(|state| state != "formula"))
}

/// Changes the passwords, and returns whether all sessions have moved in time.
fn change(job: &EnsembleJob<'_>, member: &ManagedMember, choice: &str) -> Result<bool> {
    let timeout = format!("--timeout={}", job.args.wait.clamp(1, WAIT_S_MAX));
    let command = zkctl(&[&timeout, "cluster", "passwords", choice]);
    let script = format!("{command} > /dev/null || {{ [ $? = {} ] && echo late; }}", exit::TIMEOUT);
    Ok(member.remote().run(&script, b"")?.is_empty())
}
