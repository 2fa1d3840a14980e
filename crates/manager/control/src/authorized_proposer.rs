//! The proposer of a client, which authorizes each change in the state on which it is based, and records
//! the revisions of services in the same entry.

use std::ops::Deref;
use std::sync::Arc;

use authorization::{Denied, Operation, Principal};
use consensus::{Proposer, UpdateError};
use orchestrator::revision::Author;
use store::{Change, Key, Object, View};

/// A proposer that refuses the changes which its client may not make.
#[derive(Clone)]
pub(crate) struct AuthorizedProposer {
    pub inner: Proposer,
    /// Absent for clients with full access, and for the daemon itself.
    pub principal: Option<Principal>,
    pub author: Author,
}

impl AuthorizedProposer {
    /// Like [`Proposer::update`].
    pub async fn update<E>(&self, mut decide: impl FnMut(&View) -> Result<Vec<Change>, E>) -> Result<View, E>
    where
        E: From<UpdateError> + From<Denied>,
    {
        let decide = |view: &View| {
            let mut changes = decide(view)?;
            self.authorize_changes(view, &changes)?;
            changes.extend(crate::record_paths(view, &changes));
            let mut changes = self.with_revisions(view, changes);
            changes.extend(crate::release::adjusted_releases(view, &self.author, None, &changes));
            Ok(changes)
        };
        self.inner.update(decide).await
    }

    fn with_revisions(&self, view: &View, mut changes: Vec<Change>) -> Vec<Change> {
        let count = changes.len();
        orchestrator::revision::record(view, &self.author, self.inner.now(), &mut changes);
        // A very large service remains writable, without revisions.
        if changes.len() > count && !self.inner.fits_one_entry(&changes) {
            changes.truncate(count);
            for index in 0..count {
                if let Change::Put(Object::Service(service)) = &mut changes[index] {
                    Arc::make_mut(service).revisions.clear_numbers();
                }
                if let Key::Service(id) = changes[index].key() {
                    changes.extend(orchestrator::revision::discard(view, id));
                }
            }
        }
        changes
    }

    /// Returns a proposer whose changes are recorded as rollbacks.
    pub fn for_rollback(&self) -> Self {
        Self { author: Author { is_rollback: true, ..self.author.clone() }, ..self.clone() }
    }

    /// Like [`Proposer::propose`].
    pub async fn propose(&self, changes: Vec<Change>) -> Result<u64, crate::Error> {
        self.authorize_changes(&self.inner.view(), &changes)?;
        Ok(self.inner.propose(changes).await?)
    }

    pub fn authorize_changes(&self, view: &View, changes: &[Change]) -> Result<(), Denied> {
        changes.iter().try_for_each(|change| self.authorize(view, Operation::Write(change)))
    }

    pub fn authorize(&self, view: &View, operation: Operation<'_>) -> Result<(), Denied> {
        let Some(principal) = &self.principal else { return Ok(()) };
        authorization::authorize(view, principal.find(view)?, operation)
    }
}

/// For reading.
impl Deref for AuthorizedProposer {
    type Target = Proposer;

    fn deref(&self) -> &Proposer {
        &self.inner
    }
}
