//! Moving a volume to another node.
//!
//! The commit is one change of the binding. Before it, the binding records the new copy as obsolete, and after it the
//! original, so that a repeated command finds what an interrupted one has left. A copy that no replica would use has no
//! such record: an interruption leaves the original, the new copy or both, each complete.

use std::time::Duration;

use model::{NodeId, VolumeId};
use store::{Change, View};
use tokio::time::Instant;

use crate::volume_binding::{node_name, refusal};
use crate::volume_move_plan::{self as plan, Attempt, Record, Users};
use crate::{
    Control, CopyRemoval, CopyStatus, CutoverProgress, CutoverStep, Error, ErrorKind, NodeVolumes, Transfer,
    find,
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time for which the removal of the original waits for its readers. The leader cancels a backup after the commit.
const READER_TIMEOUT: Duration = Duration::from_secs(15);

/// The arguments of [`Control::move_volume`]. Nodes are given by name or id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveRequest {
    pub name: String,
    pub node: String,
    /// The source; if empty, the node with the bound copy or the only one.
    pub from: String,
}

impl Control {
    /// Moves a volume that nothing uses, and the replicas that are bound to it, to another node. After an error or an interruption the
    /// replicas have one complete copy, and the same request finishes or repeats the move.
    pub async fn move_volume(
        &self,
        nodes: &dyn NodeVolumes,
        request: &MoveRequest,
        progress: CutoverProgress<'_>,
    ) -> Result<(), Error> {
        let view = self.linearizable_view().await?;
        let name = request.name.as_str();
        let target = find::node(&view, &request.node)?.id;
        let source = plan::find_source(&view, name, &request.from, target)?;
        let operation =
            MoveOperation { control: self, nodes, name, route: Transfer { source, target }, progress };
        if source == target { operation.remove_leftovers(&view).await } else { operation.run(&view).await }
    }
}

/// The steps of a move.
pub(crate) struct MoveOperation<'a> {
    pub control: &'a Control,
    pub nodes: &'a dyn NodeVolumes,
    pub name: &'a str,
    pub route: Transfer,
    pub progress: CutoverProgress<'a>,
}

