//! Implements the logic of the recipes without I/O.

pub(crate) mod parents;
