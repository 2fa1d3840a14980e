//! The version that a slot gets, and keeps, when something other than a rollout changes its tasks.
//!
//! While there is a [protected version](ServicePlan::protected_version), only a running rollout moves a slot to the current one.

use std::sync::Arc;

use model::{
    FailureAction, RevisionId, RevisionState, Service, SpecVersion, Task, TaskState, TaskTemplateId,
    UpdateState,
};

use crate::service_plan::ServicePlan;
use crate::slots::{Slot, SlotKey};
use crate::{graceful_drain, restart, rollout};

impl Slot {
    /// Returns the desired tasks on which the slot relies: those of the protected version if it has any, and otherwise all.
    /// One that only starts beside a still earlier version does not count.
    pub(crate) fn primary_tasks(&self, protected: Option<SpecVersion>) -> impl Iterator<Item = &Arc<Task>> {
        let is_primary = |version: &SpecVersion| {
            let has_earlier =
                self.desired_tasks().any(|task| task.spec_version < *version && task.is_ready());
            self.desired_tasks()
                .any(|task| task.spec_version == *version && (task.is_ready() || !has_earlier))
        };
        let version = protected.filter(is_primary);
        self.desired_tasks().filter(move |task| version.is_none_or(|version| task.spec_version == version))
    }

    /// Returns `true` if a task of this version should run.
    pub(crate) fn has_version(&self, version: SpecVersion) -> bool {
        self.desired_tasks().any(|task| task.spec_version == version)
    }
}

impl ServicePlan<'_, '_> {
    /// Returns the last good version while the current one is unproven or cancelled, or has failed with a request check.
    pub(crate) fn protected_version(&self) -> Option<SpecVersion> {
        let (view, service) = (self.view(), &*self.service);
        let is_checked = || rollout::has_request_check(view, service);
        let old =
            || view.tasks_of_service(service.id).filter(|task| task.spec_version != service.spec_version);
        let is_untrusted = match service.update_status.as_ref().map(|status| status.state) {
            // The update is about to start. Without a request check, replicas that the same write adds get its version.
            None => {
                let has_versions = view.templates_of_service(service.id).nth(1).is_some();
                has_versions && is_checked() && old().any(|task| !task.desired_state.is_stop())
            }
            Some(UpdateState::Updating) => {
                // A version that had ended before the update serves nobody.
                let started_at = service.update_status.as_ref().and_then(|status| status.started_at);
                let was_running = |task: &Task| {
                    !task.status.state.is_terminal() || Some(task.meta.updated_at) >= started_at
                };
                !service.is_awaiting_dependencies()
                    && service.rollout_policy().failure_action != FailureAction::Continue
                    && service.current_verdict().is_none_or(|it| it.state.is_pending() || it.fails_update)
                    && old().any(|task| {
                        task.desired_state < TaskState::Remove && (was_running(task) || is_checked())
                    })
            }
            Some(UpdateState::Paused) => {
                let id = service.revisions.active.map(|number| RevisionId { service: service.id, number });
                // No verdict is needed, so a plain TCP port counts too.
                is_checked()
                    || service.spec.is_proxied() && rollout::is_check_enabled(service)
                    || service.is_version_rejected(service.spec_version)
                    || id
                        .and_then(|id| view.revision(id))
                        .is_some_and(|it| it.state == RevisionState::Cancelled)
            }
            Some(
                UpdateState::Completed
                | UpdateState::RollbackStarted
                | UpdateState::RollbackPaused
                | UpdateState::RollbackCompleted,
            ) => false,
        };
        if !is_untrusted
            || service.spec.mode.is_job()
            || self.has_handed_over_data() && !self.are_files_reverted()
        {
            return None;
        }
        let is_good = |version: &SpecVersion| {
            *version != service.spec_version && !service.is_version_rejected(*version)
        };
        let target = service.revisions.before_update().map(|target| target.version);
        target.filter(is_good).or_else(|| self.serving_version(UpdateState::Paused).filter(is_good))
    }

    /// Returns `true` if the current version alone has the data of a slot. It may have converted that data, so that only a
    /// rollback starts an earlier version there.
    fn has_handed_over_data(&self) -> bool {
        let current = self.service.spec_version;
        self.view().template(self.service.template_id()).is_some_and(|template| !template.is_stateless())
            && self.slots.iter().any(|(_, slot)| {
                slot.newest().is_some_and(|task| task.spec_version == current)
                    && slot.desired_tasks().all(|task| task.spec_version == current)
            })
    }

