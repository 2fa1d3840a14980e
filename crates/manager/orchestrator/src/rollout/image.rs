//! The images for which an update waits, so that it stops no task whose replacement could not start.

use std::collections::BTreeSet;

use model::{EndCause, FailureAction, KeeperState, KeptImage, NodeId, Service, Task, TaskState, UpdateState};
use store::{Env, NodeGroup, View};

use super::progress;
use crate::service_plan::ServicePlan;

/// An image of an update that is not available.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AwaitedImage {
    /// The name in the spec.
    pub name: String,
    /// Set once all keepers of a group of nodes have failed, or if no node has its platform.
    pub failure: Option<FetchFailure>,
}

/// The failed attempt of a keeper to get an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchFailure {
    /// The name of the node.
    pub node: String,
    pub message: String,
    pub cause: EndCause,
}

impl FetchFailure {
    /// Returns a phrase with the node, the image and the error.
    pub fn describe(&self, image: &str) -> String {
        format!("node {} cannot get image {image}: {}", self.node, self.message)
    }
}

/// The states of the keepers of an image, without those that are down.
#[derive(Debug, Default)]
pub struct Copies {
    /// The names of the nodes that hold the image.
    pub holders: Vec<String>,
    /// Set if a keeper has yet to report its first attempt.
    pub is_copying: bool,
    pub failure: Option<FetchFailure>,
}

impl Copies {
    pub fn of(view: &View, image: &KeptImage) -> Self {
        let mut copies = Self::default();
        for (id, state) in &image.keepers {
            let Some(node) = view.node(*id).filter(|_| view.is_node_up(*id)) else { continue };
            match state {
                KeeperState::Wanted => copies.is_copying = true,
                KeeperState::Held => copies.holders.push(node.name()),
                // The error of a keeper without credentials says less.
                KeeperState::Failed { .. }
                    if copies.failure.is_some() && !view.may_run_image(node, image.service, image.id) => {}
                KeeperState::Failed { message, cause } => {
                    copies.failure =
                        Some(FetchFailure { node: node.name(), message: message.clone(), cause: *cause });
                }
            }
        }
        copies
    }
}

/// Returns an image of the current spec that is not available, and that a task of another version may not have.
/// One that has failed comes first.
pub fn awaited_image(view: &View, service: &Service) -> Option<AwaitedImage> {
    let awaited = images_of(view, service).filter_map(|(name, image)| {
        let part = missing_part(view, service, image, |_| true).filter(|_| is_new(view, service, image))?;
        let failure = platform_failure(view, service, image).or_else(|| keeper_failure(view, &part));
        Some(AwaitedImage { name: name.to_owned(), failure })
    });
    awaited.max_by_key(|image| image.failure.is_some())
}

/// Returns `true` while the current spec must not displace the tasks of other versions, since no holder has confirmed one
/// of its images. Silent holders do not count, and none does in the pass that starts an update, at whose end they are
/// asked to confirm their copies.
fn lacks_image(service_plan: &ServicePlan<'_, '_>, restarting: Option<&Task>) -> bool {
    let (view, service) = (service_plan.view(), &*service_plan.service);
    let is_started = service_plan.draft.has_changed_version(service);
    let is_confirmed = |node: NodeId| !is_started && (service_plan.env.silent_since)(node).is_none();
    // A paused update also leaves the old version to tasks that are restarting.
    let is_paused = service.update_status.as_ref().is_some_and(|status| status.state.is_paused());
    images_of(view, service).any(|(_, image)| {
        missing_part(view, service, image, is_confirmed).is_some()
            && (is_paused
                || restarting.is_some_and(|task| runs_without(view, service, task, image))
                || is_new(view, service, image))
    })
}

/// Returns [`lacks_image`] for the successor of a task, which still counts if this pass has stopped it.
pub(crate) fn lacks_image_for(service_plan: &ServicePlan<'_, '_>, last: &Task) -> bool {
    lacks_image(service_plan, service_plan.draft.base().task(last.id).map(|task| &**task))
}

/// Returns [`lacks_image`], and schedules another pass unless the report of a keeper will cause one.
pub(crate) fn must_wait(service_plan: &mut ServicePlan<'_, '_>) -> bool {
    if !lacks_image(service_plan, None) {
        return false;
    }
    let (view, service) = (service_plan.view(), &*service_plan.service);
    let status = service.update_status.as_ref();
    if status.is_none_or(|status| !status.state.is_paused() && awaited_image(view, service).is_none()) {
        service_plan.wake_at(service_plan.env.now.plus(Env::SILENCE_POLL));
    }
    true
}

/// Returns the images for which an update may wait, with their names in the spec.
fn images_of<'a>(view: &'a View, service: &'a Service) -> impl Iterator<Item = (&'a str, &'a KeptImage)> {
    let may_wait = !service.spec.mode.is_job();
    let images = view.kept_images_of(service.template_id(), &service.spec.task);
    images.filter(move |_| may_wait).map(|(name, image)| (name, &**image))
}

