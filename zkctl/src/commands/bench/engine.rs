//! The event loop that drives the benchmark's connections.
//!
//! In a closed loop, each reply triggers the next request. In an open loop, requests are sent on a
//! fixed schedule.
//!
//! An open loop measures latency from the time a request was due, even if it was sent later. A
//! stall of one second therefore affects all requests of that second (no coordinated omission).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use mio::{Events, Interest, Poll, Token};
use zk_wire::Code;

use crate::commands::bench::connection::{BenchConnection, CompletedRequest, READ_BUFFER_BYTES};

/// The highest latency that a histogram can record, which is one hour.
const LATENCY_NS_MAX: u64 = 3_600_000_000_000;

/// The loop busy-waits if the next request is due within this time, because a sleep can overshoot
/// by up to 1 ms.
const SPIN_THRESHOLD: Duration = Duration::from_micros(1500);

/// The maximum time to sleep before checking for an interrupt or the end of the run.
const SLEEP_MAX: Duration = Duration::from_millis(50);

/// A generator of benchmark requests.
pub trait RequestSource {
    /// Queues the next request on the connection at `index`. Returns `false` if none are left.
    fn queue_next(
        &mut self,
        index: usize,
        connection: &mut BenchConnection,
        intended_ns: u64,
        now_ns: u64,
    ) -> bool;
    /// Returns whether this result code counts as a success.
    fn is_success(&self, code: Code) -> bool;
}

/// The request rate and duration of a run.
#[derive(Clone, Copy, Debug)]
pub struct RunSchedule {
    /// The maximum number of outstanding requests per connection.
    pub depth: usize,
    /// The number of requests per second across all connections, or `None` for a closed loop.
    pub rate: Option<f64>,
    /// How long to run before measuring.
    pub warmup: Duration,
    /// How long to measure after the warm-up, or `None` to run until the workload is exhausted.
    pub measured: Option<Duration>,
    /// How long to wait for outstanding replies at the end of the run.
    pub drain_timeout: Duration,
}

/// The measurements for one class of requests, such as reads.
#[derive(Clone, Debug)]
pub struct RequestClassStats {
    /// The latencies in nanoseconds.
    pub latency: Histogram<u64>,
    /// The number of successful replies received during the measurement period.
    pub answered: u64,
}

#[derive(Clone, Debug)]
pub struct RunResults {
    /// The measurements, indexed by request class.
    pub classes: Vec<RequestClassStats>,
    /// The length of the measurement period.
    pub seconds: f64,
    /// The number of failed requests for each error code or connection error.
    pub errors: BTreeMap<String, u64>,
    /// The number of requests that were scheduled but never sent.
    pub unsent: u64,
}

impl RunResults {
    fn new(classes: usize) -> RunResults {
        let latency =
            Histogram::new_with_bounds(1, LATENCY_NS_MAX, 3).expect("the bounds are valid");
        RunResults {
            classes: vec![RequestClassStats { latency, answered: 0 }; classes],
            seconds: 0.0,
            errors: BTreeMap::new(),
            unsent: 0,
        }
    }

    /// Merges in the results that another thread collected during the same run.
    pub fn merge(&mut self, other: &RunResults) {
        for (mine, theirs) in self.classes.iter_mut().zip(&other.classes) {
            mine.latency.add(&theirs.latency).expect("all histograms have the same bounds");
            mine.answered += theirs.answered;
        }
        self.seconds = self.seconds.max(other.seconds);
        self.unsent += other.unsent;
        for (message, count) in &other.errors {
            *self.errors.entry(message.clone()).or_default() += count;
        }
    }
}

struct RunState<'a> {
    connections: &'a mut [BenchConnection],
    workload: &'a mut dyn RequestSource,
    schedule: RunSchedule,
    start: Instant,
    results: RunResults,
    /// The number of requests sent so far, which is also an open loop's position in its schedule.
    sent: u64,
    /// Whether the workload has run out of requests.
    is_exhausted: bool,
    /// The read buffer that all connections share.
    read_buffer: Vec<u8>,
}

