//! Measures latency under load with a client that sends one request at a time.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use zk_wire::Op;

use super::connection::{BatchConnection, BatchError};
use super::growth::{SoakMetric, quantile};
use super::load::SoakLoadState;
use super::samples::MetricReading;
use super::tree::PROBE;
use crate::record;

/// The median write latency. It can double when another program uses one of two cores, and a busy
/// disk adds more. Growth that this noise hides still shows in the CPU time per reply.
pub static WRITE_MEDIAN: SoakMetric =
    SoakMetric { name: "write", unit: "ms", relative_tolerance: 0.5, absolute_tolerance: 10.0 };
/// The 99th percentile of write latency. In a one-second interval, the slowest one or two writes
/// determine it, and another program's disk writes can delay them by 100 ms or more.
pub static WRITE_P99: SoakMetric = SoakMetric {
    name: "write 99 %",
    unit: "ms",
    relative_tolerance: 0.5,
    absolute_tolerance: 200.0,
};
/// The median read latency, which does not depend on the disk.
pub static READ_MEDIAN: SoakMetric =
    SoakMetric { name: "read", unit: "ms", relative_tolerance: 0.5, absolute_tolerance: 2.0 };
/// The 99th percentile of read latency, which mostly reflects CPU scheduling delays.
pub static READ_P99: SoakMetric =
    SoakMetric { name: "read 99 %", unit: "ms", relative_tolerance: 0.5, absolute_tolerance: 25.0 };

/// The pause after each pair of requests, which keeps the probe's own load negligible.
const PAUSE: Duration = Duration::from_millis(5);

/// The write and read latencies since the last sample, in milliseconds.
#[derive(Debug, Default)]
pub struct ProbeLatencies(Mutex<[Vec<f64>; 2]>);

impl ProbeLatencies {
    /// Returns the latency percentiles since the last call. If no reply arrived, the length of the
    /// interval is reported as the latency.
    pub fn take(&self, interval: Duration) -> Vec<MetricReading> {
        let taken = std::mem::take(&mut *self.0.lock().expect("the mutex is not poisoned"));
        let [writes, reads] = taken.map(|latencies_ms| {
            if latencies_ms.is_empty() {
                vec![interval.as_secs_f64() * 1000.0]
            } else {
                latencies_ms
            }
        });
        vec![
            (&WRITE_MEDIAN, quantile(&writes, 0.5)),
            (&WRITE_P99, quantile(&writes, 0.99)),
            (&READ_MEDIAN, quantile(&reads, 0.5)),
            (&READ_P99, quantile(&reads, 0.99)),
        ]
    }
}

/// Measures latencies until the load is stopped.
pub fn run(shared: &SoakLoadState, address: SocketAddr, latencies: &ProbeLatencies) {
    let mut link = None;
    while !shared.stopped() {
        if let Err(error) = measure(&mut link, address, latencies) {
            shared.report(error);
            link = None;
        }
        std::thread::sleep(PAUSE);
    }
}

fn measure(
    link: &mut Option<BatchConnection>,
    address: SocketAddr,
    latencies: &ProbeLatencies,
) -> Result<(), BatchError> {
    if link.is_none() {
        *link = Some(BatchConnection::open(address, None, 30_000)?);
    }
    let link = link.as_mut().expect("the connection was opened above");

    let requests = [
        (Op::SET_DATA, record::set_data(PROBE, Some(&[7; 100]), -1)),
        (Op::GET_DATA, record::path_watch(PROBE, false)),
    ];
    for (index, (op, record)) in requests.iter().enumerate() {
        let started = Instant::now();
        link.enqueue(*op, record);
        link.send();
        link.await_replies()?;
        let took_ms = started.elapsed().as_secs_f64() * 1000.0;
        latencies.0.lock().expect("the mutex is not poisoned")[index].push(took_ms);
    }
    Ok(())
}
