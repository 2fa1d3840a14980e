//! The revisions of services, and their indexes by stack.

use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{Revision, RevisionId, ServiceId, Timestamp};

use crate::View;
use crate::table::{Set, Table};

const FIRST_ID: RevisionId = RevisionId { service: ServiceId::from_bits(0), number: 0 };
const LAST_ID: RevisionId = RevisionId { service: ServiceId::from_bits(u128::MAX), number: u32::MAX };

/// The stack, the number in it, the time and the id of a revision.
type StackEntry = (Arc<str>, u32, Timestamp, RevisionId);

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Revisions {
    pub(crate) table: Table<RevisionId, Revision>,
    by_stack: Set<StackEntry>,
    removals: Set<StackEntry>,
}

impl Revisions {
    pub(crate) fn insert(&mut self, revision: Arc<Revision>) {
        self.remove(revision.id);
        if let Some(entry) = stack_entry(&revision) {
            if revision.action.is_removal() {
                self.removals.insert(entry.clone());
            }
            self.by_stack.insert(entry);
        }
        self.table.insert(revision.id, revision);
    }

    pub(crate) fn remove(&mut self, id: RevisionId) {
        if let Some(entry) = self.table.remove(&id).as_deref().and_then(stack_entry) {
            self.removals.remove(&entry);
            self.by_stack.remove(&entry);
        }
    }
}

fn stack_entry(revision: &Revision) -> Option<StackEntry> {
    Some((revision.spec.stack()?.into(), revision.stack_number, revision.at, revision.id))
}

fn entries(stack: &str, numbers: RangeInclusive<u32>) -> RangeInclusive<StackEntry> {
    let (first, last) = numbers.into_inner();
    (stack.into(), first, Timestamp(i64::MIN), FIRST_ID)..=(stack.into(), last, Timestamp(i64::MAX), LAST_ID)
}

impl View {
    /// Returns the revision with this id.
    pub fn revision(&self, id: RevisionId) -> Option<&Arc<Revision>> {
        self.revisions.table.get(&id)
    }

    /// Returns all revisions, ordered by service and number.
    pub fn revisions(&self) -> impl Iterator<Item = &Arc<Revision>> {
        self.revisions.table.rows()
    }

    /// Returns the stored revisions of a service, oldest first, even if it was removed.
    pub fn revisions_of_service(
        &self,
        service: ServiceId,
    ) -> impl DoubleEndedIterator<Item = &Arc<Revision>> {
        self.revisions.table.range(RevisionId { service, ..FIRST_ID }..=RevisionId { service, ..LAST_ID })
    }

    /// Returns the latest stored revision of a service.
    pub fn latest_revision(&self, service: ServiceId) -> Option<&Arc<Revision>> {
        self.revisions_of_service(service).next_back()
    }

    /// Returns the revisions of services that these revisions of a stack have introduced, oldest first.
    pub fn revisions_of_stack<'a>(
        &'a self,
        stack: &str,
        numbers: RangeInclusive<u32>,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<Revision>> + use<'a> {
        self.revisions.by_stack.range(entries(stack, numbers)).filter_map(|(.., id)| self.revision(*id))
    }

    /// Returns the last revision of each removed service of a stack, oldest first.
    pub fn removals_of_stack<'a>(
        &'a self,
        stack: &str,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<Revision>> + use<'a> {
        self.revisions.removals.range(entries(stack, 0..=u32::MAX)).filter_map(|(.., id)| self.revision(*id))
    }

    /// Returns the stacks that have revisions of removed services.
    pub fn stacks_with_removals(&self) -> impl Iterator<Item = &str> {
        let removals = &self.revisions.removals;
        let next = |(stack, ..): &&StackEntry| removals.after(entries(stack, 0..=u32::MAX).end());
        std::iter::successors(removals.first(), next).map(|(stack, ..)| &**stack)
    }
}
