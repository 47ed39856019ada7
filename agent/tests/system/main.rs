//! The server with real files and sockets: its settings and its event loop.

mod support;
mod event_loop;
mod admin_server;

mod admin_access;
mod admin_children;
mod ensemble_settings;
mod manual;
mod mistakes;
mod settings;
mod version;
