//! The options of a run that concern session passwords.

/// Describes how often a server starts with authentication between members, which a key needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyUse {
    Never,
    Mostly,
    Always,
}
