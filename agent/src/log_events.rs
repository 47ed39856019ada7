//! The names of the log events that have a message ID in the journal.
//!
//! Each event's log line starts with one of these constants. The ID table in `service::journal`
//! uses the same constants, so an event keeps its ID if it is reworded.

pub use zk_core::log_events::*;

pub const SERVING: &str = "start: serving";
pub const START_FAILED: &str = "start: failed";
pub const STOPPED: &str = "start: stopped";
pub const SERVER_STOPPING: &str = "server: stopping";
pub const SETTINGS_RELOADED: &str = "settings: reloaded";
pub const NEEDS_RESTART: &str = "settings: needs_restart";
pub const RELOAD_REFUSED: &str = "settings: reload_refused";
pub const LONG_LIST: &str = "server: long_list";
pub const SERVER_STALLED: &str = "server: stalled";
pub const SNAPSHOT_FAILED: &str = "server: snapshot_failed";
pub const SLOW_SYNC: &str = "disk: slow_sync";
pub const HISTORY_SHORTENED: &str = "disk: history_shortened";
pub const SEGMENT_NOT_CREATED: &str = "disk: segment_not_created";
pub const DISK_FULL: &str = "disk: no room";
pub const DISK_HAS_SPACE: &str = "disk: there is room";
pub const DISK_RECOVERED: &str = "disk: recovered";
pub const STORED_DIGEST_MISMATCH: &str = "disk: digest_mismatch";
pub const REPAIR_DONE: &str = "repair: done";
pub const OUTPUT_OVERFLOW: &str = "net: overflow";
pub const BIND_FAILED: &str = "peers: bind_failed";
pub const PEER_NOT_REACHED: &str = "peers: not_reached";
pub const CLIENT_PORT_REFUSED: &str = "server: client_port_refused";
pub const SOCKET_DIFFERS: &str = "sockets: differs";
pub const SOCKET_UNUSED: &str = "sockets: unused";
pub const WATCHDOG_WITHHELD: &str = "systemd: watchdog_withheld";
pub const MEMORY_SCARCE: &str = "memory: scarce";
pub const MEMORY_LIMITED: &str = "memory: limited";
pub const LINES_LOST: &str = "report: lines_lost";
pub const PANIC: &str = "panic: place";
pub const AUDIT: &str = "audit:";
pub const SNAPSHOT_BEFORE_STOP: &str = "server: snapshot_before_stop";
pub const HANDED_OVER: &str = "server: handed_over";
pub const NOT_HANDED_OVER: &str = "server: not_handed_over";
pub const FILES_REMOVED: &str = "disk: files_removed";
pub const CLIENT_REVOKED: &str = "net: client_revoked";
