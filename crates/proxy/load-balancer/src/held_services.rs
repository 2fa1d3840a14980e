//! The services whose clients wait for a first replica.

use std::collections::BTreeSet;
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use crate::lock;

/// The ids of the services that have waiting clients and no replica.
#[derive(Debug, Default)]
pub struct HeldServices {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    ids: BTreeSet<String>,
    is_closed: bool,
}

impl HeldServices {
    /// Blocks until the ids differ from `known`, at most for `timeout`. Returns `None` once the proxy shuts down.
    pub fn wait(&self, known: &BTreeSet<String>, timeout: Duration) -> Option<BTreeSet<String>> {
        let is_unchanged = |state: &mut State| !state.is_closed && state.ids == *known;
        let waited = self.changed.wait_timeout_while(lock(&self.state), timeout, is_unchanged);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        (!state.is_closed).then(|| state.ids.clone())
    }

    pub(crate) fn insert(&self, id: &str) {
        lock(&self.state).ids.insert(id.to_owned());
        self.changed.notify_all();
    }

    pub(crate) fn remove(&self, id: &str) {
        lock(&self.state).ids.remove(id);
        self.changed.notify_all();
    }

    pub(crate) fn close(&self) {
        lock(&self.state).is_closed = true;
        self.changed.notify_all();
    }
}