impl MoveOperation<'_> {
    /// Checks both nodes, and returns the copy that an earlier attempt has left on the target.
    pub(crate) async fn check_nodes(&self, view: &View) -> Result<Option<CopyStatus>, Error> {
        let Self { name, route, .. } = *self;
        plan::check_target(view, name, route.target)?;
        if self.source_status().await?.has_mount_options {
            return Err(plan::mount_options_error(name));
        }
        let leftover = self.nodes.status(route.target, name).await?;
        let is_leftover = |copy: &CopyStatus| {
            view.volume_binding(name).is_some_and(|binding| plan::is_leftover(binding, route.target, copy.id))
        };
        if !leftover.as_ref().is_none_or(is_leftover) {
            return Err(self.namesake_error());
        }
        Ok(leftover)
    }

    async fn run(&self, view: &View) -> Result<(), Error> {
        let Self { name, route, .. } = *self;
        let leftover = self.check_nodes(view).await?;
        let original = self.wait_until_unused().await?;
        let attempt = Attempt { name, route, original: original.id };
        match self.begin(attempt, leftover.as_ref()).await? {
            Some(record) => self.move_bound(attempt, record, &original, leftover).await,
            None => self.move_unbound(attempt, &original).await,
        }
    }

    /// Waits for tasks that are being stopped, and removes their containers. Returns the status of the source from a
    /// time after which nothing had it in use.
    pub(crate) async fn wait_until_unused(&self) -> Result<CopyStatus, Error> {
        let Self { name, route: Transfer { source, .. }, .. } = *self;
        let start = Instant::now();
        let mut timeout = Duration::ZERO;
        loop {
            let status = self.source_status().await?;
            let containers = self.nodes.containers(source, name).await?;
            let view = self.control.linearizable_view().await?;
            let users = Users::of(&view, name, source, &containers);
            timeout = timeout.max(users.stop_timeout);
            let is_late = start.elapsed() > timeout;
            if !users.active.is_empty() || is_late {
                users.check(&view, name, source)?;
            }
            let mut is_removing = false;
            for container in &users.ended {
                match self.nodes.remove_container(source, container).await {
                    // The node may be removing it itself.
                    Err(error) if error.kind == ErrorKind::FailedPrecondition && !is_late => {
                        is_removing = true
                    }
                    removed => removed?,
                }
            }
            // The end of the last user may have changed the generation.
            let is_unused =
                users.stopping.is_empty() && !is_removing && self.source_status().await? == status;
            if is_unused || is_late {
                return Ok(status);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Records the id of the new copy. This also prevents the commit of the attempt that has made `leftover`.
    async fn begin(
        &self,
        attempt: Attempt<'_>,
        leftover: Option<&CopyStatus>,
    ) -> Result<Option<Record>, Error> {
        let mut record = None;
        let decide = |view: &View| {
            let begun = attempt.begin(view)?;
            let is_leftover = |copy: &CopyStatus| {
                begun
                    .as_ref()
                    .is_some_and(|(binding, _)| plan::is_leftover(binding, self.route.target, copy.id))
            };
            if !leftover.is_none_or(is_leftover) {
                return Err(self.namesake_error());
            }
            record = begun.as_ref().map(|(_, record)| *record);
            Ok(Vec::from_iter(begun.map(|(binding, _)| Change::Put(binding.into()))))
        };
        self.control.proposer.update(decide).await?;
        Ok(record)
    }

    async fn move_bound(
        &self,
        attempt: Attempt<'_>,
        record: Record,
        original: &CopyStatus,
        leftover: Option<CopyStatus>,
    ) -> Result<(), Error> {
        if let Some(leftover) = leftover {
            self.remove_obsolete(self.route.target, &leftover).await?;
        }
        if let Err(error) = self.copy_and_commit(attempt, record, original).await {
            // What remains after an error here is recorded, and the next attempt removes it.
            let _remains = self.abort(attempt, record.new_id).await;
            return Err(error);
        }
        self.finish(record.new_id, original).await
    }

    /// Removes the original after the commit.
    pub(crate) async fn finish(&self, new_id: VolumeId, original: &CopyStatus) -> Result<(), Error> {
        let Self { name, route: Transfer { source, target }, .. } = *self;
        let removal = self.remove_after_readers(original).await?;
        self.control.wait_for_report(name, target, Some(new_id)).await;
        // A refused original is forgotten too: it may have newer data, which no repetition must remove.
        self.forget(source, original.id).await?;
        match removal {
            CopyRemoval::Removed => Ok(()),
            CopyRemoval::Refused => Err(self.kept_error()),
        }
    }

    /// Removes the original once nothing reads it. It is refused only if it may have been written to. After an error it
    /// is still recorded as obsolete.
    async fn remove_after_readers(&self, original: &CopyStatus) -> Result<CopyRemoval, Error> {
        let Self { name, route: Transfer { source, .. }, .. } = *self;
        let start = Instant::now();
        while self.remove_original(original).await? == CopyRemoval::Refused {
            // Without an answer, the original counts as written to.
            let is_unchanged = self.source_status().await.is_ok_and(|status| status == *original);
            if !is_unchanged || !self.nodes.containers(source, name).await.is_ok_and(|it| it.is_empty()) {
                return Ok(CopyRemoval::Refused);
            }
            if start.elapsed() > READER_TIMEOUT {
                let cause = "a backup or an export reads it, or a file system is mounted in it";
                return Err(self.unfinished_error(&Error::new(ErrorKind::FailedPrecondition, cause)));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(CopyRemoval::Removed)
    }

    async fn copy_and_commit(
        &self,
        attempt: Attempt<'_>,
        record: Record,
        original: &CopyStatus,
    ) -> Result<(), Error> {
        self.copy(record.new_id).await?;
        if self.source_status().await? != *original && !mutant::is_active("move-ignores-placement") {
            return Err(attempt.used_error(&self.control.view()));
        }
        if mutant::is_active("move-removes-source-first") {
            self.remove_original(original).await?;
        }
        let commit = |view: &View| Ok(vec![Change::Put(attempt.commit(view, record)?.into())]);
        self.control.proposer.update(commit).await.map(drop).map_err(|error: Error| match error.kind {
            ErrorKind::Unavailable => self.unfinished_error(&error),
            _ => error,
        })
    }

    /// Removes the new copy if the attempt has not been committed, and the original still exists.
    pub(crate) async fn abort(&self, attempt: Attempt<'_>, new_id: VolumeId) -> Result<(), Error> {
        // Without a copy the record stays, since an import whose response was lost may still finish.
        let Some(copy) = self.nodes.status(self.route.target, self.name).await? else { return Ok(()) };
        if self.source_status().await?.id != attempt.original {
            return Ok(());
        }
        self.remove_leftover(self.route.target, new_id, Some(copy)).await
    }

    /// Moves a copy that no replica uses. The generation of the original decides alone.
    async fn move_unbound(&self, attempt: Attempt<'_>, original: &CopyStatus) -> Result<(), Error> {
        let copy = self.copy(plan::random_id()).await?;
        if self.remove_original(original).await? == CopyRemoval::Removed {
            self.control.wait_for_report(self.name, self.route.target, Some(copy.id)).await;
            return Ok(());
        }
        match self.nodes.remove(self.route.target, self.name, &copy).await? {
            CopyRemoval::Removed => Err(attempt.used_error(&self.control.view())),
            CopyRemoval::Refused => Err(self.kept_error()),
        }
    }

    async fn copy(&self, id: VolumeId) -> Result<CopyStatus, Error> {
        // The failure of either node ends the transfer, whichever of them reports it.
        self.nodes.copy(self.name, self.route, id, self.progress).await.map_err(|cause| {
            let (source, target) = (self.node_name(self.route.source), self.node_name(self.route.target));
            let message = format!(
                "volume {} was not copied from node {source} to node {target}: {cause}; repeat the command once both \
                 are ready",
                self.name
            );
            Error::new(cause.kind, message)
        })?;
        let copy = self.nodes.status(self.route.target, self.name).await?;
        copy.filter(|copy| copy.id == id).ok_or_else(|| {
            let (name, target) = (self.name, self.node_name(self.route.target));
            refusal(format!(
                "another command has removed the new copy of volume {name} on node {target}: try again"
            ))
        })
    }

    async fn remove_original(&self, original: &CopyStatus) -> Result<CopyRemoval, Error> {
        (self.progress)(CutoverStep::new(self.name, "removing the original"));
        let removal = self.nodes.remove(self.route.source, self.name, original).await;
        let removal = removal.map_err(|error| self.unfinished_error(&error))?;
        if removal == CopyRemoval::Removed {
            self.control.wait_for_report(self.name, self.route.source, None).await;
        }
        Ok(removal)
    }

    /// Removes what interrupted moves have left, provided that the bound copies exist.
    pub(crate) async fn remove_leftovers(&self, view: &View) -> Result<(), Error> {
        let Self { name, route: Transfer { target, .. }, .. } = *self;
        let binding = view.volume_binding(name);
        let Some(binding) = binding.filter(|binding| binding.copies.contains_key(&target)) else {
            return Ok(());
        };
        if binding.obsolete.is_empty() {
            return Ok(());
        }
        for (node, copy) in &binding.copies {
            let id = self.nodes.status(*node, name).await?.map(|status| status.id);
            if id.is_none() || copy.state.id().is_some_and(|bound| Some(bound) != id) {
                return Err(plan::lost_error(view, name, *node));
            }
            self.control.wait_for_report(name, *node, id).await;
        }
        for (node, recorded) in &binding.obsolete {
            let copy = if view.node(*node).is_some() { self.nodes.status(*node, name).await? } else { None };
            self.remove_leftover(*node, *recorded, copy).await?;
        }
        Ok(())
    }

    /// Removes an obsolete copy and its record, unless the record has changed.
    pub(crate) async fn remove_leftover(
        &self,
        node: NodeId,
        recorded: VolumeId,
        copy: Option<CopyStatus>,
    ) -> Result<(), Error> {
        let next_id = plan::next_id(recorded);
        let mut replaced = None;
        // The record changes first, so that a commit which is still on its way conflicts.
        let replace = |view: &View| {
            let binding = view.volume_binding(self.name);
            replaced =
                binding.filter(|binding| binding.obsolete.get(&node) == Some(&recorded)).map(|binding| {
                    let mut binding = (**binding).clone();
                    binding.obsolete.insert(node, next_id);
                    binding
                });
            Ok::<_, Error>(Vec::from_iter(replaced.clone().map(|binding| Change::Put(binding.into()))))
        };
        self.control.proposer.update(replace).await?;
        let Some(binding) = replaced else { return Ok(()) };
        if let Some(copy) = copy.filter(|copy| plan::is_leftover(&binding, node, copy.id)) {
            self.remove_obsolete(node, &copy).await?;
            self.control.wait_for_report(self.name, node, None).await;
        }
        self.forget(node, next_id).await
    }

    async fn remove_obsolete(&self, node: NodeId, copy: &CopyStatus) -> Result<(), Error> {
        match self.nodes.remove(node, self.name, copy).await? {
            CopyRemoval::Removed => Ok(()),
            CopyRemoval::Refused => Err(refusal(format!(
                "an unfinished move has left a copy of volume {} on node {}, which a container uses: save what it has \
                 written, remove the container, and try again",
                self.name,
                self.node_name(node)
            ))),
        }
    }

    async fn forget(&self, node: NodeId, recorded: VolumeId) -> Result<(), Error> {
        let forget = |view: &View| Ok(Vec::from_iter(plan::forget(view, self.name, node, recorded)));
        self.control.proposer.update(forget).await.map(drop)
    }

    pub(crate) async fn source_status(&self) -> Result<CopyStatus, Error> {
        let status = self.nodes.status(self.route.source, self.name).await?;
        status.ok_or_else(|| plan::lost_error(&self.control.view(), self.name, self.route.source))
    }

    fn node_name(&self, node: NodeId) -> String {
        node_name(&self.control.view(), node)
    }

    fn namesake_error(&self) -> Error {
        let target = self.node_name(self.route.target);
        refusal(format!("node {target} already has a volume {}: remove it there first", self.name))
    }

    fn unfinished_error(&self, cause: &Error) -> Error {
        let (source, target) = (self.node_name(self.route.source), self.node_name(self.route.target));
        let name = self.name;
        let message = format!(
            "volume {name} was copied to node {target}, but may still be on node {source}: {cause}; repeat the command"
        );
        Error::new(cause.kind, message)
    }

    fn kept_error(&self) -> Error {
        let (source, target) = (self.node_name(self.route.source), self.node_name(self.route.target));
        refusal(format!(
            "volume {} was moved to node {target}, but the original on node {source} was kept: a container has used it \
             since, or a file system is mounted in it. It may have newer files; compare the two copies, and remove one",
            self.name
        ))
    }
}
