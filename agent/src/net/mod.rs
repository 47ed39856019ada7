//! Sockets: listeners, and the connections of clients and other servers. Every buffer is bounded.
//!
//! Moves bytes and cuts them into frames; knows no opcode and decides nothing. Nothing here blocks:
//! each call does what the kernel allows at once and returns. The limits, and what happens at each:
//!
//! | limit | value | consequence |
//! |---|---|---|
//! | [`clients::conn::OUTPUT_SOFT_BYTES`] queued for a client | 1 MiB | its requests are not read |
//! | [`clients::conn::OUTPUT_HARD_BYTES`] queued before one more reply | 16 MiB | closed, session lives |
//! | [`clients::OUTPUT_TOTAL_BYTES`] queued for all | 1 GiB | clients above 1 MiB are closed |
//! | unread replies of all, with socket buffers | 1/4 of a memory limit | requests wait, then slow readers are closed |
//! | [`clients::INPUT_TOTAL_BYTES`] of unfinished frames | 256 MiB | a client that needs more is closed |
//! | [`clients::client_port::OVERSIZED_BYTES_MAX`] of a frame | 64 MiB | closed |
//! | [`clients::REQUESTS_PER_TURN_MAX`] of a client in a turn | 1024 | the others go first |
//! | [`clients::io_thread::WINDOW_BYTES`] read ahead by a network thread | 64 KiB | the client is not read |
//! | [`clients::io_thread::REPORTS_BYTES_MAX`] of a thread for the loop | 1 MiB | it reads no client |
//! | [`peers::OUTPUT_BYTES_MAX`] queued for another server | 256 MiB | closed |
//! | [`peers::ACCEPTED_MAX`] connections of other servers | 256 | reset at accept |
//! | [`peers::FIRST_BYTE_MS`] without a byte of one of those | 10 s | closed |
//! | [`peers::SILENCE_MS`] without a byte during its SASL | 5 s | closed |
//! | [`peers::FLUSH_MS`] to flush one that is being closed | 2 s | closed |

pub mod log_limit;
pub mod certificates;
pub mod stream;
pub mod listen;
pub mod socket_activation;
pub mod ports;
pub mod resolver;
pub mod clients;
pub mod peers;

pub use clients::Clients;
pub use clients::client_port::{Framing, Item};
pub use listen::Listener;
pub use peers::{PeerEvent, Peers};
pub use ports::Ports;
pub use socket_activation::PassedSockets;
