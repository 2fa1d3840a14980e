//! The steps of a restore. Its volumes are created as inactive copies, so that the commit alone decides which data the
//! replicas get. A host directory has no id for that, and is replaced while they are stopped.

use std::time::Duration;

use model::{
    AttemptPhase, CopyAction, CutoverAttempt, CutoverStep, ReplacedCopy, RestoreKind, RestoredVolume, TaskId,
    VolumeAction, VolumeId, VolumeRestore, describe_binding, inactive_name, is_host_directory, replaced_id,
};
use safety::node_name;
use store::View;
use tokio::time::Instant;

use super::record::{Records, is_gone};
use super::restore_plan::{self, new_copies, restore_destination};
use super::{
    POLL_INTERVAL, adoption, check_containers, during_cutover, former_copies, poll_view, random_id,
    restore_history, wait_until_stopped,
};
use crate::volume_bind::refusal;
use crate::volume_operation::Execution;
use crate::{Error, ErrorKind, NewCopy, find};

/// The time in which a service must become ready on an empty volume, to load a dump.
const START_TIMEOUT: Duration = Duration::from_secs(600);
/// The time in which a node must have released a volume whose tasks have ended.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which a failed attempt waits until the replicas have their former copies again.
const REVERT_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy)]
pub(super) struct RestoreSteps<'a> {
    pub execution: &'a Execution,
    pub request: &'a VolumeRestore,
    pub attempt: &'a CutoverAttempt,
}

