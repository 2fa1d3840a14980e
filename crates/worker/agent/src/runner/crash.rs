//! Handles the exit of a running container: managers replace the task, or without them this node restarts it.
//!
//! A task that was reported as ended never runs again, and the node notices the loss of its manager only after seconds. So an
//! exit that allows a restart is reported once a manager has confirmed its quorum.

use std::time::Duration;

use model::{CheckFailure, TaskId};
use tokio::sync::oneshot;

use super::{Runner, wait_for_stop};
use crate::local_restart::restart_delay;
use crate::restarter::RestartOptions;
use crate::runtime::Exit;

/// The shortest pause between restarts. Managers need about as long to replace a task without a delay.
const DELAY_MIN: Duration = Duration::from_millis(100);
/// The number of restarts whose times are kept: more than any useful `max_attempts`.
const RESTART_TIMES_MAX: usize = 1000;

/// An exit that is not reported yet.
pub(crate) struct PendingExit {
    pub task: TaskId,
    /// Completed when a manager with a quorum has answered.
    pub has_quorum: oneshot::Sender<()>,
}

impl Runner {
    pub(super) async fn handle_exit(&mut self, mut exit: Exit) {
        let runtime = self.runtime.clone();
        while let Some((restarter, delay)) = runtime.restarter().zip(self.restart_delay(exit))
            && self.wait_until_leaderless(delay).await
        {
            let task = self.assignments.borrow().task.id;
            tracing::warn!(%task, exit.code, "restarting the container of a task, since the cluster has no leader");
            if self.local_restarts.len() == RESTART_TIMES_MAX {
                self.local_restarts.remove(0);
            }
            self.local_restarts.push((self.clock)());
            self.report_check(Some(CheckFailure::Restarting));
            let stopped = restarter.stop_for_restart(task, RestartOptions::default()).await;
            match self.start_again(restarter, stopped).await {
                Some(Ok(())) => {}
                Some(Err(error)) => return self.failed_to_start(&error).await,
                None => return,
            }
            let Some(next_exit) = self.wait_until_ready().await else { return };
            exit = next_exit;
        }
        self.release().await;
        self.report_exit(Ok(exit));
    }

    fn restart_delay(&self, exit: Exit) -> Option<Duration> {
        let exit = Exit { cause: self.recovered_cause.or(exit.cause), ..exit };
        let (assignment, networks) = (self.assignments.borrow(), self.networks.borrow());
        restart_delay(&assignment, &networks.items, exit, &self.local_restarts, (self.clock)())
    }

    /// Returns `true` once the delay is over and the cluster has no leader, and `false` if managers take over.
    async fn wait_until_leaderless(&self, delay: Duration) -> bool {
        let (mut assignments, mut peers) = (self.assignments.clone(), self.peers.clone());
        let (has_quorum, confirmation) = oneshot::channel();
        let task = assignments.borrow().task.id;
        let _agent_gone = self.pending_exits.send(PendingExit { task, has_quorum });
        let leaderless = async {
            tokio::time::sleep(delay.max(DELAY_MIN)).await;
            peers.wait_for(|peers| peers.is_leaderless).await.is_ok()
        };
        tokio::select! {
            biased;
            () = wait_for_stop(&mut assignments) => false,
            _ = confirmation => false,
            is_leaderless = leaderless => is_leaderless,
        }
    }
}
