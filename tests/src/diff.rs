//! The differential test, which sends the same random requests to two servers and compares their
//! responses.
//!
//! All replies and watch events are compared in order and byte for byte, including their zxids.
//! Session IDs, timestamps and unordered lists may legitimately differ, so they are normalized
//! first.
//!
//! Both servers start with an empty database. In each step, one session sends a batch of pipelined
//! requests followed by a ping. All other sessions then send a ping too, which ensures that their
//! watch events arrive before the next step.

pub mod text;
pub mod normalize;
pub mod value;
pub mod plan;
pub mod compared_server;
pub mod run;
pub mod known;
