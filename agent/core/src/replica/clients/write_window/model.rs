//! A model of an ensemble whose servers each have a write window and clients that flood it.

use std::collections::VecDeque;

use zk_wire::Op;
use zk_wire::header::RequestHeader;

use super::WriteWindow;
use crate::ids::{ClientHandle, ConnId};
use crate::pending::UnappliedWrite;
use crate::request::cost::write_cost;
use crate::time::Now;

/// The delays of a commit that do not depend on its size.
#[derive(Clone, Copy, Debug)]
pub struct Delays {
    /// The time on the network, in which writes overlap.
    pub link_ms: i64,
    /// The time for each batch of the log. With 0, the log handles one write at a time.
    pub sync_ms: i64,
}

pub struct FloodedServer {
    window: WriteWindow,
    /// The number of writes that the clients keep in flight if the window allows it.
    pub demand: usize,
    in_flight: usize,
    /// The latencies of the writes that were answered in the last run.
    pub latencies_ms: Vec<i64>,
}

impl FloodedServer {
    pub fn new(demand: usize) -> FloodedServer {
        FloodedServer { window: WriteWindow::new(), demand, in_flight: 0, latencies_ms: Vec::new() }
    }
}

/// A write, and its server unless no window limits it.
type ModelWrite = (Option<usize>, UnappliedWrite);

/// Servers whose writes pass through one log, followed by a link.
pub struct FloodedEnsemble {
    pub servers: Vec<FloodedServer>,
    write_bytes: usize,
    /// The time that the log needs for the data of one write.
    pub service_us: i64,
    /// The share of the log's bandwidth that goes to writes which no window limits.
    pub background_percent: i64,
    /// The log's time that those writes have yet to use.
    background_due_us: i64,
    busy_until_us: i64,
    now_ms: i64,
    last_run_ms: i64,
    unlogged: VecDeque<ModelWrite>,
    /// The logged writes in commit order, with their commit times.
    logged: VecDeque<(i64, ModelWrite)>,
}

impl FloodedEnsemble {
    /// `ns_per_cost` is the log's time for one unit of cost. A disk with 125 MB/s needs 2.
    pub fn new(demands: &[usize], write_bytes: usize, ns_per_cost: i64) -> FloodedEnsemble {
        FloodedEnsemble {
            servers: demands.iter().copied().map(FloodedServer::new).collect(),
            write_bytes,
            service_us: write_cost(Op::SET_DATA, write_bytes) as i64 * ns_per_cost / 1000,
            background_percent: 0,
            background_due_us: 0,
            busy_until_us: 0,
            now_ms: 0,
            last_run_ms: 0,
            unlogged: VecDeque::new(),
            logged: VecDeque::new(),
        }
    }

    pub fn run(&mut self, duration_ms: i64, delays: Delays) {
        self.last_run_ms = duration_ms;
        for server in &mut self.servers {
            server.latencies_ms.clear();
        }
        for _ in 0..duration_ms {
            self.now_ms += 1;
            self.commit();
            self.background_due_us += 10 * self.background_percent;
            while self.background_due_us >= self.service_us {
                self.background_due_us -= self.service_us;
                self.submit(None);
            }
            for index in 0..self.servers.len() {
                self.servers[index].window.adjust();
                while let server = &self.servers[index]
                    && server.in_flight < server.demand
                    && !server.window.is_full()
                {
                    self.submit(Some(index));
                }
            }
            self.log(delays);
        }
    }

    /// Returns the number of flooding writes that were answered in the last run.
    pub fn answered(&self) -> usize {
        self.servers.iter().map(|server| server.latencies_ms.len()).sum()
    }

    /// Returns the share of the log's bandwidth that the last run used.
    pub fn busy_percent(&self) -> i64 {
        self.answered() as i64 * self.service_us / (10 * self.last_run_ms) + self.background_percent
    }

    /// Returns the longest latency of a flooding write in the last run.
    pub fn worst_ms(&self) -> i64 {
        *self.servers.iter().flat_map(|server| &server.latencies_ms).max().unwrap()
    }

    fn submit(&mut self, index: Option<usize>) {
        let client = Some(ClientHandle { conn: ConnId(0), serial: 1 });
        let header = RequestHeader { xid: 1, op: Op::SET_DATA };
        let now = Now { mono_ms: self.now_ms, ..Now::default() };
        let mut write = UnappliedWrite::new(client, header, now);
        write.bulk_cost = write_cost(header.op, self.write_bytes) as u32;
        if let Some(index) = index {
            self.servers[index].window.on_submitted(write.bulk_cost, self.now_ms);
            self.servers[index].in_flight += 1;
        }
        self.unlogged.push_back((index, write));
    }

    fn log(&mut self, delays: Delays) {
        while !self.unlogged.is_empty() && self.busy_until_us / 1000 <= self.now_ms {
            let count = if delays.sync_ms == 0 { 1 } else { self.unlogged.len() };
            let batch_us = delays.sync_ms * 1000 + count as i64 * self.service_us;
            self.busy_until_us = self.busy_until_us.max(self.now_ms * 1000) + batch_us;
            let due_ms = self.busy_until_us / 1000 + delays.link_ms;
            self.logged.extend(self.unlogged.drain(..count).map(|write| (due_ms, write)));
        }
    }

    fn commit(&mut self) {
        while self.logged.front().is_some_and(|(due_ms, _)| *due_ms <= self.now_ms) {
            let (_, (index, write)) = self.logged.pop_front().unwrap();
            for server in &mut self.servers {
                server.window.on_applied(write.op, self.write_bytes, write.arrived_ms);
            }
            if let Some(index) = index {
                let server = &mut self.servers[index];
                server.window.on_answered(&write, self.now_ms);
                server.in_flight -= 1;
                server.latencies_ms.push(self.now_ms - write.arrived_ms);
            }
        }
    }
}
