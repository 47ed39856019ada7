//! Writes and reads the transaction log, which consists of records in fixed-size segment files.

pub mod writer_event;
pub mod record;
pub mod log_file;
pub mod segment;
pub mod cursor;
pub mod segment_set;
pub mod barrier;
pub mod committed;
pub mod scan;
pub mod reader;
pub mod zero_fill;
pub mod allowance;
pub mod allocator;
pub mod busy_timer;
mod writer_thread;
pub mod writer;
pub mod discarded_tail;
