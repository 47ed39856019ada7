//! The loop that drives the connections. Closed loop: each reply triggers the next request. Open
//! loop: requests are sent on a schedule.
//!
//! An open loop measures latency from the time a request was due, even if it was sent later. A
//! stall of one second therefore affects all requests of that second (no coordinated omission).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use mio::{Events, Interest, Poll, Token};
use zk_wire::Code;

use crate::commands::bench::link::{CHUNK, Done, Link};

/// Largest latency that the histogram records, in ns: an hour.
const LATENCY_NS_MAX: u64 = 3_600_000_000_000;

/// The loop spins when the next request is due within this time: a sleep can end up to 1 ms late.
const SPIN_THRESHOLD: Duration = Duration::from_micros(1500);

/// Longest sleep, so that an interrupt or the end of the run is noticed.
const SLEEP_MAX: Duration = Duration::from_millis(50);

/// A source of requests.
pub trait Load {
    /// Puts the next request on a link; false when there are no more.
    fn put(&mut self, index: usize, link: &mut Link, intended_ns: u64, now_ns: u64) -> bool;
    /// Whether this result code counts as success.
    fn fine(&self, code: Code) -> bool;
}

/// Rate and duration of a run.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// Most outstanding requests on one link.
    pub depth: usize,
    /// Requests per second over all links; `None` means a closed loop.
    pub rate: Option<f64>,
    /// Time at the start that is not measured.
    pub warmup: Duration,
    /// Measured time after the warm-up; `None` means until the load ends.
    pub measured: Option<Duration>,
    /// How long to wait for replies after the end.
    pub patience: Duration,
}

/// Results of one class of requests.
#[derive(Clone, Debug)]
pub struct Class {
    /// Latencies in ns.
    pub latency: Histogram<u64>,
    /// Answers within the measured time.
    pub answered: u64,
}

/// Results of a run.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// By class.
    pub classes: Vec<Class>,
    /// The measured time.
    pub seconds: f64,
    /// Counts of error replies by code, and of connection failures by text.
    pub errors: BTreeMap<String, u64>,
    /// Requests that were due and never sent.
    pub unsent: u64,
}

impl Outcome {
    fn new(classes: usize) -> Outcome {
        let latency = Histogram::new_with_bounds(1, LATENCY_NS_MAX, 3).expect("bounds are right");
        Outcome {
            classes: vec![Class { latency, answered: 0 }; classes],
            seconds: 0.0,
            errors: BTreeMap::new(),
            unsent: 0,
        }
    }

    /// Adds another thread's results of the same run.
    pub fn add(&mut self, other: &Outcome) {
        for (mine, theirs) in self.classes.iter_mut().zip(&other.classes) {
            mine.latency.add(&theirs.latency).expect("the bounds are the same");
            mine.answered += theirs.answered;
        }
        self.seconds = self.seconds.max(other.seconds);
        self.unsent += other.unsent;
        for (message, count) in &other.errors {
            *self.errors.entry(message.clone()).or_default() += count;
        }
    }
}

struct Run<'a> {
    links: &'a mut [Link],
    load: &'a mut dyn Load,
    pace: Pace,
    start: Instant,
    outcome: Outcome,
    /// Requests sent so far; in an open loop also the position in the schedule.
    sent: u64,
    /// The load has no more requests.
    is_exhausted: bool,
    /// The read buffer of all links.
    read_buffer: Vec<u8>,
}

/// Drives links with a load until its end, or until `stop`.
pub fn run(
    links: &mut [Link],
    load: &mut dyn Load,
    pace: Pace,
    classes: usize,
    stop: &AtomicBool,
    mut on_replies: impl FnMut(u64),
) -> std::io::Result<Outcome> {
    let mut poll = Poll::new()?;
    let mut events = Events::with_capacity(1024);
    for (index, link) in links.iter_mut().enumerate() {
        let interest = Interest::READABLE | Interest::WRITABLE;
        poll.registry().register(&mut link.stream, Token(index), interest)?;
        link.sent_ns = 0;
    }

    let start = Instant::now();
    let outcome = Outcome::new(classes);
    let mut run = Run {
        links,
        load,
        pace,
        start,
        outcome,
        sent: 0,
        is_exhausted: false,
        read_buffer: vec![0; CHUNK],
    };
    let end = pace.measured.map(|measured| pace.warmup + measured);
    let mut replies: Vec<Done> = Vec::new();
    for index in 0..run.links.len() {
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
                run.links[index].flush();
            }
            run.refill(index);
        }
        run.send_due();
        let now_ns = run.now_ns();
        for link in run.links.iter_mut() {
            link.ping_if_due(now_ns);
        }
    }

    run.finish(&mut poll, &mut events, stop)?;
    for link in run.links.iter_mut() {
        poll.registry().deregister(&mut link.stream)?;
    }
    Ok(run.outcome)
}

