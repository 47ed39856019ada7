//! Decides from the stored trials of a schedule whether this build has a bug, and which trial is
//! needed next.

use std::fmt;

use super::measures::{JudgingRule, MEASURES};
use super::programs::TestSubject;
use super::results::ScheduleTrials;

/// The number of trials of this build that must all be worse than every baseline trial to confirm a
/// regression.
const BUILD_TRIALS: usize = 4;
/// The baseline is repeated too, because its first result may have been luck.
const BASELINE_TRIALS: usize = 3;

/// A measurement of this build that shows a safety violation or is worse than a baseline.
#[derive(Debug)]
pub struct BuildFinding {
    /// The index of the episode.
    pub episode: usize,
    /// The ensemble that needs another trial, or `None` if the finding is a confirmed bug.
    pub needs_trial: Option<TestSubject>,
    key: &'static str,
    values: Vec<u64>,
    baseline: Option<(TestSubject, Vec<u64>)>,
}

impl fmt::Display for BuildFinding {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = if self.needs_trial.is_some() { "unconfirmed" } else { "BUG" };
        write!(out, "{status}: {} {:?}", self.key, self.values)?;
        match &self.baseline {
            Some((subject, values)) => write!(out, ", {} {values:?}", subject.name()),
            None => Ok(()),
        }
    }
}

/// Returns the confirmed and unconfirmed findings of a schedule.
pub fn findings(trials: &ScheduleTrials) -> Vec<BuildFinding> {
    let episodes = trials[&TestSubject::Build].iter().map(Vec::len).max().unwrap_or(0);
    let mut findings = Vec::new();
    for episode in 0..episodes {
        let mut own = trials[&TestSubject::Build].iter().filter_map(|trial| trial.get(episode));
        let had_election = own.any(|figures| figures.get("had_election") == Some(&1));
        for measure in MEASURES {
            let key = measure.key;
            let values = values_of(trials, TestSubject::Build, episode, key);
            match measure.rule {
                JudgingRule::MustBeZero if values.iter().any(|value| *value > 0) => {
                    findings.push(BuildFinding {
                        episode,
                        needs_trial: None,
                        key,
                        values,
                        baseline: None,
                    });
                }
                JudgingRule::MarginUnderOneLeader(_) if had_election => {}
                JudgingRule::Margin(margin) | JudgingRule::MarginUnderOneLeader(margin) => {
                    for baseline in [TestSubject::ZooKeeper, TestSubject::Previous] {
                        findings.extend(compare(trials, baseline, episode, key, margin));
                    }
                }
                JudgingRule::MustBeZero | JudgingRule::Informational => {}
            }
        }
    }
    findings
}

/// Returns the ensembles that have no trial yet, followed by the ensembles that need another trial
/// to confirm a finding.
pub fn needed_trials(trials: &ScheduleTrials) -> Vec<TestSubject> {
    let missing = TestSubject::ALL.into_iter().filter(|subject| trials[subject].is_empty());
    missing.chain(findings(trials).iter().filter_map(|finding| finding.needs_trial)).collect()
}

fn compare(
    trials: &ScheduleTrials,
    baseline: TestSubject,
    episode: usize,
    key: &'static str,
    margin: u64,
) -> Option<BuildFinding> {
    let values = values_of(trials, TestSubject::Build, episode, key);
    let baseline_values = values_of(trials, baseline, episode, key);
    if *values.iter().min()? <= baseline_values.iter().max()? + margin {
        return None;
    }

    let required = [(TestSubject::Build, BUILD_TRIALS), (baseline, BASELINE_TRIALS)];
    let incomplete = required.into_iter().find(|(subject, count)| trials[subject].len() < *count);
    let needs_trial = incomplete.map(|(subject, _)| subject);
    Some(BuildFinding {
        episode,
        needs_trial,
        key,
        values,
        baseline: Some((baseline, baseline_values)),
    })
}

fn values_of(trials: &ScheduleTrials, subject: TestSubject, episode: usize, key: &str) -> Vec<u64> {
    trials[&subject]
        .iter()
        .filter_map(|trial| trial.get(episode))
        .map(|figures| figures[key])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::TestSubject::*;
    use super::*;

    /// Returns trials in which `key` has the given values on ZooKeeper, the previous release and
    /// this build.
    fn trials_with(key: &str, values: [&[u64]; 3]) -> ScheduleTrials {
        let trial = |value: &u64| {
            vec![
                MEASURES
                    .map(|measure| {
                        (measure.key.to_owned(), if measure.key == key { *value } else { 0 })
                    })
                    .into(),
            ]
        };
        let trials = values.map(|values| values.iter().map(trial).collect());
        TestSubject::ALL.into_iter().zip(trials).collect()
    }

    fn judge(key: &str, values: [&[u64]; 3]) -> Vec<Option<TestSubject>> {
        findings(&trials_with(key, values)).iter().map(|finding| finding.needs_trial).collect()
    }

    #[test]
    fn one_unsafe_trial_is_a_bug_whatever_the_baselines_do() {
        for key in ["lost_writes", "lock_overlaps", "not_linearizable"] {
            assert_eq!(judge(key, [&[5], &[5], &[0, 1, 0]]), [None]);
            assert_eq!(judge(key, [&[5], &[5], &[0]]), []);
        }
    }

    #[test]
    fn a_worse_figure_is_a_bug_only_if_it_repeats() {
        let key = "expired_sessions";
        assert_eq!(judge(key, [&[1], &[9], &[2]]), [Some(Build)]);
        assert_eq!(judge(key, [&[1], &[9], &[2, 1]]), []);
        assert_eq!(judge(key, [&[1], &[9], &[2, 3, 2, 2]]), [Some(ZooKeeper)]);
        assert_eq!(judge(key, [&[1, 2], &[9], &[2, 3, 2, 2]]), []);
        assert_eq!(judge(key, [&[1, 0, 1], &[9], &[2, 3, 2, 2]]), [None]);
        assert_eq!(judge(key, [&[9], &[1, 0, 1], &[2, 3, 2, 2]]), [None]);
    }

    #[test]
    fn only_an_election_excuses_a_late_expiry() {
        let mut trials = trials_with("hung_session_ms", [&[7000], &[20_000], &[20_000]]);
        assert_eq!(needed_trials(&trials), [Build]);
        trials.get_mut(&Build).unwrap()[0][0].insert("had_election".into(), 1);
        assert_eq!(needed_trials(&trials), []);
    }

    #[test]
    fn the_wait_of_a_held_client_is_allowed() {
        assert_eq!(judge("outage_ms", [&[1000], &[9000], &[4000]]), []);
        assert_eq!(judge("outage_ms", [&[1000], &[9000], &[4001]]), [Some(Build)]);
    }
}
