//! The server with real files and sockets: its settings and its event loop.

mod support;

mod ensemble_settings;
mod event_loop;
mod manual;
mod mistakes;
mod settings;
mod version;
