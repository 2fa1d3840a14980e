//! The confinement of the containers on the gateway bridge. A file in the run directory records it, so that it stays in
//! force while the daemon restarts.

use crate::Error;
use crate::controller::NetworkController;
use crate::record::{AttachmentRecord, write_text};

impl NetworkController {
    pub(crate) fn set_confined(&self, is_confined: bool) -> Result<(), Error> {
        let path = &self.paths.confined;
        let recorded = if is_confined { write_text(path, "") } else { AttachmentRecord::remove(path) };
        self.table.set_confined(is_confined)?;
        recorded
    }

    /// Restores missing rules before a container is attached, which could connect before the next check.
    pub(crate) fn ensure_confinement(&self) -> Result<(), Error> {
        if self.table.is_confined() && !self.table.diff()?.is_empty() {
            self.table.recreate()?;
        }
        Ok(())
    }
}
