//! The proposer of a client, which authorizes each change in the state on which it is based, and records
//! the revisions of services in the same entry.

use std::ops::Deref;

use authorization::{Denied, Operation, Principal};
use consensus::{Proposer, UpdateError};
use orchestrator::revision::Author;
use store::{Change, View};

use crate::size_limit;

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
        E: From<UpdateError> + From<Denied> + From<crate::Error>,
    {
        let decide = |view: &View| {
            let mut changes = decide(view)?;
            self.authorize_changes(view, &changes)?;
            size_limit::check_objects(&changes)?;
            changes.extend(safety::record_paths(view, &changes));
            orchestrator::revision::record(view, &self.author, self.inner.now(), &mut changes);
            changes.extend(release_planner::adjusted_releases(view, &self.author, None, &changes));
            Ok(changes)
        };
        self.inner.update(decide).await
    }

    /// Returns a proposer whose changes are recorded as rollbacks.
    pub fn for_rollback(&self) -> Self {
        Self { author: Author { is_rollback: true, ..self.author.clone() }, ..self.clone() }
    }

    /// Like [`Proposer::propose`].
    pub async fn propose(&self, changes: Vec<Change>) -> Result<u64, crate::Error> {
        self.authorize_changes(&self.inner.view(), &changes)?;
        size_limit::check_objects(&changes)?;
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
