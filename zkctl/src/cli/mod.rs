//! The command-line front end, including argument parsing, help, dispatch and the interactive
//! shell.

pub mod args;
pub mod help;
mod notes;
pub mod parse;
pub mod manual;
pub mod dispatch;
pub mod prompt;
pub mod shell;
