//! Tools that print, verify, export, back up and truncate the files in a data directory.
//!
//! Only two tools modify the directory: [`cut`], and `export`, which runs the same recovery as the
//! server does at startup.

pub mod txn_format;
pub mod json_lines;
pub mod dump;
pub mod verify;
pub mod cut;
pub mod state;
pub mod stored_state;
pub mod backup_writer;
pub mod run;

#[cfg(test)]
mod tool_tests;
