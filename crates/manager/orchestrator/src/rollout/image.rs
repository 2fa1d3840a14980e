//! The images for which an update waits, so that it stops no task whose replacement could not start.

use model::{EndCause, FailureAction, KeeperState, KeptImage, Service, Task, TaskState, UpdateState};
use store::{Env, View};

use super::{config_of, progress};
use crate::service_plan::ServicePlan;

/// An image of an update that no keeper holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AwaitedImage {
    /// The name in the spec.
    pub name: String,
    /// Set once all keepers have failed.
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

/// Returns an image of the current spec that no keeper holds, and that a running task of another version may not have.
/// One that has failed comes first. An image without keepers is not awaited, since no node would report on it.
pub fn awaited_image(view: &View, service: &Service) -> Option<AwaitedImage> {
    if service.spec.mode.is_job() || mutant::is_active("image-not-awaited") {
        return None;
    }
    let awaited = service.spec.task.images().filter_map(|name| {
        let image = view.kept_image(name)?;
        let Copies { holders, is_copying, failure } = Copies::of(view, image);
        let is_awaited = holders.is_empty()
            && (is_copying || failure.is_some())
            && view.tasks_of_service(service.id).any(|task| runs_without(view, service, task, image));
        let mut failure = failure.filter(|_| !is_copying);
        // The holders of a tag are in the error of its resolution.
        if let Some(FetchFailure { message, .. }) = &mut failure
            && !image.last_holders.is_empty()
            && image.is_pinned()
        {
            *message = format!("{message}; it was last on {}", image.last_holders.join(", "));
        }
        is_awaited.then(|| AwaitedImage { name: name.to_owned(), failure })
    });
    awaited.max_by_key(|image| image.failure.is_some())
}

/// Returns `true` while an update has an [`awaited_image`], or needs one whose holders may have failed: they are silent,
/// or the update starts in this pass, at whose end they are asked to confirm their copies.
pub(super) fn must_wait(service_plan: &mut ServicePlan<'_, '_>) -> bool {
    let (view, service) = (service_plan.view(), &*service_plan.service);
    if awaited_image(view, service).is_some() {
        return true;
    }
    let is_started = service_plan.draft.has_changed_version(service);
    let is_unconfirmed = service.spec.task.images().filter_map(|name| view.kept_image(name)).any(|image| {
        let mut holders = image.holders().filter(|node| view.is_node_up(*node)).peekable();
        holders.peek().is_some()
            && (is_started || holders.all(|node| (service_plan.env.silent_since)(node).is_some()))
            && view.tasks_of_service(service.id).any(|task| runs_without(view, service, task, image))
    });
    if is_unconfirmed {
        service_plan.wake_at(service_plan.env.now.plus(Env::SILENCE_POLL));
    }
    is_unconfirmed
}

/// Returns `true` if an update completes although all its tasks fail.
pub(super) fn ignores_failures(service: &Service) -> bool {
    let config = config_of(service);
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

/// Returns `true` for a running task of another version that is not pinned to the image.
fn runs_without(view: &View, service: &Service, task: &Task, image: &KeptImage) -> bool {
    task.spec_version != service.spec_version
        && task.is_live()
        && task.status.state == TaskState::Running
        && !view.is_pinned_to(task, image)
}
