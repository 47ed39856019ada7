//! Runs one seed and collects its outcome.

use std::panic::{AssertUnwindSafe, catch_unwind};

use super::{EffectFingerprint, EventCounts, SimPlan, SimWorld};
use crate::history::CheckSummary;

/// The details of a failed run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrialFailure {
    /// The name of the violated invariant, or `core` if an assertion in the replica failed.
    pub invariant: String,
    /// The full panic message.
    pub text: String,
    /// The last trace lines before the failure.
    pub trace: Vec<String>,
}

/// The outcome of a run.
#[derive(Clone, Debug)]
pub struct TrialOutcome {
    /// The simulated duration of the run.
    pub simulated_ms: i64,
    /// The number of events that the replicas handled.
    pub steps: u64,
    /// The number of times that each fault or notable event occurred.
    pub counts: EventCounts,
    /// A hash of all effects in the run.
    pub fingerprint: EffectFingerprint,
    /// A summary of the checks, or the failure.
    pub result: Result<CheckSummary, TrialFailure>,
}

/// Runs the plan derived from a seed.
pub fn run(seed: u64, verbose: bool) -> TrialOutcome {
    run_plan(SimPlan::from_seed(seed), seed, verbose)
}

/// Runs a plan with a known bug switched on.
#[cfg(feature = "bugs")]
pub fn run_with(
    bug: zk_core::bugs::PlantedBug,
    plan: SimPlan,
    seed: u64,
    verbose: bool,
) -> TrialOutcome {
    zk_core::bugs::switch(Some(bug));
    let outcome = run_plan(plan, seed, verbose);
    zk_core::bugs::switch(None);
    outcome
}

/// Runs the given plan, using `seed` for all random decisions.
pub fn run_plan(plan: SimPlan, seed: u64, verbose: bool) -> TrialOutcome {
    let mut world = SimWorld::new(plan, seed);
    world.verbose = verbose;
    let result = catch_unwind(AssertUnwindSafe(|| world.run()));
    let result = result.map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        let text = text.unwrap_or_default();
        let trace = world.trace.iter().cloned().collect();
        TrialFailure { invariant: invariant_of(&text), text, trace }
    });
    TrialOutcome {
        simulated_ms: world.now_ms(),
        steps: world.steps(),
        counts: world.counts,
        fingerprint: world.fingerprint,
        result,
    }
}

/// Extracts the invariant's name from a panic message, or returns `core` if there is none.
fn invariant_of(text: &str) -> String {
    let name = text.split(": seed ").next().unwrap_or_default();
    let named = name.len() < text.len() && name.chars().all(|c| c.is_alphanumeric() || c == '_');
    if named { name.to_owned() } else { "core".to_owned() }
}
