//! The job steps that give all sessions new passwords.

use super::job::EnsembleJob;
use super::members::{ManagedMember, zkctl};
use crate::base::failure::{Result, exit};

/// Replaces the key, if the ensemble has one. Anybody who could join as a member may know it.
pub fn replace_key(job: &mut EnsembleJob<'_, '_>, members: &[ManagedMember]) -> Result<()> {
    change_unless_formula(job, members, "new-key", "give each session a new password")
}

/// Goes back to ZooKeeper's formula, so that sessions can resume on a release without keys.
pub fn use_formula(job: &mut EnsembleJob<'_, '_>, members: &[ManagedMember]) -> Result<()> {
    let description = "give each session a password that the older release accepts";
    change_unless_formula(job, members, "formula", description)
}

fn change_unless_formula(
    job: &mut EnsembleJob<'_, '_>,
    members: &[ManagedMember],
    choice: &str,
    description: &str,
) -> Result<()> {
    let Some(member) = members.first() else { return Ok(()) };
    // A release without this command has only the formula, and so has its whole ensemble.
    let query = format!("{} 2>&1 || [ $? = {} ]", zkctl(&["cluster", "passwords"]), exit::USAGE);
    let answer = member.remote().run(&query, b"")?;
    let answer: serde_json::Value = serde_json::from_slice(&answer).unwrap_or_default();
    if answer["passwords"].as_str().is_none_or(|state| state == "formula") {
        return Ok(());
    }
    job.step(member.name(), &format!("{description}; each client reconnects once"), |_| {
        member.remote().execute(&zkctl(&["cluster", "passwords", choice]))
    })
}
