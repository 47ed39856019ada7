//! Samples the servers at regular intervals and prints the results.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::load::SoakLoadState;
use super::measure::{CPU_PER_REPLY, cpu_time_s, measure};
use super::probe::ProbeLatencies;
use super::samples::SampleStore;
use crate::ensemble::TestEnsemble;
use crate::server::TestServer;

/// The target number of samples in a run. Each sample is printed as one line.
const SAMPLES_TARGET: u64 = 60;

/// The maximum time between two samples.
const INTERVAL_S_MAX: u64 = 30;

/// How long clients may go without any reply before the run fails. An election takes less time.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// The minimum number of snapshots that shows whether old ones are removed.
const SNAPSHOTS_MIN: usize = 4;

/// The state that is needed to sample a run and evaluate the samples.
pub struct SoakSampler<'a> {
    ensemble: &'a mut TestEnsemble,
    shared: &'a SoakLoadState,
    latencies: &'a ProbeLatencies,
    record: SampleStore,
    /// The server index and zxid of every snapshot that a sample has observed.
    snapshots: BTreeSet<(usize, i64)>,
    /// The total CPU time of each server at the last sample.
    cpu_times_s: Vec<f64>,
    /// The total number of replies at the last sample.
    answers: u64,
    answered_at: Instant,
}

impl<'a> SoakSampler<'a> {
    /// Creates a sampler. Call this when the load starts, because it records the initial CPU times.
    pub fn new(
        ensemble: &'a mut TestEnsemble,
        shared: &'a SoakLoadState,
        latencies: &'a ProbeLatencies,
    ) -> SoakSampler<'a> {
        let cpu_times_s = ensemble.servers.iter().map(cpu_time_s).collect();
        let record = SampleStore::default();
        let snapshots = BTreeSet::new();
        let answers = 0;
        let answered_at = Instant::now();
        SoakSampler {
            ensemble,
            shared,
            latencies,
            record,
            snapshots,
            cpu_times_s,
            answers,
            answered_at,
        }
    }

    /// Takes samples for the given number of seconds.
    ///
    /// # Errors
    /// Fails if a server cannot be sampled, or if clients receive incorrect replies or none at all.
    pub fn run(&mut self, seconds: u64) -> Result<(), String> {
        let interval = Duration::from_secs((seconds / SAMPLES_TARGET).clamp(1, INTERVAL_S_MAX));
        let started = Instant::now();
        let mut next = started + interval;
        let end = started + Duration::from_secs(seconds);
        while next <= end {
            std::thread::sleep(next.saturating_duration_since(Instant::now()));
            next += interval;
            let speed = self.sample(interval)? / interval.as_secs();
            let elapsed_s = started.elapsed().as_secs();
            let newest = self.record.format_latest();
            println!("soak: {elapsed_s:4} s: {newest}, {speed} answers/s");
        }
        Ok(())
    }

    /// Takes one sample and returns the number of replies since the previous one.
    fn sample(&mut self, interval: Duration) -> Result<u64, String> {
        if let Some(wrong) =
            self.shared.incorrect_reply.lock().expect("the mutex is not poisoned").take()
        {
            return Err(wrong);
        }

        let answers = self.shared.replies.load(Ordering::Relaxed);
        let new_replies = answers - self.answers;
        if new_replies > 0 {
            self.answers = answers;
            self.answered_at = Instant::now();
        } else if self.answered_at.elapsed() > SILENCE_MAX {
            return Err(format!("no client received a reply for {SILENCE_MAX:?}"));
        }

        let zxid = self.shared.zxid.load(Ordering::Relaxed);
        for (index, server) in self.ensemble.servers.iter_mut().enumerate() {
            let source = format!("server {}", index + 1);
            let sample = if server.is_running() {
                measure(server, zxid)
            } else {
                Err("the process has exited".to_owned())
            };
            let sample =
                sample.map_err(|error| format!("{source}: {error}\n{}", last_lines(server)))?;
            self.record.add(&source, &sample.readings);

            let cpu_s = cpu_time_s(server);
            let taken_us = (cpu_s - self.cpu_times_s[index]) * 1e6;
            self.cpu_times_s[index] = cpu_s;
            self.record.add(&source, &[(&CPU_PER_REPLY, taken_us / new_replies.max(1) as f64)]);
            if sample.snapshot != 0 {
                self.snapshots.insert((index, sample.snapshot));
            }
        }
        self.record.add("clients", &self.latencies.take(interval));
        Ok(new_replies)
    }

    /// Prints the verdict for each metric and returns the lines of the metrics that grew.
    ///
    /// # Errors
    /// Fails if the run was too short to detect growth.
    pub fn evaluate(&self) -> Result<Vec<String>, String> {
        for index in 0..self.ensemble.servers.len() {
            let count = self.snapshots.iter().filter(|(server, _)| *server == index).count();
            if count < SNAPSHOTS_MIN {
                return Err(format!("server {} took too few snapshots ({count})", index + 1));
            }
        }
        self.record.evaluate()
    }
}

/// Returns the last lines of a server's output.
fn last_lines(server: &TestServer) -> String {
    let output = server.output();
    let lines: Vec<&str> = output.lines().collect();
    lines[lines.len().saturating_sub(20)..].join("\n")
}
