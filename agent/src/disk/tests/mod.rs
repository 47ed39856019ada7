//! Tests of the disk as a whole.

mod life;
mod crash;
mod operator;
