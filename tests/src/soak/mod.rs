//! A long run at full speed: real servers, clients that change much and clean up, and a comparison
//! of the end of the run with its beginning.
//!
//! The clients delete what they create, and their number is constant. So any growth in a server
//! from the first minutes to the last ones is the server's fault.

pub mod growth;
pub mod record;
pub(crate) mod measure;
mod link;
mod tree;
mod load;
mod probe;
mod watch;
pub mod run;
