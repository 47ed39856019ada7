//! Manages listening sockets and the connections to clients and other servers.
//!
//! This module transfers bytes and splits them into frames, but makes no protocol decisions. Its
//! calls never block, and every buffer has a limit.
//!
//! The following limits apply to clients:
//!
//! - [`clients::conn::OUTPUT_SOFT_BYTES`] (1 MiB): a client with more queued output is paused.
//! - [`clients::conn::OUTPUT_HARD_BYTES`] (16 MiB): a client with more queued output is
//!   disconnected if it reads nothing for 5 s, but its session survives.
//! - [`clients::OUTPUT_TOTAL_BYTES`] (1 GiB): if the total output is larger, clients above the soft
//!   limit are disconnected.
//! - A quarter of the memory limit: if unread replies and their socket buffers need more, requests
//!   wait and slow readers are eventually disconnected.
//! - [`clients::INPUT_TOTAL_BYTES`] (256 MiB): a client is disconnected if its incomplete frame
//!   takes the total input above this size.
//! - [`clients::framing::OVERSIZED_BYTES_MAX`] (64 MiB): a larger frame closes the connection.
//! - [`clients::io_thread::WINDOW_BYTES`] (64 KiB): a network thread reads no further ahead for one
//!   client.
//! - [`clients::io_thread::REPORTS_BYTES_MAX`] (1 MiB): a network thread stops reading until the
//!   event loop takes its reports.
//!
//! The following limits apply to other servers:
//!
//! - [`peers::OUTPUT_BYTES_MAX`] (256 MiB): a connection with more queued output is closed.
//! - [`peers::ACCEPTED_MAX`] (256): additional incoming connections are reset.
//! - [`peers::FIRST_BYTE_MS`] (10 s): a new connection is closed if no data arrives in this time.
//! - [`peers::SILENCE_MS`] (5 s): a connection is closed if it is idle this long during SASL.
//! - [`peers::FLUSH_MS`] (2 s): a closing connection discards its output after this time.

pub mod log_limit;
pub mod certificates;
pub mod stream;
pub mod listen;
pub mod socket_activation;
pub mod ports;
pub mod resolver;
pub mod clients;
pub mod peers;

pub use clients::ClientTable;
pub use clients::framing::{ClientInput, FrameDecoder};
pub use listen::PortListener;
pub use peers::{PeerConnections, PeerEvent};
pub use ports::ClientListeners;
pub use socket_activation::PassedSockets;
