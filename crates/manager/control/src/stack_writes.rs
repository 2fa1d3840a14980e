//! The separate writes of `docker stack deploy`. A spec is held until that client has written its dependencies.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{DeploymentHold, FormatVersion, Service, ServiceId, ServiceSpec};
use orchestrator::revision;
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
    /// The longest wait for the client, which cancels a held spec even if the manager of that client has failed.
    pub const TIMEOUT: Duration = Duration::from_secs(300);

    /// Creates the progress before the first write.
    pub fn new(stack: String) -> Self {
        Self { stack, deployment: None, written: BTreeSet::new() }
    }

    /// Returns the operations that write a spec as part of this deployment, or `None` if it is no part of it.
    pub fn add(&mut self, control: &Control, spec: &ServiceSpec) -> Option<Control> {
        let (view, mut control) = (control.view(), control.clone());
        let author = &mut control.proposer.author;
        let is_part = view.format() >= FormatVersion::V5
            && !author.is_deployment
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
        service
            .hold
            .as_ref()
            .is_some_and(|it| it.until.is_some() && Some(&it.deployment) == self.deployment.as_ref())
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
    /// Returns the hold of a service after a write of this spec. An edit keeps waiting for the client of a deployment,
    /// but not for a running job, which it can therefore stop.
    pub(crate) fn hold(
        &self,
        view: &View,
        service: &Service,
        spec: &ServiceSpec,
    ) -> Option<Box<DeploymentHold>> {
        let author = &self.proposer.author;
        let Some(writes) = &self.stack_writes else {
            if author.is_deployment || view.format() < FormatVersion::V5 {
                return None;
            }
            // Only a deployment changes this label. A proxy may have sent its other requests on other connections.
            let [old, new] =
                [service.requested_spec(), spec].map(|it| it.labels.get(revision::STACK_IMAGE_LABEL));
            let unrecognized = (new.is_some() && old != new).then(|| {
                Box::new(DeploymentHold { deployment: format!("write at {}", view.index()), until: None })
            });
            return service.hold.clone().or(unrecognized).filter(|hold| {
                hold.until.is_some()
                    || orchestrator::skipped_migration(view, service, spec, &hold.deployment).is_some()
            });
        };
        let deadline = self.proposer.now().plus(StackWrites::TIMEOUT);
        let until = writes.lacks_dependency(view, service.id, spec).then_some(deadline);
        Some(Box::new(DeploymentHold { deployment: author.deployment.clone(), until }))
    }

    /// Ends the holds that need no further write of the client. After a failure, their specs never start.
    pub async fn end_holds(&self, writes: &StackWrites, progress: WriteProgress) -> Result<(), Error> {
        let view = self.view();
        let is_due = |service: &&Arc<Service>| {
            writes.is_awaited_by(service)
                && (progress != WriteProgress::Continues
                    || !writes.lacks_dependency(&view, service.id, service.requested_spec()))
        };
        let due: Vec<ServiceId> =
            view.services_of_stack(&writes.stack).filter(is_due).map(|it| it.id).collect();
        // The writes that have begun the holds were authorized.
        let proposer = self.proposer();
        for id in due {
            let decide = |view: &View| -> Result<Vec<Change>, Error> {
                let Some(service) = view.service(id).filter(|it| writes.is_awaited_by(it)) else {
                    return Ok(Vec::new());
                };
                if progress == WriteProgress::Failed {
                    return Ok(revision::cancel(view, revision::requested(view, service), proposer.now()));
                }
                let hold = service.hold.clone().map(|hold| Box::new(DeploymentHold { until: None, ..*hold }));
                Ok(vec![Change::Put(Service { hold, ..Service::clone(service) }.into())])
            };
            proposer.update(decide).await?;
        }
        Ok(())
    }
}
