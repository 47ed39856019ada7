//! Moves the links between the members from plaintext to TLS, in three rolling restarts.
//!
//! Every member completes a round before any member starts the next, so the members can always
//! reach each other. `docs/reference/manual-security-setup.md` describes the states.

use zk_wire::properties::PropertiesDocument;

use super::job::EnsembleJob;
use super::rolling_change::{ConfiguredServer, RollingChange, members_to_advance, was_interrupted};
use crate::base::failure::Result;
use crate::commands::tls::config_state::{PORT_UNIFICATION, QuorumTlsStep, SSL_QUORUM};

/// The comment with which release 0.4.0 marks a file until its server has restarted. Removing it is
/// a change, so such a server is restarted in the first round.
const RESTART_MARKER: &str = "# zkctl tls enable: the server has to be restarted for this file";

const ROUNDS: [(QuorumTlsStep, &str); 3] = [
    (QuorumTlsStep::AcceptsTls, "accept TLS from clients and members, restart"),
    (QuorumTlsStep::ConnectsWithTls, "connect to the members with TLS, restart"),
    (QuorumTlsStep::TlsOnly, "require TLS from the members, restart"),
];

/// Runs the rounds on the members that still need them.
///
/// `edit` returns a member's settings for a step. `after_first_round` runs once all members accept
/// TLS, and returns whether it has made a change for which all of them must restart.
pub fn run<R: RollingChange>(
    job: &mut EnsembleJob<'_>,
    restart: &R,
    members: &[R::Member],
    edit: impl Fn(&R::Member, &PropertiesDocument, QuorumTlsStep) -> PropertiesDocument,
    after_first_round: impl Fn(&mut EnsembleJob<'_>) -> Result<bool>,
) -> Result<()> {
    let mut must_all_restart = false;
    let mut previous_step = None;
    for (step, description) in ROUNDS {
        let edit_now = |member: &_, settings: &_| edit(member, settings, step);
        let mut outdated = Vec::new();
        for member in members_to_advance(members, &edit_now)? {
            // An earlier round has already made the changes that do not belong to this step.
            let settings = &member.conf().document;
            let is_done = previous_step.is_some_and(|previous| {
                edit(member, settings, previous) == edit_now(member, settings)
            });
            if !is_done || was_interrupted(member.conf())? {
                outdated.push(member);
            }
        }
        if must_all_restart {
            outdated = Vec::from_iter(members);
        }
        restart.apply(job, outdated, description, &edit_now)?;
        must_all_restart = step == QuorumTlsStep::AcceptsTls && after_first_round(job)?;
        previous_step = Some(step);
    }
    Ok(())
}

/// Changes the settings for the links between the members to `step`, unless they are beyond it.
pub fn advance(settings: &mut PropertiesDocument, step: QuorumTlsStep) {
    settings.remove_comment(RESTART_MARKER);
    if step <= QuorumTlsStep::of(settings) {
        return;
    }
    for (key, is_on) in [
        (SSL_QUORUM, step >= QuorumTlsStep::ConnectsWithTls),
        (PORT_UNIFICATION, step < QuorumTlsStep::TlsOnly),
    ] {
        if is_on {
            settings.set(key, "true");
        } else {
            settings.remove(|existing| existing == key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(config: &str) -> PropertiesDocument {
        PropertiesDocument::parse(config.as_bytes()).unwrap()
    }

    #[test]
    fn each_step_is_applied_once_and_preserves_unrelated_lines() {
        let mut settings = file("# ours\ndataDir=/d\n\nsslQuorum = false\nserver.1=a:1:2;2181");
        for (step, _) in ROUNDS {
            advance(&mut settings, step);
            assert_eq!(QuorumTlsStep::of(&settings), step);
            let before = settings.clone();
            advance(&mut settings, step);
            advance(&mut settings, QuorumTlsStep::AcceptsTls);
            assert_eq!(settings, before);
        }
        assert_eq!(
            settings.bytes(),
            b"# ours\ndataDir=/d\n\nserver.1=a:1:2;2181\nsslQuorum=true\n"
        );
    }

    #[test]
    fn a_value_over_several_lines_is_replaced() {
        let mut settings = file("\u{feff}sslQuorum=\\\nfalse\n");
        advance(&mut settings, QuorumTlsStep::TlsOnly);
        assert_eq!(settings.bytes(), b"sslQuorum=true\n");
    }

    #[test]
    fn a_file_that_the_previous_release_has_marked_changes_in_the_first_round() {
        let mut settings = file(&format!("sslQuorum=true\n{RESTART_MARKER}\n"));
        advance(&mut settings, QuorumTlsStep::AcceptsTls);
        assert_eq!(settings.bytes(), b"sslQuorum=true\n");
    }
}