/// Returns the image with the keepers of a group of nodes for which an update waits; `None` if the image is available.
///
/// Each group in which a replacement may start needs a holder. The scheduler avoids a group that has failed, so that
/// counts only if it has tasks of the service, or if no other group is left.
fn missing_part(
    view: &View,
    service: &Service,
    image: &KeptImage,
    is_confirmed: impl Fn(NodeId) -> bool,
) -> Option<KeptImage> {
    let mut parts = view.usable_image_by_group(&service.spec.task, image);
    if parts.is_empty() || platform_failure(view, service, image).is_some() {
        return Some(image.clone());
    }
    let is_held = |part: &KeptImage| part.holders().any(&is_confirmed);
    if parts.len() == 1 || parts.values().all(is_held) {
        return parts.into_values().find(|part| !is_held(part));
    }
    let eligible = view.groups_for_spec(&service.spec.task, image);
    if parts.keys().any(|group| eligible.contains(group)) {
        parts.retain(|group, _| eligible.contains(group));
    }
    let has_holder = parts.values().any(is_held);
    let running = view
        .tasks_of_service(service.id)
        .filter(|task| task.is_live() && task.status.state == TaskState::Running);
    let used: BTreeSet<NodeGroup> =
        running.filter_map(|task| Some(NodeGroup::of(image, view.node(task.node?)?))).collect();
    let failed =
        parts.iter().find(|(group, part)| part.has_failed() && used.contains(*group)).map(|(_, part)| part);
    let awaited = parts.values().find(|part| !is_held(part) && !part.has_failed());
    failed.or(awaited).or(parts.values().next().filter(|_| !has_holder)).cloned()
}

/// Returns `true` if a task that runs or restarts may not have the image.
fn is_new(view: &View, service: &Service, image: &KeptImage) -> bool {
    view.tasks_of_service(service.id).any(|task| runs_without(view, service, task, image))
}

/// Returns a failure if all nodes that may run the service have another platform than its image.
fn platform_failure(view: &View, service: &Service, image: &KeptImage) -> Option<FetchFailure> {
    let platforms = &service.spec.task.placement.as_ref()?.platforms;
    let mut refused = None;
    for node in view.nodes().filter(|node| view.may_run_image(node, service.id, image.id)) {
        let Some(description) = &node.description else { continue };
        if platforms.is_empty() || platforms.iter().any(|platform| platform.runs_on(&description.platform)) {
            return None;
        }
        refused = Some((node, &description.platform));
    }
    let (node, platform) = refused?;
    let message =
        format!("unsupported platform: it is not built for {}/{}", platform.os, platform.architecture);
    Some(FetchFailure { node: node.name(), message, cause: EndCause::ImageUnavailable })
}

/// Returns a failure once all keepers have reported.
fn keeper_failure(view: &View, image: &KeptImage) -> Option<FetchFailure> {
    let Copies { is_copying, failure, .. } = Copies::of(view, image);
    let mut failure = failure.filter(|_| !is_copying)?;
    // The holders of a tag are in the error of its resolution.
    if image.is_pinned() && !image.last_holders.is_empty() {
        failure.message = format!("{}; it was last on {}", failure.message, image.last_holders.join(", "));
    }
    Some(failure)
}

/// Returns `true` if an update completes although all its tasks fail.
pub(super) fn ignores_failures(service: &Service) -> bool {
    let config = service.rollout_policy();
    config.failure_action == FailureAction::Continue || config.max_failure_ratio >= 1.0
}

/// Returns `true` if an update has completed without an image that is available now. It starts again, since skipped
/// slots would be updated all at once.
pub(super) fn has_arrived_late(service_plan: &ServicePlan<'_, '_>) -> bool {
    let (view, service) = (service_plan.view(), &*service_plan.service);
    service
        .update_status
        .as_ref()
        .is_some_and(|status| status.state == UpdateState::Completed && status.image_error.is_some())
        && service_plan.slots.iter().any(|(_, slot)| progress::is_dirty(slot, service))
        && awaited_image(view, service).is_none()
}

/// Returns `true` for a task of another version that runs or restarts, and is not pinned to the image.
fn runs_without(view: &View, service: &Service, task: &Task, image: &KeptImage) -> bool {
    task.spec_version != service.spec_version
        && !task.desired_state.is_stop()
        && (task.status.state == TaskState::Running || can_start(view, service, task))
        && !view.is_pinned_to(task, image)
}

/// Returns `true` if the version of a task may get its images, and is not the one that a rollback abandons.
fn can_start(view: &View, service: &Service, task: &Task) -> bool {
    !service.is_awaiting_dependencies()
        && service.update_status.as_ref().is_none_or(|status| status.state != UpdateState::RollbackStarted)
        && view.template(task.template_id()).is_some_and(|template| {
            view.kept_images_of(template.id, &template.task).all(|(_, image)| !image.has_failed())
        })
}