impl RestoreSteps<'_> {
    /// Executes the phases of a new attempt, or the remaining ones of this one.
    pub(super) async fn advance(
        execution: &Execution,
        request: &VolumeRestore,
        attempt: Option<CutoverAttempt>,
    ) -> Result<(), Error> {
        let (request, mut attempt) = match attempt {
            Some(attempt) => (request.clone(), attempt),
            None => start(execution, request.clone()).await?,
        };
        loop {
            let steps = RestoreSteps { execution, request: &request, attempt: &attempt };
            attempt = match attempt.phase {
                AttemptPhase::Preparing if request.kind == RestoreKind::Create => {
                    return steps.create_copies().await;
                }
                AttemptPhase::Preparing => steps.prepare().await?,
                AttemptPhase::Switching => steps.switch().await?,
                AttemptPhase::Loading => steps.load_dumps().await?,
                AttemptPhase::Committed => return execution.add_notes(steps.rename_copies().await).await,
            };
        }
    }

    /// Creates the new copies, and stops the replicas.
    async fn prepare(self) -> Result<CutoverAttempt, Error> {
        let Self { execution, request, attempt } = self;
        let names = Vec::from_iter(attempt.new_ids.keys().map(String::as_str));
        check_containers(&*execution.nodes, &execution.control.view(), &names, attempt.destination).await?;
        if request.kind != RestoreKind::Revert && !request.is_adoption() {
            self.create_copies().await?;
        }
        execution
            .update(|view, _| restore_plan::begin(view, request, attempt, execution.control.proposer.now()))
            .await?;
        during_cutover(execution, Records(attempt), self.wait_until_released()).await?;
        let next = CutoverAttempt { phase: AttemptPhase::Switching, ..attempt.clone() };
        execution.edit(|operation| operation.attempt = Some(next.clone())).await?;
        Ok(next)
    }

    async fn create_copies(self) -> Result<(), Error> {
        let Execution { control, backups, nodes, .. } = self.execution;
        for (volume, id) in new_copies(self.request, self.attempt) {
            let (copy, name) = (self.new_copy(volume, id), self.initial_name(volume, id));
            if let Some(adoption) = &volume.adoption {
                self.execution.report(CutoverStep::new(&volume.name, &format!("copying {}", adoption.path)));
                nodes.adopt(copy.node, &name, id, adoption).await?;
            } else {
                backups.create(copy, &name, &|step| self.execution.report(step)).await?;
            }
            if !is_host_directory(&name) {
                control.wait_for_report(&name, copy.node, Some(id)).await;
            }
        }
        Ok(())
    }

    async fn wait_until_released(self) -> Result<(), Error> {
        wait_until_stopped(self.execution, Records(self.attempt)).await?;
        if self.request.is_adoption() {
            self.create_copies().await?;
        }
        let start = Instant::now();
        for (RestoredVolume { name, source, .. }, id) in new_copies(self.request, self.attempt) {
            let reported = self
                .execution
                .control
                .view()
                .node(self.attempt.destination)
                .and_then(|it| it.volume(name)?.id);
            let has_final_name = if is_host_directory(name) { source == name } else { reported == Some(id) };
            if self.request.kind == RestoreKind::Revert && has_final_name {
                continue;
            }
            while let Err(error) = self.change_copy(name, id, CopyAction::Check).await {
                if error.kind != ErrorKind::FailedPrecondition || start.elapsed() > RELEASE_TIMEOUT {
                    let message = format!("{} cannot be replaced: {error}", describe_binding(name));
                    return Err(Error::new(error.kind, message));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Replaces the host directories, and binds the replicas to the new copies.
    async fn switch(self) -> Result<CutoverAttempt, Error> {
        let Self { execution, request, attempt } = self;
        // After a long interruption, the replicas run again.
        execution.update(|view, _| Records(attempt).renew(view, execution.control.proposer.now())).await?;
        for (RestoredVolume { name, .. }, id) in new_copies(request, attempt) {
            if is_host_directory(name) {
                let activation = self.change_copy(name, id, CopyAction::Activate);
                during_cutover(execution, Records(attempt), activation).await?;
            }
        }
        let mut next = attempt.clone();
        execution
            .update(|view, operation| {
                let mut changes = restore_plan::commit(view, request, &mut next)?;
                let now = execution.control.proposer.now();
                adoption::complete(view, request, &mut changes, now);
                restore_history::record(view, request, &next, &mut changes, now);
                changes.extend(execution.control.redirect_services(view, request)?);
                operation.attempt = Some(next.clone());
                Ok(changes)
            })
            .await?;
        Ok(next)
    }

    async fn load_dumps(self) -> Result<CutoverAttempt, Error> {
        let Self { execution, request, attempt } = self;
        let load = async {
            for (volume, id) in new_copies(request, attempt) {
                let Some(service) = &volume.dump_service else { continue };
                execution.report(CutoverStep::new(&volume.name, &format!("waiting for service {service}")));
                let views = execution.control.proposer.views();
                let task = poll_view(views, START_TIMEOUT, |view| ready_task(view, service, id)).await?;
                execution
                    .backups
                    .load(self.new_copy(volume, id), task, &|step| execution.report(step))
                    .await?;
            }
            Ok(())
        };
        during_cutover(execution, Records(attempt), load).await.map_err(|error| {
            Error::new(error.kind, format!("{error}; the replicas return to their former data"))
        })?;
        let next = CutoverAttempt { phase: AttemptPhase::Committed, ..attempt.clone() };
        execution
            .update(|view, operation| {
                operation.attempt = Some(next.clone());
                let mut changes = Records(attempt).end(view)?;
                restore_history::record(view, request, &next, &mut changes, execution.control.proposer.now());
                Ok(changes)
            })
            .await?;
        Ok(next)
    }

    /// Gives all copies their final names, and returns notes on the former ones and on undone migrations.
    async fn rename_copies(self) -> Vec<String> {
        let (control, mut notes, mut kept) = (&self.execution.control, Vec::new(), Vec::new());
        for (RestoredVolume { name, .. }, id) in new_copies(self.request, self.attempt) {
            if is_host_directory(name) {
                continue;
            }
            match self.change_copy(name, id, CopyAction::Activate).await {
                Ok(()) => control.wait_for_report(name, self.attempt.destination, Some(id)).await,
                Err(error) => notes.push(format!(
                    "volume {name} is named {} until a task uses it: {error}",
                    inactive_name(name, id)
                )),
            }
        }
        for copy in &self.attempt.replaced {
            kept.extend(self.set_aside(copy).await.map(|present_name| (copy, present_name)));
        }
        notes.extend(restore_history::migration_note(&control.view(), self.request));
        notes.extend(former_copies::describe(&control.view(), &kept));
        let source = self.attempt.replaced.iter().find(|copy| copy.was_bound).map(|copy| copy.node);
        notes.extend(crate::takeover::former_host_note(&control.view(), self.request, source));
        notes
    }

    /// Gives a replaced copy its inactive name if its node answers. Returns its name, unless it does not exist.
    async fn set_aside(self, copy: &ReplacedCopy) -> Option<String> {
        let (ReplacedCopy { name, node, id, .. }, nodes) = (copy, &self.execution.nodes);
        let inactive = inactive_name(name, *id);
        if *node == self.attempt.destination {
            // Nodes report no host directories, so a missing one has counted as replaced.
            let found = self.change_copy(name, *id, CopyAction::Check).await;
            let is_missing = is_host_directory(name) && found.is_err_and(|it| it.kind == ErrorKind::NotFound);
            return (!is_missing).then_some(inactive);
        }
        let view = self.execution.control.view();
        if is_host_directory(name) || is_gone(&view, *node) {
            let is_renamed = view.node(*node).is_some_and(|node| node.volume(&inactive).is_some());
            return Some(if is_renamed { inactive } else { name.clone() });
        }
        let is_renamed = nodes.change_copy(*node, name, *id, CopyAction::Deactivate).await.is_ok()
            || nodes.status(*node, &inactive).await.is_ok_and(|status| status.is_some());
        Some(if is_renamed { inactive } else { name.clone() })
    }

    /// Puts back the host directories that a failed attempt has replaced, before the replicas start. Returns notes on those
    /// for which that fails.
    pub(super) async fn return_directories(self) -> Vec<String> {
        let (node, mut remaining) = (self.attempt.destination, Vec::new());
        for (RestoredVolume { name, .. }, new_id) in new_copies(self.request, self.attempt) {
            if self.attempt.phase != AttemptPhase::Switching || !is_host_directory(name) {
                continue;
            }
            let id = replaced_id(new_id);
            let is_as_before = match self.change_copy(name, id, CopyAction::Check).await {
                Ok(()) => self.change_copy(name, id, CopyAction::Activate).await.is_ok(),
                Err(error) => error.kind == ErrorKind::NotFound,
            };
            if !is_as_before {
                remaining.push(ReplacedCopy {
                    name: name.clone(),
                    node,
                    id,
                    generation: String::new(),
                    was_bound: true,
                });
            }
        }
        let copies = Vec::from_iter(remaining.iter().map(|copy| (copy, inactive_name(&copy.name, copy.id))));
        let replaced =
            remaining.iter().map(|copy| format!("{} may have the content of the backup", copy.name));
        replaced.chain(former_copies::describe(&self.execution.control.view(), &copies)).collect()
    }

    /// Removes the new copies of an aborted attempt that no replica has used. Returns notes on the others.
    pub(super) async fn undo(self) -> Vec<String> {
        let (Execution { control, .. }, mut notes) = (self.execution, Vec::new());
        if self.request.kind == RestoreKind::Revert {
            return notes;
        }
        if self.attempt.phase == AttemptPhase::Loading {
            // The next attempt or command would take the return to the former copies for another operation.
            let has_returned = |view: &View| {
                self.attempt
                    .new_ids
                    .keys()
                    .try_for_each(|it| safety::check_idle(view, it).map_err(Error::from))
            };
            let _is_late = poll_view(control.proposer.views(), REVERT_TIMEOUT, has_returned).await;
        }
        for (volume, id) in new_copies(self.request, self.attempt) {
            notes.extend(self.discard(volume, id).await.unwrap_or_default());
        }
        notes
    }

    async fn discard(self, volume: &RestoredVolume, id: VolumeId) -> Result<Option<String>, Error> {
        let (Execution { control, nodes, .. }, node, name) =
            (self.execution, self.attempt.destination, &volume.name);
        if is_host_directory(name) {
            return self.change_copy(name, id, CopyAction::Deactivate).await.map(|()| None);
        }
        let initial_name = self.initial_name(volume, id);
        let status = nodes.status(node, &initial_name).await?.filter(|status| status.id == id);
        let view = control.linearizable_view().await?;
        if self.attempt.phase == AttemptPhase::Loading {
            // A former copy on this node gets its name back.
            let is_inactive = status.is_some()
                || self.attempt.replaced.iter().any(|it| it.name == *name && it.node == node);
            let (kept, host) = (if is_inactive { &initial_name } else { name }, node_name(&view, node));
            return Ok(Some(format!("the incomplete copy of volume {name} stays on node {host} as {kept}")));
        }
        // A local operation does not learn of a commit whose response was lost.
        let bound = view.volume_binding(name).and_then(|binding| binding.copies.get(&node)?.state.id());
        if let Some(status) = status.filter(|_| bound != Some(id)) {
            nodes.remove(node, &initial_name, &status).await?;
            control.wait_for_report(&initial_name, node, None).await;
        }
        Ok(None)
    }

    /// Returns the name with which a new copy is created.
    fn initial_name(self, volume: &RestoredVolume, id: VolumeId) -> String {
        if self.request.kind == RestoreKind::Create {
            volume.name.clone()
        } else {
            inactive_name(&volume.name, id)
        }
    }

    fn new_copy<'a>(&'a self, volume: &'a RestoredVolume, id: VolumeId) -> NewCopy<'a> {
        NewCopy { backup: &self.request.backup, volume, node: self.attempt.destination, id }
    }

    async fn change_copy(self, name: &str, id: VolumeId, action: CopyAction) -> Result<(), Error> {
        self.execution.nodes.change_copy(self.attempt.destination, name, id, action).await
    }
}

/// Chooses the destination and the ids of the new copies, and stores them.
async fn start(
    execution: &Execution,
    mut request: VolumeRestore,
) -> Result<(VolumeRestore, CutoverAttempt), Error> {
    let view = execution.control.linearizable_view().await?;
    let destination = restore_destination(&view, &request, execution.control.proposer.now())?;
    let notes = restore_plan::add_unsaved(&view, &mut request, destination);
    let new_id = |volume: &RestoredVolume| {
        let is_revert = request.kind == RestoreKind::Revert;
        let id =
            if is_revert { former_copies::find_id(&view, destination, &volume.source)? } else { random_id() };
        Ok((volume.name.clone(), id))
    };
    let new_ids = request.volumes.iter().map(new_id).collect::<Result<_, Error>>()?;
    let attempt = CutoverAttempt {
        id: random_id(),
        phase: AttemptPhase::Preparing,
        destination,
        new_ids,
        replaced: Vec::new(),
    };
    let action = VolumeAction::Restore(request.clone());
    execution
        .edit(|operation| (operation.action, operation.attempt) = (action.clone(), Some(attempt.clone())))
        .await?;
    execution.add_notes(notes).await?;
    Ok((request, attempt))
}

/// Returns a ready task of a service that uses the copy with this id.
pub(super) fn ready_task(view: &View, service: &str, id: VolumeId) -> Result<TaskId, Error> {
    let mut tasks = view.tasks_of_service(find::service(view, service)?.id);
    let ready = tasks
        .find(|task| task.is_live() && task.is_ready() && task.volumes.iter().any(|it| it.id == Some(id)));
    ready
        .map(|task| task.id)
        .ok_or_else(|| refusal(format!("service {service} has not become ready on an empty volume")))
}
