//! A command's way to the servers: a session or a four-letter word, with errors that name the cause.

pub mod interruptible;
pub mod secure;
pub mod four_letter;
pub mod no_session;
pub mod diagnosis;
pub mod feed;
pub mod conn;
mod copy_login;
pub mod context;
