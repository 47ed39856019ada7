//! Integration tests for the storage layer.

mod lifecycle;
mod crash;
mod operator;
mod reuse;
mod history;
mod service;
