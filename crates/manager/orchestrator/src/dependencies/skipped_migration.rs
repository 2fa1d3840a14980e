//! A new image from `docker stack deploy` whose migration has not got it.
//!
//! The files may lack the migration, the client may have been interrupted, or it may still write it on another
//! connection. The update therefore waits for a limited time, and is then cancelled.

use std::time::Duration;

use model::{Condition, RecordedRisk, Risk, RiskFinding, Service, ServiceId, ServiceSpec, Timestamp};
use store::{Draft, ServiceExtent, Touched, View};

use super::graph;
use crate::revision::{self, STACK_IMAGE_LABEL};

/// The time for which an update waits for the write of its migration.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a migration that has shared the image which this spec replaces, and that the deployment has not written.
pub fn skipped_migration<'a>(
    view: &'a View,
    service: &Service,
    spec: &'a ServiceSpec,
    deployment: &str,
) -> Option<&'a Service> {
    let (name, image) = (service.spec.labels.get(STACK_IMAGE_LABEL)?, &service.spec.task.container.image);
    let is_accepted = Risk::accepted_in(&spec.labels).contains(&Risk::SkippedMigration);
    if is_accepted || spec.mode.is_job() || spec.task.container.image == *image {
        return None;
    }
    let edges = graph::edges(view, service.id, spec);
    let unwritten = edges.iter().filter(|edge| {
        edge.dependency.condition == Condition::Completed && !super::is_written_by(view, edge, deployment)
    });
    unwritten.filter_map(|edge| edge.target).find(|job| {
        let job = job.requested_spec();
        job.stack() == spec.stack()
            && job.schedule().is_none()
            && job.labels.get(STACK_IMAGE_LABEL) == Some(name)
            && job.task.container.image == *image
    })
}

/// Returns `true` if a service depends on the completion of one with the image of this spec.
pub fn has_migration_with_image(view: &View, id: ServiceId, spec: &ServiceSpec) -> bool {
    graph::edges(view, id, spec).iter().any(|edge| {
        edge.dependency.condition == Condition::Completed
            && edge.target.is_some_and(|job| job.spec.task.container.image == spec.task.container.image)
    })
}

/// Returns the deadline of an update that still waits for a skipped migration. At that time it records the risk, and
/// cancels the update.
pub(super) fn plan(draft: &mut Draft, id: ServiceId, now: Timestamp) -> Option<Timestamp> {
    let view = draft.view();
    let service = view.service(id)?;
    let pending = service.pending_update().filter(|pending| !pending.has_ended())?;
    let job =
        &skipped_migration(view, service, service.requested_spec(), pending.deployment.as_ref()?)?.spec.name;
    let deadline = pending.since.plus(WRITE_TIMEOUT);
    if now < deadline {
        draft.wake_at(deadline, Touched::for_service(id, ServiceExtent::Whole));
        return Some(deadline);
    }
    let text = format!("it was deployed with a new image, but its migration {job} has the previous one");
    let finding = RiskFinding::new(Risk::SkippedMigration, text, "deploy the stack with both services");
    let record = RecordedRisk { finding, settings: service.requested_spec().task.container.image.clone() };
    let (requested, mut next) = (revision::requested(view, service), Service::clone(service));
    next.recorded_risks.retain(|it| *it != record);
    next.recorded_risks.push(record);
    draft.put(next);
    let changes = revision::cancel(draft.view(), requested, now);
    revision::apply(draft, changes);
    None
}
