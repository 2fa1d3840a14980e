//! The steps of a move.
//!
//! Before the commit, the binding records the new copy as obsolete, and after it the original. A later move of the volume
//! thus finds the copies on nodes that were down when this one ended.

use std::time::Duration;

use model::{AttemptPhase, CutoverAttempt, CutoverStep, NodeId, ReplacedCopy, VolumeId};
use safety::node_name;
use store::View;
use tokio::time::Instant;

use super::former_copies::moved_id;
use super::move_plan::{self, MovePlan, Users, lost_error};
use super::record::{Records, changed_error};
use super::{POLL_INTERVAL, check_containers, during_cutover, in_use_error, random_id, wait_until_stopped};
use crate::volume_bind::refusal;
use crate::volume_operation::Execution;
use crate::{CopyRemoval, CopyStatus, CopyTransfer, Error, ErrorKind, Transfer, TransferRound};

/// The second round sends what was written during the first, which may take hours.
const PRECOPY_ROUNDS: usize = 2;
/// The time after which the last round of a volume is given up, so that its replicas run again.
const LAST_ROUND_TIMEOUT: Duration = Duration::from_secs(600);
/// The time for which the removal of the original waits for its readers. The leader cancels a backup after the commit.
const READER_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct MoveSteps<'a> {
    pub execution: &'a Execution,
    pub route: Transfer,
}

