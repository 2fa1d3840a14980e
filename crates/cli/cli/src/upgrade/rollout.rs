//! Restarts the nodes with the staged binary, one at a time.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use client::{Context, EngineClient};

use super::lock::Lock;
use super::plan::{NodeState, Plan};
use super::requests;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// An upgrade whose binary is staged.
pub(super) struct Rollout<'a> {
    pub plan: &'a Plan,
    pub lock: &'a Lock,
    /// The time limit of each wait.
    pub timeout: Duration,
}

impl Rollout<'_> {
    /// Waits until the cluster can do without a node, restarts it with the new binary, and waits until it is back.
    pub async fn upgrade(&self, context: &mut Context, target: &NodeState) -> Result<()> {
        let (name, id) = (target.name(), &target.node.id);
        let is_safe = |nodes: &[NodeState]| self.plan.check(nodes);
        if let Err(obstacles) = self.wait(&context.engine, id, is_safe).await {
            bail!("The upgrade has stopped before {name}:\n{obstacles}");
        }
        context.console.write_line(&format!("{name}: restarting"))?;
        let (started, mut was_down) = (Instant::now(), false);
        requests::install(&context.engine, self.lock, id, &self.plan.digest)
            .await
            .map_err(|reason| anyhow!("The upgrade has stopped at {name}, which is unchanged: {reason}"))?;
        let is_back = |nodes: &[NodeState]| {
            let state = nodes.iter().find(|state| state.node.id == *id).ok_or("it was removed")?;
            was_down |= state.node.status.state == "down";
            state.check_health()?;
            if self.plan.is_outdated(state) {
                return Err("it still runs the former binary".into());
            }
            Ok(())
        };
        if let Err(reason) = self.wait(&context.engine, id, is_back).await {
            bail!("{}", self.failure_message(target, &reason));
        }
        context
            .console
            .write_line(&format!("{name}: back after {:.1} s", started.elapsed().as_secs_f64()))?;
        if was_down {
            context.console.write_error_line(&format!(
                "WARNING: {name} was down during its restart, so that its tasks may have been replaced. \
                 Its log has the cause: `journalctl -u drover`."
            ));
        }
        Ok(())
    }

    /// Polls the nodes until a condition is met. After the time limit, it returns the last reason why it was not.
    async fn wait(
        &self,
        engine: &EngineClient,
        target: &str,
        mut condition: impl FnMut(&[NodeState]) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut last_reason = "the manager does not answer".to_owned();
        let poll = async {
            loop {
                let nodes = requests::node_states(engine, |node| node.id == target).await;
                match nodes.map_err(requests::reason).and_then(|nodes| condition(&nodes)) {
                    Ok(()) => return,
                    Err(reason) => last_reason = reason,
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(self.timeout, poll).await.map_err(|_elapsed| last_reason)
    }

    fn failure_message(&self, target: &NodeState, reason: &str) -> String {
        let (name, seconds) = (target.name(), self.timeout.as_secs_f64());
        let binary = target.running().cloned().unwrap_or_default();
        format!(
            "The upgrade has stopped: {name} is not back after {seconds} s: {reason}\n\
             Its log has the cause: `journalctl -u drover`. To go back, run on {name}:\n    \
             mv {} {} && systemctl restart drover",
            binary.previous_path, binary.path
        )
    }
}
