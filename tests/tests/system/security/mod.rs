//! What operators rely on where security is concerned: the mistakes of others are not repeated, certificates that
//! end are seen, and passwords stay where they were put.

mod advisories;
mod expiry;
mod metrics;
mod secrets;
mod storm;
mod stores;
