//! The benchmark's workloads, which generate the requests for setup, measurement and cleanup.

use std::ops::Range;

use zk_wire::request::{encode_create, encode_path_int, encode_path_watch, encode_set_data, flags};
use zk_wire::{Acl, Code, Op};

use crate::commands::bench::connection::BenchConnection;
use crate::commands::bench::engine::RequestSource;

/// The request classes, as indices into `CLASSES`.
const READ: usize = 0;
const WRITE: usize = 1;
const CREATE: usize = 2;

/// The naming scheme and ACL for the benchmark's znodes.
pub struct BenchPaths {
    root: String,
    acl: Vec<Acl>,
}

impl BenchPaths {
    pub fn new(root: &str) -> BenchPaths {
        BenchPaths { root: root.to_owned(), acl: Acl::open() }
    }

    /// Returns the path of a znode that is created during setup.
    fn prepared(&self, number: u64) -> String {
        format!("{}/z{number}", self.root)
    }

    /// Returns the path of a znode that the given connection creates during the measurement.
    fn created(&self, connection: usize, number: u64) -> String {
        format!("{}/c{connection}-{number}", self.root)
    }
}

/// A fast xorshift64* random number generator. The choice of znodes need not be unpredictable.
struct XorShiftRng(u64);

impl XorShiftRng {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        let high = self.0.wrapping_mul(0x2545_f491_4f6c_dd1d);
        ((u128::from(high) * u128::from(bound)) >> 64) as u64
    }
}

/// The workload that one thread sends during the measurement.
pub struct MeasuredWorkload<'a> {
    bench_paths: &'a BenchPaths,
    connections: Range<usize>,
    /// The paths of the prepared znodes, formatted in advance to keep each request cheap.
    paths: Vec<String>,
    reads_percent: u32,
    /// The number of creates sent on each connection, or `None` if the workload creates no znodes.
    counts: Option<Vec<u64>>,
    data: Vec<u8>,
    random: XorShiftRng,
}

impl<'a> MeasuredWorkload<'a> {
    /// Creates the workload for the connections whose indices are in `connections`.
    pub fn new(
        bench_paths: &'a BenchPaths,
        connections: Range<usize>,
        znodes: u64,
        reads_percent: u32,
        creates: bool,
        data: &[u8],
    ) -> MeasuredWorkload<'a> {
        MeasuredWorkload {
            bench_paths,
            paths: (0..znodes).map(|number| bench_paths.prepared(number)).collect(),
            reads_percent,
            counts: creates.then(|| vec![0; connections.len()]),
            data: data.to_vec(),
            random: XorShiftRng(0x9e37_79b9_7f4a_7c15 ^ (connections.start as u64 + 1)),
            connections,
        }
    }

    /// Returns each connection's index and the number of znodes that it may have created.
    pub fn created(&self) -> Vec<(usize, u64)> {
        match &self.counts {
            Some(counts) => self.connections.clone().zip(counts.iter().copied()).collect(),
            None => Vec::new(),
        }
    }
}

impl RequestSource for MeasuredWorkload<'_> {
    fn queue_next(
        &mut self,
        index: usize,
        connection: &mut BenchConnection,
        intended_ns: u64,
        now_ns: u64,
    ) -> bool {
        if let Some(counts) = &mut self.counts {
            let path = self.bench_paths.created(self.connections.start + index, counts[index]);
            counts[index] += 1;
            let data = &self.data;
            let acl = &self.bench_paths.acl;
            connection.queue_request(Op::CREATE, CREATE, intended_ns, now_ns, |out| {
                encode_create(out, &path, Some(data), acl, flags::PERSISTENT, None);
            });
            return true;
        }

        let path = &self.paths[self.random.below(self.paths.len() as u64) as usize];
        if self.random.below(100) < u64::from(self.reads_percent) {
            connection.queue_request(Op::GET_DATA, READ, intended_ns, now_ns, |out| {
                encode_path_watch(out, path, false);
            });
        } else {
            connection.queue_request(Op::SET_DATA, WRITE, intended_ns, now_ns, |out| {
                encode_set_data(out, path, Some(&self.data), -1);
            });
        }
        true
    }

    fn is_success(&self, code: Code) -> bool {
        code == Code::OK
    }
}

/// A workload that creates or deletes all of the benchmark's znodes.
pub struct BulkWorkload<'a> {
    bench_paths: &'a BenchPaths,
    /// The number of znodes created during setup.
    znodes: u64,
    /// Each connection's index and the number of znodes that it created during the measurement.
    created: Vec<(usize, u64)>,
    /// The data to create the znodes with, or `None` to delete them.
    data: Option<&'a [u8]>,
    next: u64,
}

impl<'a> BulkWorkload<'a> {
    /// Returns the setup workload, which creates the znodes that are later read and written.
    pub fn create(bench_paths: &'a BenchPaths, znodes: u64, data: &'a [u8]) -> BulkWorkload<'a> {
        BulkWorkload { bench_paths, znodes, created: Vec::new(), data: Some(data), next: 0 }
    }

    /// Returns the cleanup workload, which deletes the znodes from both setup and measurement.
    pub fn delete(bench_paths: &'a BenchPaths, znodes: u64, created: Vec<(usize, u64)>) -> Self {
        BulkWorkload { bench_paths, znodes, created, data: None, next: 0 }
    }

    /// Returns the number of znodes to create or delete.
    pub fn total(&self) -> u64 {
        self.znodes + self.created.iter().map(|(_, count)| count).sum::<u64>()
    }

    fn name(&self, mut number: u64) -> Option<String> {
        if number < self.znodes {
            return Some(self.bench_paths.prepared(number));
        }
        number -= self.znodes;
        for (connection, count) in &self.created {
            if number < *count {
                return Some(self.bench_paths.created(*connection, number));
            }
            number -= count;
        }
        None
    }
}

impl RequestSource for BulkWorkload<'_> {
    fn queue_next(
        &mut self,
        _: usize,
        connection: &mut BenchConnection,
        intended_ns: u64,
        now_ns: u64,
    ) -> bool {
        let Some(path) = self.name(self.next) else { return false };
        self.next += 1;
        match self.data {
            Some(data) => connection.queue_request(Op::CREATE, 0, intended_ns, now_ns, |out| {
                let acl = &self.bench_paths.acl;
                encode_create(out, &path, Some(data), acl, flags::PERSISTENT, None);
            }),
            None => connection.queue_request(Op::DELETE, 0, intended_ns, now_ns, |out| {
                encode_path_int(out, &path, -1);
            }),
        }
        true
    }

    fn is_success(&self, code: Code) -> bool {
        match self.data {
            Some(_) => code == Code::OK,
            None => matches!(code, Code::OK | Code::NO_NODE),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chores_name_everything_once() {
        let bench_paths = BenchPaths::new("/r");
        let workload = BulkWorkload::delete(&bench_paths, 2, vec![(0, 1), (5, 2)]);
        let all: Vec<String> = (0..workload.total()).filter_map(|n| workload.name(n)).collect();
        assert_eq!(all, ["/r/z0", "/r/z1", "/r/c0-0", "/r/c5-0", "/r/c5-1"]);
        assert_eq!(workload.name(5), None);
    }

    #[test]
    fn chance_reaches_everything() {
        let mut random = XorShiftRng(1);
        let mut seen = [0; 10];
        for _ in 0..10_000 {
            seen[random.below(10) as usize] += 1;
        }
        assert!(seen.iter().all(|count| (800..1200).contains(count)), "{seen:?}");
    }
}