/// Sends a workload over the connections until the run ends or `stop` is set.
///
/// After each read, `on_replies` is called with the number of replies received.
pub fn run(
    connections: &mut [BenchConnection],
    workload: &mut dyn RequestSource,
    schedule: RunSchedule,
    classes: usize,
    stop: &AtomicBool,
    mut on_replies: impl FnMut(u64),
) -> std::io::Result<RunResults> {
    let mut poll = Poll::new()?;
    let mut events = Events::with_capacity(1024);
    for (index, connection) in connections.iter_mut().enumerate() {
        let interest = Interest::READABLE | Interest::WRITABLE;
        poll.registry().register(&mut connection.stream, Token(index), interest)?;
        connection.sent_ns = 0;
    }

    let start = Instant::now();
    let results = RunResults::new(classes);
    let mut run = RunState {
        connections,
        workload,
        schedule,
        start,
        results,
        sent: 0,
        is_exhausted: false,
        read_buffer: vec![0; READ_BUFFER_BYTES],
    };
    let end = schedule.measured.map(|measured| schedule.warmup + measured);
    let mut replies: Vec<CompletedRequest> = Vec::new();
    for index in 0..run.connections.len() {
        run.refill(index);
    }

    loop {
        let now = start.elapsed();
        if stop.load(Ordering::Relaxed) || end.is_some_and(|end| now >= end) || run.is_finished() {
            break;
        }
        poll.poll(&mut events, Some(run.poll_timeout(now, end)))?;
        for event in &events {
            let Token(index) = event.token();
            if event.is_readable() {
                run.receive(index, &mut replies);
                on_replies(replies.len() as u64);
            }
            if event.is_writable() {
                run.connections[index].flush();
            }
            run.refill(index);
        }
        run.send_due();
        let now_ns = run.now_ns();
        for connection in run.connections.iter_mut() {
            connection.ping_if_due(now_ns);
        }
    }

    run.finish(&mut poll, &mut events, stop)?;
    for connection in run.connections.iter_mut() {
        poll.registry().deregister(&mut connection.stream)?;
    }
    Ok(run.results)
}

