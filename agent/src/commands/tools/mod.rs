//! Tools that print, verify, export, back up and truncate the files in a data directory.
//!
//! Only two tools modify the directory: [`truncate_log`], and `export`, which runs the same recovery as the
//! server does at startup.

pub mod txn_format;
pub mod json_lines;
pub mod dump_log;
pub mod verify;
pub mod truncate_log;
pub mod state_export;
pub mod stored_state;
pub mod backup_writer;
pub mod run;

#[cfg(test)]
mod tool_tests;