    /// Returns `true` if a paused update has brought new project files but no new image. These are taken back, so that any
    /// restart runs the earlier program.
    fn are_files_reverted(&self) -> bool {
        let service = &*self.service;
        let is_paused =
            service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::Paused);
        service.revisions.before_update().is_some_and(|earlier| {
            let template = TaskTemplateId { service: service.id, version: earlier.version };
            is_paused
                && earlier.spec.task.container.image == service.spec.task.container.image
                && rollout::has_other_project_files(self.view(), service, template)
        })
    }

    /// Returns the version for a task that no rollout creates.
    pub(crate) fn version_for(&self, key: SlotKey) -> SpecVersion {
        let (current, slot) = (self.service.spec_version, self.slots.get(key));
        let desired = || slot.into_iter().flat_map(Slot::desired_tasks);
        let newest = slot.and_then(Slot::newest);
        let attempt = newest.filter(|task| task.spec_version == current);
        if let Some(protected) = self.protected_version() {
            // A repeated attempt displaces no good task, and a running update has to count its failures.
            let is_repeated =
                attempt.is_some_and(|attempt| match desired().find(|task| task.spec_version == protected) {
                    Some(good) => {
                        !self.evictions.contains_key(&good.id)
                            && !restart::needs_replacement(self.view(), good)
                    }
                    None => self.service.is_updating() && attempt.has_ended_by_itself(),
                });
            return if is_repeated { current } else { protected };
        }
        let earlier = match self.service.update_status.as_ref().map(|status| status.state) {
            Some(state) if state.is_paused() => {
                let moving = desired().filter(|task| graceful_drain::starts_first(self.view(), task));
                let was_placed = || {
                    let mut tasks = self.view().tasks_of_service(self.service.id);
                    tasks.any(|task| task.spec_version == current && task.status.state >= TaskState::Assigned)
                };
                let needs_serving = rollout::keeps_old_version(&self.service) && desired().next().is_none()
                    || attempt.is_none() && (self.service.spec.replicas().is_some() || !was_placed())
                    || attempt.is_some_and(|task| {
                        task.status.state < TaskState::Assigned && task.desired_state.is_stop()
                    });
                match moving.min_by_key(|task| task.meta.created_at) {
                    Some(task) => Some(task.spec_version),
                    None if needs_serving => self.serving_version(state),
                    None => self.version_without_image(key, state),
                }
            }
            Some(state) => self.version_without_image(key, state),
            // The task may end before the update has a status.
            None if newest.is_some_and(|task| task.status.state.is_terminal()) => {
                self.version_without_image(key, UpdateState::Updating)
            }
            None => None,
        };
        earlier.unwrap_or(current)
    }

    /// Returns the serving version for a slot that has it, while the image of the current one is missing. A rollback in
    /// progress does not restart the version that has failed.
    fn version_without_image(&self, key: SlotKey, state: UpdateState) -> Option<SpecVersion> {
        let slot = self.slots.get(key)?;
        let last = slot.newest().filter(|task| task.spec_version != self.service.spec_version)?;
        let is_kept = state != UpdateState::RollbackStarted
            && rollout::lacks_image_for(self, last)
            && restart::can_restart(self.view(), slot, last)
            && self.serving_version(state) == Some(last.spec_version);
        is_kept.then_some(last.spec_version)
    }

    /// Returns the version of the oldest ready task, since the previous version may have failed too.
    fn serving_version(&self, state: UpdateState) -> Option<SpecVersion> {
        let Service { id, spec_version, revisions, .. } = &*self.service;
        let ready = self.view().tasks_of_service(*id).filter(|task| task.is_live() && task.is_ready());
        let accepted = ready.filter(|task| !self.service.is_version_rejected(task.spec_version));
        let oldest = accepted.min_by_key(|task| task.meta.created_at).map(|task| task.spec_version);
        if state == UpdateState::RollbackPaused {
            return oldest;
        }
        oldest
            .filter(|version| version != spec_version)
            .or(revisions.before_update().map(|target| target.version))
    }
}
