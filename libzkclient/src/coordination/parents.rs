//! Decides which znodes to create when a path and some of its ancestors are missing.
//!
//! The search starts at the path itself and moves upward. It therefore never touches an existing
//! ancestor, for which the client may have no permissions.

use zk_wire::Code;

use crate::error::{Error, Result};

/// The progress of creating an empty znode and its missing ancestors.
#[derive(Debug)]
pub(crate) struct PathCreation {
    path: String,
    /// The length of the prefix of `path` that must already exist, such as a chroot.
    root_length: usize,
    /// The length of the prefix of `path` that is created next.
    next_length: usize,
    /// Whether `path` becomes a container. Its ancestors are always persistent.
    is_container: bool,
}

impl PathCreation {
    pub(crate) fn new(path: &str, root_length: usize, is_container: bool) -> PathCreation {
        PathCreation { path: path.to_owned(), root_length, next_length: path.len(), is_container }
    }

    /// Returns the path to create next.
    pub(crate) fn next_path(&self) -> &str {
        &self.path[..self.next_length]
    }

    /// Returns whether the next znode is a container.
    pub(crate) fn is_next_container(&self) -> bool {
        self.is_container && self.next_length == self.path.len()
    }

    /// Handles the result of creating the next znode. Returns true once the complete path exists.
    pub(crate) fn on_result(&mut self, result: Result<()>) -> Result<bool> {
        match result {
            Ok(()) | Err(Error::Server(Code::NODE_EXISTS)) => {
                let Some(rest) = self.path.get(self.next_length + 1..) else { return Ok(true) };
                self.next_length += 1 + rest.find('/').unwrap_or(rest.len());
            }
            Err(error @ Error::Server(Code::NO_NODE)) => match self.next_path().rfind('/') {
                Some(length) if length > self.root_length => self.next_length = length,
                _ => return Err(error),
            },
            // Not every compatible server supports containers.
            Err(Error::Server(Code::UNIMPLEMENTED)) if self.is_next_container() => {
                self.is_container = false;
            }
            Err(error) => return Err(error),
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NO_NODE: Error = Error::Server(Code::NO_NODE);

    #[test]
    fn existing_ancestors_are_left_alone() {
        let mut creation = PathCreation::new("/app/a/b/c", 0, true);
        for (path, result, is_complete) in [
            ("/app/a/b/c", Err(NO_NODE), false),
            ("/app/a/b", Err(NO_NODE), false),
            ("/app/a", Ok(()), false),
            ("/app/a/b", Err(Error::Server(Code::NODE_EXISTS)), false),
            ("/app/a/b/c", Ok(()), true),
        ] {
            assert_eq!(creation.next_path(), path);
            assert_eq!(creation.is_next_container(), path == "/app/a/b/c");
            assert_eq!(creation.on_result(result), Ok(is_complete));
        }
    }

    #[test]
    fn a_missing_chroot_is_an_error() {
        let mut creation = PathCreation::new("/chroot/a", "/chroot".len(), false);
        assert_eq!(creation.on_result(Err(NO_NODE)), Err(NO_NODE));
    }
}
