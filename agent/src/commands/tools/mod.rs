//! The offline tools: they print, verify, export, copy and cut the files of a data directory.
//!
//! Only [`cut`] changes the directory, and `export`, which recovers it as a start does.

pub mod describe;
pub mod lines;
pub mod dump;
pub mod verify;
pub mod cut;
pub mod state;
pub mod stored;
pub mod copy;
pub mod run;

#[cfg(test)]
mod tool_tests;
