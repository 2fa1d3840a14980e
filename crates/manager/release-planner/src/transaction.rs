//! The working copy on which releases are decided.

use std::sync::Arc;

use model::{Release, Timestamp};
use store::{Change, Conflict, Draft, View};

use crate::Validator;

/// Changes that see the effects of each other, and are committed in one entry.
#[derive(Clone)]
pub struct Transaction<V> {
    pub(crate) validator: V,
    /// The state after the changes. Unlike that of the draft, its objects have their timestamps.
    pub view: View,
    draft: Draft,
    pub now: Timestamp,
    pub(crate) new_id: fn() -> u128,
    /// The names of the services that the release whose steps are being decided creates.
    pub(crate) created: Arc<[String]>,
}

impl<V: Validator> Transaction<V> {
    /// Creates a transaction without changes. `new_id` returns the ids of new services and releases.
    pub fn new(validator: V, view: &View, now: Timestamp, new_id: fn() -> u128) -> Self {
        let draft = Draft::new(view.clone());
        Self { validator, view: view.clone(), draft, now, new_id, created: Arc::default() }
    }

    /// Adds changes that are based on [`Self::view`].
    pub fn apply(&mut self, changes: Vec<Change>) -> Result<(), Conflict> {
        // The index stays, so that `Service::spec_based_on` is below that of the entry.
        self.view.apply(self.view.index(), self.now, changes.clone())?;
        for change in changes {
            match change {
                Change::Put(object) => self.draft.put(object),
                Change::Delete(key, _) => self.draft.delete(key),
            }
        }
        Ok(())
    }

    /// Writes a release unless it is unchanged. A new one becomes the last of its stack.
    pub(crate) fn put(&mut self, mut release: Release) -> Result<(), Conflict> {
        match self.view.release(release.id) {
            Some(stored) if **stored == release => return Ok(()),
            Some(stored) => (release.meta, release.sequence) = (stored.meta, stored.sequence),
            None => {
                let last = self.view.releases_of_stack(&release.stack).next_back();
                release.sequence = last.map_or(1, |last| last.sequence + 1);
            }
        }
        self.apply(vec![Change::Put(release.into())])
    }

    /// Returns the changes of the entry.
    pub fn into_changes(self) -> Vec<Change> {
        self.draft.into_plan().changes
    }
}
