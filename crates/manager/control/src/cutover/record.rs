//! The changes of the records of a cutover.

use std::time::Duration;

use model::{Cutover, CutoverAttempt, CutoverPhase, NodeId, NodeState, Timestamp, VolumeBinding};
use safety::{check_idle, node_name, task_name};
use store::{Change, Key, View};

use super::in_use_error;
use super::move_plan::Users;
use crate::volume_bind::refusal;
use crate::{Error, ErrorKind};

/// The records of one attempt.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Records<'a>(pub &'a CutoverAttempt);

/// Refuses a copy that takes part in a cutover, or whose users must not be interrupted.
pub(super) fn check_stoppable(view: &View, name: &str, node: NodeId) -> Result<(), Error> {
    check_idle(view, name)?;
    for task in scheduler::users_of_copy(view, name, node) {
        if task.is_live() && view.service(task.service).is_none_or(|it| it.spec.replicas().is_none()) {
            return Err(in_use_error(
                view,
                name,
                node,
                &task_name(view, &task),
                "try again when that task has ended",
            ));
        }
    }
    Ok(())
}

/// Returns `true` if the node is down, or has been removed.
pub(crate) fn is_gone(view: &View, node: NodeId) -> bool {
    view.node(node).is_none_or(|node| node.status.state == NodeState::Down)
}

pub(super) fn changed_error(name: &str) -> Error {
    refusal(format!("the binding of volume {name} has changed meanwhile: try again"))
}

impl<'a> Records<'a> {
    pub(super) fn names(self) -> impl Iterator<Item = &'a String> {
        self.0.new_ids.keys()
    }

    /// Returns a binding with the record that stops the users of a node's copy.
    pub(super) fn begin(
        self,
        view: &View,
        name: &str,
        node: NodeId,
        now: Timestamp,
    ) -> Result<VolumeBinding, Error> {
        check_stoppable(view, name, node)?;
        let mut binding =
            view.volume_binding(name).map_or_else(|| VolumeBinding::new(name), |old| (**old).clone());
        let deadline = now.plus(Cutover::TIME_TO_LIVE);
        binding.cutover = Some(Cutover { id: self.0.id, node, deadline, phase: CutoverPhase::Stopping });
        Ok(binding)
    }

    /// Returns a binding and its record, if the cutover can go on.
    pub(super) fn get(self, view: &View, name: &str) -> Result<(VolumeBinding, Cutover), Error> {
        if is_gone(view, self.0.destination) {
            let message = format!("node {} is down", node_name(view, self.0.destination));
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        let found = self.find(view, name).filter(|(_, it)| !matches!(it.phase, CutoverPhase::Reverting(_)));
        found.ok_or_else(|| changed_error(name))
    }

    fn find(self, view: &View, name: &str) -> Option<(VolumeBinding, Cutover)> {
        let binding = view.volume_binding(name)?;
        Some(((**binding).clone(), binding.cutover.filter(|cutover| cutover.id == self.0.id)?))
    }

    pub(super) fn renew(self, view: &View, now: Timestamp) -> Result<Vec<Change>, Error> {
        self.replace(view, |cutover| Some(Cutover { deadline: now.plus(Cutover::TIME_TO_LIVE), ..cutover }))
    }

    /// Removes the records, so that the replicas keep their present copies.
    pub(super) fn end(self, view: &View) -> Result<Vec<Change>, Error> {
        self.replace(view, |_| None)
    }

    pub(crate) fn abort(self, view: &View) -> Vec<Change> {
        let found = self.names().filter_map(|name| self.find(view, name));
        found.map(|(binding, cutover)| write(binding, cutover.aborted())).collect()
    }

    fn replace(self, view: &View, next: impl Fn(Cutover) -> Option<Cutover>) -> Result<Vec<Change>, Error> {
        self.names().map(|name| self.get(view, name).map(|(binding, it)| write(binding, next(it)))).collect()
    }

    /// Fails while a task may use a former copy, except on a node that is gone.
    pub(super) fn check_stopped(self, view: &View) -> Result<(), Error> {
        for name in self.names() {
            let node = self.get(view, name)?.1.node;
            if let Some(task) = scheduler::users_of_copy(view, name, node).first()
                && !is_gone(view, node)
            {
                return Err(in_use_error(
                    view,
                    name,
                    node,
                    &task_name(view, task),
                    "it has not stopped in time",
                ));
            }
        }
        Ok(())
    }

    /// Returns the longest time that the users may need to stop.
    pub(super) fn stop_timeout(self, view: &View) -> Duration {
        let found = self.names().filter_map(|name| self.find(view, name));
        found
            .map(|(binding, it)| Users::of(view, &binding.name, it.node, &[]).stop_timeout())
            .fold(Duration::ZERO, Duration::saturating_add)
    }
}

/// Returns the change that stores a binding with this record.
pub(super) fn write(binding: VolumeBinding, cutover: Option<Cutover>) -> Change {
    match cutover.is_none() && binding.copies.is_empty() {
        true => Change::Delete(Key::VolumeBinding(binding.id), binding.meta.version),
        false => Change::Put(VolumeBinding { cutover, ..binding }.into()),
    }
}
