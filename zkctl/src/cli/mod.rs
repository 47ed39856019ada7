//! From typed words to a command: arguments, help, the man page and the shell.

pub mod args;
pub mod help;
pub mod parse;
pub mod manual;
pub mod dispatch;
pub mod prompt;
pub mod shell;
