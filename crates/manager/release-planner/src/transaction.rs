//! The working copy on which releases are decided.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Release, ReleaseKind, Timestamp};
use orchestrator::revision::Author;
use store::{Change, Draft, View};

use super::outcome;
use crate::{Control, Error, RiskFacts};

/// Changes that see the effects of each other, and are committed in one entry.
#[derive(Clone)]
pub(super) struct Transaction {
    control: Control,
    /// The state after the changes. Unlike that of the draft, its objects have their timestamps.
    pub view: View,
    draft: Draft,
    pub now: Timestamp,
    /// Known only while a release is being created.
    pub risk_facts: Arc<BTreeMap<String, RiskFacts>>,
    /// The names of the services that the release whose steps are being decided creates.
    pub created: Arc<[String]>,
}

impl Transaction {
    pub fn new(control: &Control, view: &View) -> Self {
        Self {
            control: control.clone(),
            view: view.clone(),
            draft: Draft::new(view.clone()),
            now: control.proposer.now(),
            risk_facts: Arc::default(),
            created: Arc::default(),
        }
    }

    pub fn apply(&mut self, changes: Vec<Change>) -> Result<(), Error> {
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
    pub fn put(&mut self, mut release: Release) -> Result<(), Error> {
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

    pub fn into_changes(self) -> Vec<Change> {
        self.draft.into_plan().changes
    }

    /// Returns the operations of the user of a release, whoever continues it.
    pub fn control_of(&self, release: &Release) -> Control {
        let author = Author {
            user: release.user.clone(),
            deployment: release.id.to_string(),
            is_deployment: true,
            release: Some(release.id),
            is_rollback: release.kind.restored_number().is_some(),
            restored_stack_number: release.kind.restored_number(),
            stack_number: release.number,
        };
        // It restores only stored specs, and the removal of a user must not leave a stack half deployed.
        let outlasts_user = matches!(release.kind, ReleaseKind::AutomaticRollback { .. })
            && outcome::is_user_removed(&self.view, release);
        let principal = outcome::principal(release).filter(|_| !outlasts_user);
        self.control
            .clone()
            .with_author(author)
            .with_principal(principal)
            .with_accepted_risks(release.accepted_risks.clone())
    }

    /// Refuses changes that the log would refuse.
    pub fn check(&self) -> Result<(), Error> {
        Ok(self.control.proposer.check(self.clone().into_changes())?)
    }
}
