//! The separate writes of `docker stack deploy`. A spec waits until that client has written its dependencies.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{Blocker, Service, ServiceId, ServiceSpec, Wait};
use orchestrator::revision::{self, Event};
use store::{Change, View};

use crate::{Control, Error};

/// The progress of a client that writes each service of a stack once, in any order.
#[derive(Debug, Clone)]
pub struct StackWrites {
    stack: String,
    /// Chosen at the first write.
    deployment: Option<String>,
    written: BTreeSet<String>,
}

/// What the client of [`StackWrites`] does next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteProgress {
    Continues,
    /// It writes nothing else. Its files need not have all services of the stack.
    Ended,
    /// It was interrupted, or gives up since a write was refused.
    Failed,
}

impl StackWrites {
    /// The longest wait for the client, which cancels a waiting spec even if the manager of that client has failed.
    pub const TIMEOUT: Duration = Duration::from_secs(300);

    /// Creates the progress before the first write.
    pub fn new(stack: String) -> Self {
        Self { stack, deployment: None, written: BTreeSet::new() }
    }

    /// Returns the operations that write a spec as part of this deployment, or `None` if it is no part of it.
    pub fn add(&mut self, control: &Control, spec: &ServiceSpec) -> Option<Control> {
        let (view, mut control) = (control.view(), control.clone());
        let author = &mut control.proposer.author;
        let is_part = !author.is_deployment
            && spec.stack() == Some(self.stack.as_str())
            && self.written.insert(spec.name.clone());
        if !is_part {
            return None;
        }
        let id = self.deployment.get_or_insert_with(|| deployment_id(&view, &self.stack, &author.deployment));
        (author.deployment, author.is_deployment) = (id.clone(), true);
        control.stack_writes = Some(Arc::new(self.clone()));
        Some(control)
    }

    fn lacks_dependency(&self, view: &View, id: ServiceId, spec: &ServiceSpec) -> bool {
        orchestrator::dependencies_in_stack(view, id, spec).iter().any(|name| !self.written.contains(*name))
    }

    fn is_awaited_by(&self, service: &Service) -> bool {
        let wait = service.revisions.wait.as_ref();
        wait.is_some_and(|wait| wait.deadline().is_some() && wait.deployment == self.deployment)
    }
}

/// Returns the id under which `--prune` has removed services, unless the same process has deployed before.
fn deployment_id(view: &View, stack: &str, client: &str) -> String {
    let mut revisions = view.revisions_of_stack(stack, 0..=u32::MAX);
    match client.is_empty() || revisions.any(|it| it.deployment == client && !it.action.is_removal()) {
        true => format!("{client} at {}", view.index()),
        false => client.to_owned(),
    }
}

impl Control {
    /// Returns the wait of this spec for further writes. An edit keeps waiting for the client of a deployment, but not for
    /// a running job, which it can therefore stop.
    pub(crate) fn client_wait(&self, view: &View, service: &Service, spec: &ServiceSpec) -> Option<Wait> {
        let wait_for = |deployment: String, deadline| {
            let blockers = orchestrator::client_blockers(view, service, spec, &deployment, deadline);
            (!blockers.is_empty()).then(|| Wait { blockers, deployment: Some(deployment), ..Wait::default() })
        };
        if let Some(writes) = &self.stack_writes {
            let deadline = self.proposer.now().plus(StackWrites::TIMEOUT);
            let deadline = writes.lacks_dependency(view, service.id, spec).then_some(deadline);
            return wait_for(self.proposer.author.deployment.clone(), deadline);
        }
        if self.is_deployment() {
            return None;
        }
        let [old, new] =
            [service.requested_spec(), spec].map(|it| it.labels.get(revision::STACK_IMAGE_LABEL));
        let (deployment, deadline) = match &service.revisions.wait {
            Some(wait @ Wait { deployment: Some(deployment), .. }) => (deployment.clone(), wait.deadline()),
            // Only a deployment changes this label. A proxy may have sent its other requests on other connections.
            Some(_) | None if new.is_some() && old != new => (format!("write at {}", view.index()), None),
            Some(_) | None => return None,
        };
        if deadline.is_none() && orchestrator::skipped_migration(view, service, spec, &deployment).is_none() {
            return None;
        }
        wait_for(deployment, deadline)
    }

    /// Ends the waits that need no further write of the client. After a failure, their specs never start.
    pub async fn end_client_waits(&self, writes: &StackWrites, progress: WriteProgress) -> Result<(), Error> {
        let view = self.view();
        let is_due = |service: &&Arc<Service>| {
            writes.is_awaited_by(service)
                && (progress != WriteProgress::Continues
                    || !writes.lacks_dependency(&view, service.id, service.requested_spec()))
        };
        let due: Vec<ServiceId> =
            view.services_of_stack(&writes.stack).filter(is_due).map(|it| it.id).collect();
        // The writes that have begun the waits were authorized.
        let proposer = self.proposer();
        for id in due {
            let decide = |view: &View| -> Result<Vec<Change>, Error> {
                let Some(service) = view.service(id).filter(|it| writes.is_awaited_by(it)) else {
                    return Ok(Vec::new());
                };
                if progress == WriteProgress::Failed {
                    return Ok(revision::cancel(view, revision::requested(view, service), proposer.now()));
                }
                // Without their deadline, the next plan replaces them.
                let blockers = service.revisions.wait.iter().flat_map(|wait| wait.blockers.clone());
                let event =
                    Event::Blocked(blockers.map(|blocker| Blocker { deadline: None, ..blocker }).collect());
                Ok(vec![Change::Put(self.transition(view, service, event).into())])
            };
            proposer.update(decide).await?;
        }
        Ok(())
    }
}
