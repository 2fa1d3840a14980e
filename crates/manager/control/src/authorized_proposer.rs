//! The proposer of a client, which authorizes each change in the state on which it is based.

use std::ops::Deref;

use authorization::{Denied, Operation, Principal};
use consensus::{Proposer, UpdateError};
use store::{Change, View};

/// A proposer that refuses the changes which its client may not make.
#[derive(Clone)]
pub(crate) struct AuthorizedProposer {
    pub inner: Proposer,
    /// Absent for clients with full access, and for the daemon itself.
    pub principal: Option<Principal>,
}

impl AuthorizedProposer {
    /// Like [`Proposer::update`].
    pub async fn update<E>(&self, mut decide: impl FnMut(&View) -> Result<Vec<Change>, E>) -> Result<View, E>
    where
        E: From<UpdateError> + From<Denied>,
    {
        let decide = |view: &View| {
            let changes = decide(view)?;
            self.authorize_changes(view, &changes)?;
            Ok(changes)
        };
        self.inner.update(decide).await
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
