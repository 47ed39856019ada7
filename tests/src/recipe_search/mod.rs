//! A seeded search that mixes recipes and plain calls on shared clients and paths.
//!
//! Goal: every answer of the library is right, whatever else the program does with its client.
//! Method: each step is a line of text for a [`Subject`], which drives the library in one language.
//! Between the steps, clients are disconnected, expired and destroyed. Each answer is compared with
//! a model, and after each step every recipe must reach the state that the model predicts.
//!
//! `RECIPE_SEED` sets the first seed, and `RECIPE_SEEDS` the number of seeds.

mod subject;
mod model;
mod run;
mod steps;

use std::sync::atomic::{AtomicU64, Ordering};

use crate::fixture;
pub use subject::{ProcessSubject, RustSubject, Subject};

const STEPS: usize = 60;
/// A run mostly waits for replies, so several run at the same time.
const CONCURRENT_RUNS: usize = 4;

/// Tries `seeds` seeds, unless the environment sets another number.
pub fn search<S: Subject>(seeds: u64, new_subject: impl Fn() -> S + Sync) {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let first = number("RECIPE_SEED", 1);
    let seeds = number("RECIPE_SEEDS", seeds);
    let server = fixture::server_with(|options| options.line("forceSync=no"));
    let started = AtomicU64::new(0);
    std::thread::scope(|scope| {
        for _ in 0..CONCURRENT_RUNS {
            scope.spawn(|| {
                let mut subject = new_subject();
                while let index = started.fetch_add(1, Ordering::Relaxed)
                    && index < seeds
                {
                    let mut run = run::Run::new(server.address(), first + index, &mut subject);
                    for _ in 0..STEPS {
                        run.timed("the step", steps::random_step);
                        run.timed("settling", |run| run.settle());
                    }
                    run.finish();
                }
            });
        }
    });
}
