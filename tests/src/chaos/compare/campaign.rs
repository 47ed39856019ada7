//! Runs the trials that have no stored result yet, each in its own namespaces, and reports the
//! verdict.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use super::programs::{self, TestSubject};
use super::results::ResultStore;
use super::schedule::FaultSchedule;
use super::{table, verdict};
use crate::process::{self, TestProcess};
use crate::wait;

/// The time limit for a trial, after which it is killed without a result.
const TRIAL_MAX: Duration = Duration::from_secs(900);
/// The delay between the first trials of two jobs, so that their servers do not all start at once.
const JOB_STAGGER: Duration = Duration::from_secs(10);

/// A set of schedules and their results.
pub struct ComparisonCampaign {
    pub store: ResultStore,
    pub schedules: Vec<FaultSchedule>,
}

impl ComparisonCampaign {
    /// Runs the needed trials of the given ensembles, for `jobs` schedules at a time.
    pub fn run(&self, subjects: &[TestSubject], jobs: u32) {
        let unfinished =
            self.schedules.iter().filter(|schedule| self.next_trial(schedule, subjects).is_some());
        let queue = &Vec::from_iter(unfinished);
        let next = &AtomicUsize::new(0);
        std::thread::scope(|scope| {
            for job in (0..jobs).take(queue.len()) {
                scope.spawn(move || {
                    std::thread::sleep(JOB_STAGGER * job);
                    while let Some(schedule) = queue.get(next.fetch_add(1, Ordering::Relaxed)) {
                        self.complete(schedule, subjects.to_vec());
                    }
                });
            }
        });
    }

    /// Prints the table and the findings. Returns whether all trials are present and show no bug.
    pub fn report(&self) -> bool {
        let all_trials =
            Vec::from_iter(self.schedules.iter().map(|schedule| self.store.load(schedule)));
        println!("{}", table::markdown(&all_trials));

        let mut bugs = 0;
        let mut incomplete = Vec::new();
        for (schedule, trials) in self.schedules.iter().zip(&all_trials) {
            for finding in verdict::findings(trials) {
                let episode = format!(
                    "episode {} ({})",
                    finding.episode + 1,
                    schedule.episodes[finding.episode].name
                );
                println!(
                    "- seed {}, {} servers, {episode}: {finding}",
                    schedule.seed, schedule.servers
                );
                bugs += usize::from(finding.needs_trial.is_none());
            }
            if !verdict::needed_trials(trials).is_empty() {
                incomplete.push(schedule.seed);
            }
        }
        println!("Confirmed findings: {bugs}. Seeds that need more trials: {incomplete:?}.");
        bugs == 0 && incomplete.is_empty()
    }

    fn complete(&self, schedule: &FaultSchedule, mut subjects: Vec<TestSubject>) {
        while let Some((subject, attempt)) = self.next_trial(schedule, &subjects) {
            if !self.run_trial(schedule, subject, attempt) {
                subjects.retain(|other| *other != subject);
            }
        }
    }

    fn next_trial(
        &self,
        schedule: &FaultSchedule,
        subjects: &[TestSubject],
    ) -> Option<(TestSubject, usize)> {
        let trials = self.store.load(schedule);
        let subject = verdict::needed_trials(&trials)
            .into_iter()
            .find(|subject| subjects.contains(subject))?;
        Some((subject, trials[&subject].len() + 1))
    }

    /// Returns whether the trial has stored a result.
    fn run_trial(&self, schedule: &FaultSchedule, subject: TestSubject, attempt: usize) -> bool {
        let directory = self.store.directory(schedule, subject, attempt);
        if directory.exists() {
            std::fs::remove_dir_all(&directory).expect("the scratch directory is writable");
        }
        std::fs::create_dir_all(&directory).expect("a writable results directory");

        let mut command = process::command(programs::scripts().join("run.sh"));
        command.args([
            "--seed",
            &schedule.seed.to_string(),
            "--servers",
            &schedule.servers.to_string(),
        ]);
        command.args(["--ensemble", subject.name(), "--output"]).arg(&directory);

        let began = Instant::now();
        let mut trial = TestProcess::spawn(&mut command, &directory.join("timeline.log"));
        wait::within(TRIAL_MAX, || trial.status());
        let has_result = self.store.load(schedule)[&subject].len() >= attempt;
        let outcome = if has_result { "completed" } else { "FAILED, see timeline.log," };
        eprintln!("{}: {outcome} in {} s", directory.display(), began.elapsed().as_secs());
        has_result
    }
}
