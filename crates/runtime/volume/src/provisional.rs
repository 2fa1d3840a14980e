//! Provisional volumes: new volumes of tasks whose containers are still being created.
//!
//! They are not reported, so no replica is bound to their ids. Any other use, or a restart, makes them permanent.

use crate::inventory::Priority;
use crate::volumes::State;
use crate::{Error, Volumes};

impl Volumes {
    /// Announces that `creator` is about to create a volume; returns `false` if it is permanent already. Otherwise
    /// [`Volumes::confirm`] or [`Volumes::abandon`] must follow.
    pub fn begin_provisional(&self, name: &str, creator: &str) -> bool {
        let mut state = self.lock();
        let is_new = state.provisional.contains_key(name)
            || (matches!(state.find(name), Ok(None)) && !state.inventory.is_admitted(name));
        if is_new {
            state.provisional.entry(name.to_owned()).or_default().insert(creator.to_owned());
        }
        is_new
    }

    /// Returns `true` if a volume of this creator is provisional.
    pub fn has_provisional(&self, creator: &str) -> bool {
        self.lock().provisional.values().any(|creators| creators.contains(creator))
    }

    /// Makes a volume permanent, before a process can write to it.
    pub fn confirm(&self, name: &str) {
        self.lock().confirm(name);
    }

    /// Removes a provisional volume once its last creator has failed and released it; returns `true` if it did.
    pub fn abandon(&self, name: &str, creator: &str) -> Result<bool, Error> {
        let mut state = self.lock();
        let Some(creators) = state.provisional.get_mut(name) else { return Ok(false) };
        creators.remove(creator);
        if !creators.is_empty() {
            return Ok(false);
        }
        let exists = state.volumes.contains_key(name);
        let trash = if exists { state.move_to_trash(name) } else { Ok(None) };
        // Reports a volume that could not be removed.
        state.confirm(name);
        drop(state);
        trash?.map_or(Ok(()), |trash| self.empty_trash(&trash)).map(|()| exists)
    }
}

impl State {
    pub(crate) fn confirm(&mut self, name: &str) {
        if self.provisional.remove(name).is_some() {
            self.report(name, Priority::Required);
        }
    }
}