impl Run<'_> {
    fn now_ns(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }

    /// True when no more replies can arrive.
    fn is_finished(&self) -> bool {
        let idle =
            |link: &Link| link.fault.is_some() || (self.is_exhausted && link.pending.is_empty());
        self.links.iter().all(idle)
    }

    /// How long to sleep.
    fn poll_timeout(&self, now: Duration, end: Option<Duration>) -> Duration {
        let to_end = end.map_or(SLEEP_MAX, |end| end.saturating_sub(now)).min(SLEEP_MAX);
        let Some(rate) = self.pace.rate else { return to_end };
        if self.is_exhausted {
            return to_end;
        }

        let to_next = Duration::from_secs_f64(self.sent as f64 / rate).saturating_sub(now);
        to_end.min(to_next.saturating_sub(SPIN_THRESHOLD))
    }

    /// When the last request may be due, in ns of the run; `None` for a run without an end.
    fn end_ns(&self) -> Option<u64> {
        self.pace.measured.map(|measured| (self.pace.warmup + measured).as_nanos() as u64)
    }

    /// Closed loop: fills a link up to its depth.
    fn refill(&mut self, index: usize) {
        if self.pace.rate.is_some() || self.is_exhausted {
            return;
        }

        let link = &mut self.links[index];
        let mut has_queued = false;
        while link.fault.is_none() && link.pending.len() < self.pace.depth {
            let now_ns = self.start.elapsed().as_nanos() as u64;
            if !self.load.put(index, link, now_ns, now_ns) {
                self.is_exhausted = true;
                break;
            }
            self.sent += 1;
            has_queued = true;
        }
        if has_queued {
            link.flush();
        }
    }

    /// Open loop: sends the due requests on links that are below their depth.
    fn send_due(&mut self) {
        let Some(rate) = self.pace.rate else { return };
        let now_ns = self.now_ns();
        let due = match self.end_ns() {
            Some(end_ns) if end_ns <= now_ns => (end_ns as f64 / 1e9 * rate) as u64,
            _ => (now_ns as f64 / 1e9 * rate) as u64 + 1,
        };

        let mut busy_links = 0;
        let mut queued = 0;
        while self.sent < due && !self.is_exhausted && busy_links < self.links.len() {
            let index = ((self.sent + busy_links as u64) % self.links.len() as u64) as usize;
            let link = &mut self.links[index];
            if link.fault.is_some() || link.pending.len() >= self.pace.depth {
                busy_links += 1;
                continue;
            }
            let intended_ns = (self.sent as f64 / rate * 1e9) as u64;
            if !self.load.put(index, link, intended_ns, now_ns) {
                self.is_exhausted = true;
                break;
            }
            self.sent += 1;
            busy_links = 0;
            queued += 1;
        }

        if queued > 0 {
            for link in self.links.iter_mut() {
                link.flush();
            }
        }
    }

    fn receive(&mut self, index: usize, replies: &mut Vec<Done>) {
        replies.clear();
        let was_alive = self.links[index].fault.is_none();
        self.links[index].receive(&mut self.read_buffer, replies);

        let now_ns = self.now_ns();
        let from_ns = self.pace.warmup.as_nanos() as u64;
        let to_ns = self.end_ns().unwrap_or(u64::MAX);
        for reply in replies.iter() {
            if !self.load.fine(reply.code) {
                *self.outcome.errors.entry(reply.code.to_string()).or_default() += 1;
                continue;
            }
            let class = &mut self.outcome.classes[reply.sent.class];
            // A request that was due during the warm-up counts if its reply arrives after the
            // warm-up.
            if now_ns >= from_ns && reply.sent.intended_ns < to_ns {
                class.latency.saturating_record(now_ns - reply.sent.intended_ns.min(now_ns));
            }
            if (from_ns..to_ns).contains(&now_ns) {
                class.answered += 1;
            }
        }

        if was_alive && let Some(fault) = &self.links[index].fault {
            // The outstanding requests are lost with the connection.
            let lost = self.links[index].pending.len().max(1) as u64;
            *self.outcome.errors.entry(fault.clone()).or_default() += lost;
        }
    }

    /// Collects the remaining replies.
    fn finish(
        &mut self,
        poll: &mut Poll,
        events: &mut Events,
        stop: &AtomicBool,
    ) -> std::io::Result<()> {
        let elapsed = self.start.elapsed();
        if !stop.load(Ordering::Relaxed) {
            // Requests that became due during the last sleep.
            self.send_due();
        }
        self.is_exhausted = true;

        let measured = elapsed.saturating_sub(self.pace.warmup);
        self.outcome.seconds =
            self.pace.measured.map_or(measured, |limit| measured.min(limit)).as_secs_f64();
        if let Some(rate) = self.pace.rate {
            let end_ns = (elapsed.as_nanos() as u64).min(self.end_ns().unwrap_or(u64::MAX));
            let due = (end_ns as f64 / 1e9 * rate) as u64;
            self.outcome.unsent = due.saturating_sub(self.sent);
        }

        let deadline = Instant::now() + self.pace.patience;
        let mut replies = Vec::new();
        while !self.is_finished() && Instant::now() < deadline && !stop.load(Ordering::Relaxed) {
            poll.poll(events, Some(SLEEP_MAX))?;
            for event in events.iter() {
                let Token(index) = event.token();
                self.receive(index, &mut replies);
                self.links[index].flush();
            }
        }
        if stop.load(Ordering::Relaxed) {
            return Ok(());
        }

        let unanswered: usize = self
            .links
            .iter()
            .filter(|link| link.fault.is_none())
            .map(|link| link.pending.len())
            .sum();
        if unanswered > 0 {
            let message = format!("no answer {} s after the end", self.pace.patience.as_secs());
            *self.outcome.errors.entry(message).or_default() += unanswered as u64;
        }
        Ok(())
    }
}
