//! The memory that reading may use.

use crate::swarm_state::Error;

pub const MAX_BYTES: usize = 2 << 30;

/// The remaining bytes. Two bytes of an empty message become a JSON object of hundreds, so file sizes are no sufficient bound.
pub struct Budget(pub usize);

impl Budget {
    pub fn deduct(&mut self, bytes: usize) -> Result<(), Error> {
        self.0 = self.0.checked_sub(bytes).ok_or(Error::TooLarge)?;
        Ok(())
    }
}
