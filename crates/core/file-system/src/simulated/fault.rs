//! Descriptions of planned faults.

use std::io::{self, ErrorKind};
use std::path::Path;

/// A kind of call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Reading a file, a directory or metadata; opening an existing file.
    Read,
    /// Creating a file, a directory or a link.
    Create,
    Write,
    Truncate,
    /// The sync of a file.
    Sync,
    SyncDirectory,
    Rename,
    Remove,
}

/// The operation at which a fault happens: the first that matches, after `skip` others that match.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Trigger {
    pub skip: usize,
    pub operation: Option<Operation>,
    /// A part of the path. A rename has its target as the path, an open file the path that it was opened with.
    pub path: Option<String>,
}

impl Trigger {
    /// Returns the trigger for the operation after the next `count`.
    pub fn after(count: usize) -> Self {
        Self { skip: count, ..Self::default() }
    }

    /// Returns the trigger for the next operation of a kind.
    pub fn on(operation: Operation) -> Self {
        Self { operation: Some(operation), ..Self::default() }
    }

    /// Returns the trigger for the next operation on a path that contains `part`.
    pub fn on_path(part: &str) -> Self {
        Self { path: Some(part.to_owned()), ..Self::default() }
    }

    /// Counts an operation, and returns `true` if the fault happens at it.
    pub(super) fn fires(&mut self, operation: Operation, path: &Path) -> bool {
        let is_match = self.operation.is_none_or(|wanted| wanted == operation)
            && self.path.as_ref().is_none_or(|part| path.to_string_lossy().contains(part));
        if is_match && self.skip > 0 {
            self.skip -= 1;
            return false;
        }
        is_match
    }
}

/// The way in which an operation fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Failure {
    pub kind: ErrorKind,
    /// `true` if the operation takes effect although it reports an error.
    pub is_after_effect: bool,
}

impl Failure {
    /// `EIO`, without any effect.
    pub const IO_ERROR: Self = Self { kind: ErrorKind::Other, is_after_effect: false };

    pub(super) fn error(self) -> io::Error {
        io::Error::new(self.kind, "simulated I/O error")
    }
}
