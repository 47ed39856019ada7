//! The command-line front end, including argument parsing, help, dispatch and the interactive
//! shell.

mod notes;
pub mod args;
pub mod help;
pub mod parse;
pub mod manual;
pub mod dispatch;
pub mod prompt;
pub mod shell;
