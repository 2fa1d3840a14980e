//! The state with which the log of a restored cluster begins.

use std::fmt;
use std::sync::Arc;

use store::View;

/// A snapshot of the state machine, and the index of the last entry that it contains.
#[derive(Clone)]
pub struct InitialState {
    pub(crate) index: u64,
    pub(crate) snapshot: Arc<[u8]>,
}

impl InitialState {
    /// Encodes a view for [`ClusterState`](crate::ClusterState).
    pub fn of(view: &View) -> Self {
        Self { index: view.index(), snapshot: wire::snapshot::encode(view).into() }
    }
}

/// Omits the snapshot, which contains secrets.
impl fmt::Debug for InitialState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InitialState").field("index", &self.index).finish_non_exhaustive()
    }
}
