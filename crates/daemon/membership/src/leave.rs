//! Leaving a cluster (`swarm leave`).

use identity::Role;

use super::error::{Error, StateError};
use super::role_controller::ManagerStatus;
use super::state_dir::StateDir;
use super::status::LocalState;
use super::worker::Worker;
use super::{ActiveNode, Member, MemberStatus};

impl Member {
    /// Removes this host from its cluster: stops its tasks, and deletes all state of the cluster.
    pub async fn leave(&self, force: bool) -> Result<(), Error> {
        let mut active = self.active.lock().await;
        let state = self.membership().state;
        if active.is_none() && state == LocalState::Inactive {
            return Err(Error::NotInCluster);
        }
        let status = active.as_ref().map(|active| active.role_controller.status());
        if let Some(loss) = loss_of(state, status.as_ref(), &self.state_dir)
            && !force
        {
            return Err(Error::NeedsForce { consequence: loss });
        }
        match active.take() {
            Some(node) => node.leave().await,
            None => Worker::leave_stopped(&*self.host).await,
        }
        self.set_status(MemberStatus::stopped(LocalState::Inactive, ""));
        Ok(self.state_dir.remove().map_err(StateError::file("remove", self.state_dir.path()))?)
    }
}

impl ActiveNode {
    /// Stops the node and its tasks, and removes it from the Raft group.
    pub(super) async fn leave(self) {
        let manager = self.role_controller.leave().await;
        self.worker.leave().await;
        if let Some(manager) = manager {
            manager.stop().await;
        }
    }
}

/// Returns a warning about the consequences for the cluster; `None` for a worker. Even a manager that is not running
/// may have the only copy of the cluster's state.
fn loss_of(state: LocalState, status: Option<&ManagerStatus>, state_dir: &StateDir) -> Option<String> {
    if state == LocalState::Locked {
        let message =
            "Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message.";
        return Some(message.to_owned());
    }
    let is_manager = status.map_or_else(|| state_dir.has_log(), |status| status.role == Role::Manager);
    let consequence = match status.and_then(|status| status.handle.as_ref()) {
        Some(handle) => loss_of_running(handle.managers.borrow().len()),
        None if is_manager => "Doing so may lose the consensus of your cluster, and erases this manager's copy of its state, although it does not run at the moment. The only way to restore a swarm that has lost consensus is to reinitialize it with `--force-new-cluster`. Use `--force` to suppress this message.".to_owned(),
        None => return None,
    };
    let message = "You are attempting to leave the swarm on a node that is participating as a manager.";
    Some(format!("{message} {consequence}"))
}

/// Returns the consequences of removing one of `managers` running managers.
fn loss_of_running(managers: usize) -> String {
    if managers < 2 {
        return "Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message.".to_owned();
    }
    let (remaining, quorum) = (managers - 1, managers / 2 + 1);
    if remaining < quorum {
        format!(
            "Removing this node leaves {remaining} managers out of {managers}. Without a Raft quorum your swarm will be inaccessible. The only way to restore a swarm that has lost consensus is to reinitialize it with `--force-new-cluster`. Use `--force` to suppress this message."
        )
    } else {
        format!(
            "Removing this node leaves {remaining} managers; the swarm stays accessible. Use `--force` to suppress this message."
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_of_a_manager_that_does_not_run_is_not_removed_unasked() {
        let root = tempfile::tempdir().unwrap();
        let state_dir = StateDir::in_data_root(root.path());
        let failed =
            |role| ManagerStatus { role, handle: None, error: "no space left".into(), has_failed: true };
        let refused =
            |status: Option<&ManagerStatus>| loss_of(LocalState::Error, status, &state_dir).is_some();

        std::fs::create_dir_all(state_dir.path()).unwrap();
        assert!(!refused(None), "a worker has nothing to lose");
        std::fs::create_dir(state_dir.path().join("raft-2")).unwrap();

        assert!(refused(None) && refused(Some(&failed(Role::Manager))));
        assert!(!refused(Some(&failed(Role::Worker))));
    }
}
