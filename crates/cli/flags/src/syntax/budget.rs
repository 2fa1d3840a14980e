//! A limit on the size of a project: a few lines of YAML can expand to more than a machine has memory ("billion
//! laughs").

use std::cell::Cell;

use crate::syntax::location::{Location, Problem};

/// The maximum size of a file. A thousand services of the usual length take half of it.
pub const FILE_BYTES_MAX: usize = 1 << 20;
/// The maximum size of a project after the expansion of aliases, variables, `extends` and `include`.
const BYTES_MAX: usize = 32 << 20;

/// The number of bytes by which a project may still grow.
#[derive(Debug)]
pub struct Budget(Cell<usize>);

impl Default for Budget {
    fn default() -> Self {
        Self(Cell::new(BYTES_MAX))
    }
}

impl Budget {
    /// Deducts a number of bytes, or returns an error if the limit is exceeded.
    pub fn deduct(&self, bytes: usize, at: &Location) -> Result<(), Problem> {
        let remaining = self.0.get().checked_sub(bytes).ok_or_else(|| {
            at.problem(format!(
                "the project exceeds {} MiB here, after the expansion of aliases, variables and other files",
                BYTES_MAX >> 20
            ))
        })?;
        self.0.set(remaining);
        Ok(())
    }
}