impl RunState<'_> {
    fn now_ns(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }

    /// Returns `true` once no more replies can arrive.
    fn is_finished(&self) -> bool {
        let idle = |connection: &BenchConnection| {
            connection.error.is_some() || (self.is_exhausted && connection.pending.is_empty())
        };
        self.connections.iter().all(idle)
    }

    /// Returns how long the loop can sleep without missing a scheduled request or the end of the
    /// run.
    fn poll_timeout(&self, now: Duration, end: Option<Duration>) -> Duration {
        let to_end = end.map_or(SLEEP_MAX, |end| end.saturating_sub(now)).min(SLEEP_MAX);
        let Some(rate) = self.schedule.rate else { return to_end };
        if self.is_exhausted {
            return to_end;
        }

        let to_next = Duration::from_secs_f64(self.sent as f64 / rate).saturating_sub(now);
        to_end.min(to_next.saturating_sub(SPIN_THRESHOLD))
    }

    /// Returns the length of the run including the warm-up, or `None` if it has no time limit.
    fn end_ns(&self) -> Option<u64> {
        self.schedule.measured.map(|measured| (self.schedule.warmup + measured).as_nanos() as u64)
    }

    /// Sends requests until the connection reaches its maximum depth. Does nothing in an open loop.
    fn refill(&mut self, index: usize) {
        if self.schedule.rate.is_some() || self.is_exhausted {
            return;
        }

        let connection = &mut self.connections[index];
        let mut has_queued = false;
        while connection.error.is_none() && connection.pending.len() < self.schedule.depth {
            let now_ns = self.start.elapsed().as_nanos() as u64;
            if !self.workload.queue_next(index, connection, now_ns, now_ns) {
                self.is_exhausted = true;
                break;
            }
            self.sent += 1;
            has_queued = true;
        }
        if has_queued {
            connection.flush();
        }
    }

    /// Sends the requests that are due, skipping connections that have reached their maximum depth.
    /// Does nothing in a closed loop.
    fn send_due(&mut self) {
        let Some(rate) = self.schedule.rate else { return };
        let now_ns = self.now_ns();
        let due = match self.end_ns() {
            Some(end_ns) if end_ns <= now_ns => (end_ns as f64 / 1e9 * rate) as u64,
            _ => (now_ns as f64 / 1e9 * rate) as u64 + 1,
        };

        let mut busy_connections = 0;
        let mut queued = 0;
        while self.sent < due && !self.is_exhausted && busy_connections < self.connections.len() {
            let index =
                ((self.sent + busy_connections as u64) % self.connections.len() as u64) as usize;
            let connection = &mut self.connections[index];
            if connection.error.is_some() || connection.pending.len() >= self.schedule.depth {
                busy_connections += 1;
                continue;
            }
            let intended_ns = (self.sent as f64 / rate * 1e9) as u64;
            if !self.workload.queue_next(index, connection, intended_ns, now_ns) {
                self.is_exhausted = true;
                break;
            }
            self.sent += 1;
            busy_connections = 0;
            queued += 1;
        }

        if queued > 0 {
            for connection in self.connections.iter_mut() {
                connection.flush();
            }
        }
    }

    fn receive(&mut self, index: usize, replies: &mut Vec<CompletedRequest>) {
        replies.clear();
        let was_alive = self.connections[index].error.is_none();
        self.connections[index].receive(&mut self.read_buffer, replies);

        let now_ns = self.now_ns();
        let from_ns = self.schedule.warmup.as_nanos() as u64;
        let to_ns = self.end_ns().unwrap_or(u64::MAX);
        for reply in replies.iter() {
            if !self.workload.is_success(reply.code) {
                *self.results.errors.entry(reply.code.to_string()).or_default() += 1;
                continue;
            }
            let class = &mut self.results.classes[reply.sent.class];
            // A request that was due during the warm-up counts if its reply arrives after the
            // warm-up.
            if now_ns >= from_ns && reply.sent.intended_ns < to_ns {
                class.latency.saturating_record(now_ns - reply.sent.intended_ns.min(now_ns));
            }
            if (from_ns..to_ns).contains(&now_ns) {
                class.answered += 1;
            }
        }

        if was_alive && let Some(fault) = &self.connections[index].error {
            // The outstanding requests are lost with the connection.
            let lost = self.connections[index].pending.len().max(1) as u64;
            *self.results.errors.entry(fault.clone()).or_default() += lost;
        }
    }

    /// Ends the run and waits for the outstanding replies.
    fn finish(
        &mut self,
        poll: &mut Poll,
        events: &mut Events,
        stop: &AtomicBool,
    ) -> std::io::Result<()> {
        let elapsed = self.start.elapsed();
        if !stop.load(Ordering::Relaxed) {
            // Send the requests that became due during the last sleep.
            self.send_due();
        }
        self.is_exhausted = true;

        let measured = elapsed.saturating_sub(self.schedule.warmup);
        self.results.seconds =
            self.schedule.measured.map_or(measured, |limit| measured.min(limit)).as_secs_f64();
        if let Some(rate) = self.schedule.rate {
            let end_ns = (elapsed.as_nanos() as u64).min(self.end_ns().unwrap_or(u64::MAX));
            let due = (end_ns as f64 / 1e9 * rate) as u64;
            self.results.unsent = due.saturating_sub(self.sent);
        }

        let deadline = Instant::now() + self.schedule.drain_timeout;
        let mut replies = Vec::new();
        while !self.is_finished() && Instant::now() < deadline && !stop.load(Ordering::Relaxed) {
            poll.poll(events, Some(SLEEP_MAX))?;
            for event in events.iter() {
                let Token(index) = event.token();
                self.receive(index, &mut replies);
                self.connections[index].flush();
            }
        }
        if stop.load(Ordering::Relaxed) {
            return Ok(());
        }

        let open = self.connections.iter().filter(|connection| connection.error.is_none());
        let unanswered: usize = open.map(|connection| connection.pending.len()).sum();
        if unanswered > 0 {
            let seconds = self.schedule.drain_timeout.as_secs();
            let message = format!("still no reply {seconds} s after the run ended");
            *self.results.errors.entry(message).or_default() += unanswered as u64;
        }
        Ok(())
    }
}
