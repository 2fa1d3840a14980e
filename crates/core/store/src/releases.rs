//! The releases of stacks, and their indexes.

use std::sync::Arc;

use model::{Release, ReleaseId, ReleaseStep, Revision, ServiceSpec};

use crate::table::{Set, Table};
use crate::{Conflict, View};

/// The stack, the position in it and the id of a release.
type Entry = (Arc<str>, u64, ReleaseId);

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Releases {
    pub(crate) table: Table<ReleaseId, Release>,
    by_stack: Set<Entry>,
    unfinished: Set<Entry>,
}

impl Releases {
    pub(crate) fn insert(&mut self, release: Arc<Release>) {
        self.remove(release.id);
        self.by_stack.insert(entry(&release));
        if !release.state.has_ended() {
            self.unfinished.insert(entry(&release));
        }
        self.table.insert(release.id, release);
    }

    pub(crate) fn remove(&mut self, id: ReleaseId) {
        if let Some(entry) = self.table.remove(&id).as_deref().map(entry) {
            self.by_stack.remove(&entry);
            self.unfinished.remove(&entry);
        }
    }
}

fn entry(release: &Release) -> Entry {
    (release.stack.as_str().into(), release.sequence, release.id)
}

fn last_entry(stack: &str) -> Entry {
    (stack.into(), u64::MAX, ReleaseId::from_bits(u128::MAX))
}

impl View {
    /// Returns the release with this id.
    pub fn release(&self, id: ReleaseId) -> Option<&Arc<Release>> {
        self.releases.table.get(&id)
    }

    /// Returns all releases, ordered by id.
    pub fn releases(&self) -> impl Iterator<Item = &Arc<Release>> {
        self.releases.table.rows()
    }

    /// Returns the releases of a stack, oldest first.
    pub fn releases_of_stack<'a>(
        &'a self,
        stack: &str,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<Release>> + use<'a> {
        let first: Entry = (stack.into(), 0, ReleaseId::from_bits(0));
        self.releases.by_stack.range(first..=last_entry(stack)).filter_map(|(.., id)| self.release(*id))
    }

    /// Returns the queued and the running releases, by stack and then oldest first.
    pub fn unfinished_releases(&self) -> impl Iterator<Item = &Arc<Release>> {
        self.releases.unfinished.iter().filter_map(|(.., id)| self.release(*id))
    }

    /// Returns the specs that releases have yet to write.
    pub fn queued_specs(&self) -> impl Iterator<Item = &ServiceSpec> {
        self.unfinished_releases().flat_map(|release| &release.steps).filter_map(ReleaseStep::spec)
    }

    /// Returns the release that has made a revision, as long as it is kept.
    pub fn release_of(&self, revision: &Revision) -> Option<&Arc<Release>> {
        let release = self.release(revision.deployment.parse().ok()?)?;
        (revision.spec.stack() == Some(release.stack.as_str())).then_some(release)
    }

    /// Returns the stacks that have releases.
    pub fn stacks_with_releases(&self) -> impl Iterator<Item = &str> {
        let entries = &self.releases.by_stack;
        let next = |(stack, ..): &&Entry| entries.after(&last_entry(stack));
        std::iter::successors(entries.first(), next).map(|(stack, ..)| &**stack)
    }

    /// Refuses a release that was decided without knowing another one of its stack.
    pub(crate) fn check_release_sequence(&self, release: &Release) -> Result<(), Conflict> {
        let mut others = self.releases_of_stack(&release.stack).filter(|other| other.id != release.id);
        let holder = others.find(|other| other.sequence == release.sequence);
        holder.map_or(Ok(()), |holder| Err(Conflict::AlreadyExists(holder.id.into())))
    }
}
