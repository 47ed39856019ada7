//! Communication with servers through sessions and four-letter words, including error diagnosis.

pub mod interruptible;
pub mod secure;
pub mod four_letter;
pub mod no_session;
pub mod diagnosis;
pub mod feed;
pub mod conn;
mod copy_login;
pub mod context;
