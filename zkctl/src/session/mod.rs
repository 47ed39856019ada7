//! Communication with servers through sessions and four-letter words, including error diagnosis.

pub mod interruptible;
pub mod secure;
pub mod four_letter;
pub mod server_condition;
pub mod connect_diagnosis;
pub mod diagnosis;
pub mod event_feed;
mod connect_options;
pub mod client_session;
mod interim_login;
pub mod context;
