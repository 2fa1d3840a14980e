//! Updates that opt out of their request check.

use std::sync::Arc;

use store::{Change, Object};

use crate::Control;

impl Control {
    /// Returns operations whose updates do not fail if their version answers worse.
    pub fn without_request_check(mut self) -> Self {
        self.skips_request_check = true;
        self
    }

    pub(crate) fn mark_skipped_checks(&self, mut changes: Vec<Change>) -> Vec<Change> {
        if self.skips_request_check {
            for change in &mut changes {
                if let Change::Put(Object::Service(service)) = change {
                    Arc::make_mut(service).skip_request_check();
                }
            }
        }
        changes
    }
}
