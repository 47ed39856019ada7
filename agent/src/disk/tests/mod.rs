//! Integration tests for the storage layer.

mod life;
mod crash;
mod operator;