impl MoveSteps<'_> {
    /// Moves a volume, or finishes a committed attempt.
    pub(super) async fn advance(&self, name: &str, committed: Option<CutoverAttempt>) -> Result<(), Error> {
        if let Some(attempt) = committed {
            return self.remove_originals(&attempt).await;
        }
        let control = &self.execution.control;
        let view = control.linearizable_view().await?;
        match move_plan::plan(&view, name, self.route, control.proposer.now())? {
            MovePlan::CleanUp(names) => {
                for name in &names {
                    self.clean_up(&view, name).await?;
                }
                Ok(())
            }
            MovePlan::Cutover(names) => {
                let attempt = self.start(&view, names).await?;
                self.precopy(&view, &attempt).await?;
                // The target may have evicted an image to make room for the volumes.
                self.ensure_images(&attempt.replaced).await?;
                self.remove_originals(&self.cut_over(attempt).await?).await
            }
        }
    }

    async fn start(&self, view: &View, names: Vec<String>) -> Result<CutoverAttempt, Error> {
        let Transfer { source, target } = self.route;
        let mut replaced = Vec::new();
        let needed_bytes = self.execution.nodes.space(source, &names).await.used_bytes.values().sum::<u64>();
        for name in names {
            let CopyStatus { id, generation, .. } = self.check_source(view, &name).await?;
            if let Some(leftover) = view.volume_binding(&name).and_then(|it| it.obsolete.get(&target)) {
                self.remove_leftover(&name, target, *leftover).await?;
            }
            if self.execution.nodes.status(target, &name).await?.is_some() {
                let target = node_name(view, target);
                return Err(refusal(format!(
                    "node {target} already has a volume {name}: remove it there first"
                )));
            }
            replaced.push(ReplacedCopy { name, node: source, id, generation, was_bound: false });
        }
        self.check_room(view, needed_bytes).await?;
        self.ensure_images(&replaced).await?;
        // The images may have taken the room.
        self.check_room(view, needed_bytes).await?;
        let new_ids = replaced.iter().map(|copy| (copy.name.clone(), moved_id(&copy.name))).collect();
        let attempt = CutoverAttempt {
            id: random_id(),
            phase: AttemptPhase::Preparing,
            destination: target,
            new_ids,
            replaced,
        };
        self.execution.edit(|operation| operation.attempt = Some(attempt.clone())).await?;
        Ok(attempt)
    }

    async fn check_room(&self, view: &View, needed_bytes: u64) -> Result<(), Error> {
        let free_bytes = self.execution.nodes.space(self.route.target, &[]).await.free_bytes;
        let reason = move_plan::lack_of_room(view, self.route.target, needed_bytes, free_bytes);
        reason.map_or(Ok(()), |reason| Err(refusal(reason)))
    }

    async fn ensure_images(&self, copies: &[ReplacedCopy]) -> Result<(), Error> {
        let report = |step| self.execution.report(step);
        for copy in copies {
            self.execution.nodes.ensure_images(&copy.name, self.route, &report).await?;
        }
        Ok(())
    }

    async fn check_source(&self, view: &View, name: &str) -> Result<CopyStatus, Error> {
        let (nodes, source) = (&*self.execution.nodes, self.route.source);
        let original = self.source_status(name).await?;
        if original.has_mount_options {
            return Err(move_plan::mount_options_error(name));
        }
        let bound = view.volume_binding(name).and_then(|binding| binding.copies.get(&source)?.state.id());
        if bound.is_some_and(|id| id != original.id) {
            return Err(lost_error(view, name, source));
        }
        // Even a stopped container prevents the removal of the original.
        if let Some(container) = nodes.containers(source, name).await?.iter().find(|it| it.task.is_none()) {
            return Err(in_use_error(view, name, source, &container.name, "remove that container first"));
        }
        check_containers(nodes, view, &[name], source).await?;
        Ok(original)
    }

    async fn precopy(&self, view: &View, attempt: &CutoverAttempt) -> Result<(), Error> {
        let (nodes, report) = (&self.execution.nodes, |step| self.execution.report(step));
        for transfer in self.transfers(attempt) {
            if let Some(standby) = view.usable_standby(&transfer.name, self.route.source)
                && standby.node == self.route.target
            {
                nodes.transfer(&transfer, TransferRound::Seed(standby.id), &report).await?;
            }
        }
        for _ in 0..PRECOPY_ROUNDS {
            for transfer in self.transfers(attempt) {
                nodes.transfer(&transfer, TransferRound::Precopy, &report).await?;
            }
        }
        Ok(())
    }

    /// Stops the replicas, copies the last changes, and returns the committed attempt.
    async fn cut_over(&self, mut attempt: CutoverAttempt) -> Result<CutoverAttempt, Error> {
        let execution = self.execution;
        execution
            .update(|view, _| move_plan::begin(view, &mut attempt, execution.control.proposer.now()))
            .await?;
        let mut committed = CutoverAttempt { phase: AttemptPhase::Committed, ..attempt.clone() };
        let copy_stopped = async {
            wait_until_stopped(execution, Records(&attempt)).await?;
            for (transfer, original) in self.transfers(&attempt).iter().zip(&mut committed.replaced) {
                original.generation = self.copy_last_changes(transfer).await?;
            }
            Ok(())
        };
        during_cutover(execution, Records(&attempt), copy_stopped).await?;
        execution
            .update(|view, operation| {
                operation.attempt = Some(committed.clone());
                move_plan::commit(view, &committed)
            })
            .await?;
        Ok(committed)
    }

    /// Creates the new copy, and returns the generation of the original that it equals.
    async fn copy_last_changes(&self, transfer: &CopyTransfer) -> Result<String, Error> {
        let (Execution { control, nodes, .. }, name) = (self.execution, &transfer.name);
        let original = self.wait_until_unused(name).await?;
        let report = |step| self.execution.report(step);
        limit_last_round(name, LAST_ROUND_TIMEOUT, nodes.transfer(transfer, TransferRound::Last, &report))
            .await?;
        control.wait_for_report(name, self.route.target, Some(transfer.new_id)).await;
        let copy = nodes.status(self.route.target, name).await?;
        if original.id != transfer.original || copy.is_none_or(|copy| copy.id != transfer.new_id) {
            return Err(changed_error(name));
        }
        if self.source_status(name).await? != original {
            return Err(refusal(format!(
                "volume {name} was used while it was copied, and stays on node {}: stop what uses it, and try again",
                self.node_name(self.route.source)
            )));
        }
        Ok(original.generation)
    }

    /// Waits for tasks that are being stopped, and removes their containers. Returns the status of the source from a
    /// time after which nothing had it in use.
    async fn wait_until_unused(&self, name: &str) -> Result<CopyStatus, Error> {
        let (Execution { control, nodes, .. }, source) = (self.execution, self.route.source);
        let start = Instant::now();
        let mut timeout = Duration::ZERO;
        loop {
            let status = self.source_status(name).await?;
            let containers = nodes.containers(source, name).await?;
            let view = control.linearizable_view().await?;
            let users = Users::of(&view, name, source, &containers);
            timeout = timeout.max(users.stop_timeout());
            let is_late = start.elapsed() > timeout;
            if !users.active.is_empty() || is_late {
                users.check(&view, name, source)?;
            }
            let mut is_removing = false;
            for container in &users.ended {
                match nodes.remove_container(source, container).await {
                    // The node may be removing it itself.
                    Err(error) if error.kind == ErrorKind::FailedPrecondition && !is_late => {
                        is_removing = true
                    }
                    removed => removed?,
                }
            }
            // The end of the last user may have changed the generation.
            let is_unused =
                users.stopping.is_empty() && !is_removing && self.source_status(name).await? == status;
            if is_unused || is_late {
                return Ok(status);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn remove_originals(&self, attempt: &CutoverAttempt) -> Result<(), Error> {
        let mut result = Ok(());
        for original in &attempt.replaced {
            result = result.and(self.remove_original(original).await);
        }
        result
    }

    async fn remove_original(&self, original: &ReplacedCopy) -> Result<(), Error> {
        let (name, source, target) =
            (&original.name, self.node_name(self.route.source), self.node_name(self.route.target));
        self.execution.report(CutoverStep::new(name, "removing the original"));
        let removal = self.remove_after_readers(original).await.map_err(|cause| {
            let message = format!(
                "volume {name} was copied to node {target}, but may still be on node {source}: {cause}; repeat the command"
            );
            Error::new(cause.kind, message)
        })?;
        // A refused original is forgotten too: it may have newer data, which no repetition must remove.
        self.forget(name, original.node, original.id).await?;
        match removal {
            CopyRemoval::Removed => Ok(()),
            CopyRemoval::Refused => Err(refusal(format!(
                "volume {name} was moved to node {target}, but the original on node {source} was kept: a container has \
                 used it since, or a file system is mounted in it. It may have newer files; compare the two copies, and \
                 remove one"
            ))),
        }
    }

    /// Removes the original once nothing reads it. It is refused only if it may have been written to.
    async fn remove_after_readers(&self, original: &ReplacedCopy) -> Result<CopyRemoval, Error> {
        let ReplacedCopy { name, node, id, generation, .. } = original;
        let copied = CopyStatus { id: *id, generation: generation.clone(), has_mount_options: false };
        let start = Instant::now();
        while self.remove_unbound(name, *node, &copied).await? == CopyRemoval::Refused {
            let has_container = !self.execution.nodes.containers(*node, name).await?.is_empty();
            let is_bound = is_bound(&self.execution.control.view(), name, *node);
            if has_container || is_bound || self.source_status(name).await? != copied {
                return Ok(CopyRemoval::Refused);
            }
            if start.elapsed() > READER_TIMEOUT {
                return Err(refusal(
                    "a backup or an export reads it, or a file system is mounted in it".to_owned(),
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(CopyRemoval::Removed)
    }

    /// Removes the new copies of an attempt that has not been committed.
    pub(super) async fn undo(&self, attempt: &CutoverAttempt) {
        for transfer in self.transfers(attempt) {
            self.execution.nodes.cancel_transfer(&transfer).await;
            // What remains after an error is recorded, and the next move removes it.
            let _remains = self.remove_new_copy(&transfer).await;
        }
    }

    async fn remove_new_copy(&self, transfer: &CopyTransfer) -> Result<(), Error> {
        let (name, target) = (&transfer.name, self.route.target);
        let copy = self.execution.nodes.status(target, name).await?.filter(|copy| copy.id == transfer.new_id);
        // Without a copy the record stays, since a round whose response was lost may still create it.
        if let Some(copy) = copy
            && self.source_status(name).await?.id == transfer.original
            && self.remove_unbound(name, target, &copy).await? == CopyRemoval::Removed
        {
            self.forget(name, target, copy.id).await?;
        }
        Ok(())
    }

    /// Removes what unfinished moves have left, provided that the bound copies exist.
    async fn clean_up(&self, view: &View, name: &str) -> Result<(), Error> {
        let Some(binding) = view.volume_binding(name).filter(|it| !it.obsolete.is_empty()) else {
            return Ok(());
        };
        for (node, copy) in &binding.copies {
            let id = self.execution.nodes.status(*node, name).await?.map(|status| status.id);
            if id.is_none() || copy.state.id().is_some_and(|bound| Some(bound) != id) {
                return Err(lost_error(view, name, *node));
            }
        }
        for (node, id) in &binding.obsolete {
            self.remove_leftover(name, *node, *id).await?;
        }
        Ok(())
    }

    /// Removes an obsolete copy and its record, unless the record has changed.
    async fn remove_leftover(&self, name: &str, node: NodeId, id: VolumeId) -> Result<(), Error> {
        let is_member = self.execution.control.view().node(node).is_some();
        let copy = if is_member { self.execution.nodes.status(node, name).await? } else { None };
        // The record goes first, so that the move which has made it can no longer commit.
        let was_recorded = self.forget(name, node, id).await?;
        let Some(copy) = copy.filter(|copy| was_recorded && copy.id == id) else { return Ok(()) };
        if self.remove_unbound(name, node, &copy).await? == CopyRemoval::Refused {
            return Err(refusal(format!(
                "an unfinished move has left a copy of volume {name} on node {}, which a container uses: save what it \
                 has written, and remove the container and that copy",
                self.node_name(node)
            )));
        }
        self.forget(name, node, id).await.map(drop)
    }

    /// Removes a copy that has this status, unless a user has bound replicas to it meanwhile.
    async fn remove_unbound(
        &self,
        name: &str,
        node: NodeId,
        copy: &CopyStatus,
    ) -> Result<CopyRemoval, Error> {
        let Execution { control, nodes, .. } = self.execution;
        if is_bound(&control.linearizable_view().await?, name, node) {
            return Ok(CopyRemoval::Refused);
        }
        let removal = nodes.remove(node, name, copy).await?;
        if removal == CopyRemoval::Removed {
            control.wait_for_report(name, node, None).await;
        }
        Ok(removal)
    }

    /// Forgets an obsolete copy. Returns `false` if it was not recorded.
    async fn forget(&self, name: &str, node: NodeId, id: VolumeId) -> Result<bool, Error> {
        let mut was_recorded = false;
        self.execution
            .update(|view, _| {
                was_recorded =
                    view.volume_binding(name).is_some_and(|it| it.obsolete.get(&node) == Some(&id));
                Ok(Vec::from_iter(move_plan::forget(view, name, node, id)))
            })
            .await?;
        Ok(was_recorded)
    }

    fn transfers(&self, attempt: &CutoverAttempt) -> Vec<CopyTransfer> {
        let transfer = |ReplacedCopy { name, id, .. }: &ReplacedCopy| CopyTransfer {
            name: name.clone(),
            route: self.route,
            original: *id,
            new_id: attempt.new_ids[name],
        };
        attempt.replaced.iter().map(transfer).collect()
    }

    async fn source_status(&self, name: &str) -> Result<CopyStatus, Error> {
        let status = self.execution.nodes.status(self.route.source, name).await?;
        status.ok_or_else(|| lost_error(&self.execution.control.view(), name, self.route.source))
    }

    fn node_name(&self, node: NodeId) -> String {
        node_name(&self.execution.control.view(), node)
    }
}

fn is_bound(view: &View, name: &str, node: NodeId) -> bool {
    view.volume_binding(name).is_some_and(|binding| binding.copies.contains_key(&node))
}

pub(super) async fn limit_last_round(
    name: &str,
    limit: Duration,
    round: impl Future<Output = Result<(), Error>>,
) -> Result<(), Error> {
    tokio::time::timeout(limit, round).await.map_err(|_elapsed| {
        refusal(format!(
            "the last changes of volume {name} were not copied in time: stop its services, and try again"
        ))
    })?
}
