//! The log entry of a deployment: its networks, secrets and configs, its release, and the record of its stack.

use std::sync::Arc;

use model::{NetworkId, Release};
use safety::{abandon_paths, record_deployment};
use store::{Change, View};

use super::{ReleaseRequest, stored};
use crate::{Control, Error, network, size_limit};

impl Control {
    /// Commits a deployment, unless the id of its release exists. A release that follows a success, and neither changes nor
    /// awaits a service, is not stored.
    pub async fn create_release(&self, mut request: ReleaseRequest) -> Result<Arc<Release>, Error> {
        request.validate()?;
        // No service refers to these versions before the release, and a later deployment reuses or removes them.
        for secret in size_limit::take_excess_secrets(&mut request.secrets) {
            self.proposer.update(|_| Ok::<_, Error>(vec![Change::Put(secret.clone().into())])).await?;
        }
        let _routes = self.route_lock.lock().await;
        let mut submitted = None;
        let updated = self.proposer().update(|view| {
            let (release, changes) = self.deployment_changes(view.clone(), &request)?;
            submitted = Some(release);
            Ok::<_, Error>(changes)
        });
        let view = updated.await?;
        Ok(stored(&view, submitted))
    }

    fn deployment_changes(
        &self,
        mut view: View,
        request: &ReleaseRequest,
    ) -> Result<(Release, Vec<Change>), Error> {
        let stack = &request.stack;
        self.authorize_release(&view, stack)?;
        let mut changes = Vec::new();
        if view.release(request.id).is_none() {
            changes = self.apply_objects(&mut view, request)?;
        }
        let mut transaction = self.transaction(&view, Some(request));
        let release = transaction.submit(self.new_release(&view, request), request.running_jobs)?;
        transaction.apply(record_deployment(&transaction.view, stack, &request.record, transaction.now))?;
        if !request.abandoned_paths.is_empty() {
            let change = abandon_paths(&transaction.view, stack, &request.abandoned_paths);
            transaction.apply(Vec::from_iter(change))?;
        }
        changes.extend(transaction.into_changes());
        Ok((release, changes))
    }

    /// Adds the networks, secrets and configs of a deployment to a view, and returns their authorized changes.
    fn apply_objects(&self, view: &mut View, request: &ReleaseRequest) -> Result<Vec<Change>, Error> {
        let mut all: Vec<Change> = Vec::new();
        let mut apply = |view: &mut View, mut changes: Vec<Change>| -> Result<(), Error> {
            self.proposer.authorize_changes(view, &changes)?;
            size_limit::check_objects(&changes)?;
            // Several networks may write the cluster object, which an entry has once.
            changes.retain(|change| all.iter().all(|earlier| earlier.key() != change.key()));
            view.apply(view.index(), self.proposer.now(), changes.clone())?;
            all.extend(changes);
            Ok(())
        };
        for spec in &request.networks {
            let changes = network::create_changes(view, NetworkId::from_bits(rand::random()), spec.clone())?;
            apply(view, changes)?;
        }
        for secret in &request.secrets {
            apply(view, vec![Change::Put(secret.clone().into())])?;
        }
        Ok(all)
    }
}
