//! The finding about a running or failed rebalancing.

use engine_json::Finding;
use model::{RebalanceState, Service};

use crate::conditions::finding;

/// Returns the moves in progress, which explain surplus tasks, or else the latest failure.
pub(crate) fn progress(service: &Service) -> Option<Finding> {
    moves(service).or_else(|| failure(service))
}

fn moves(service: &Service) -> Option<Finding> {
    let rebalance = service.running_rebalance().filter(|rebalance| !rebalance.moving.is_empty())?;
    let tasks = rebalance.moving.iter().map(|it| format!("{}.{}", service.spec.name, it.slot)).collect();
    let reason = "rebalancing starts a replacement on another node before it stops the old task";
    Some(Finding { tasks, ..finding("moving", rebalance.started_at, reason, "") })
}

/// Returns the failure of the latest rebalancing, unless an update has placed the tasks again since.
fn failure(service: &Service) -> Option<Finding> {
    let rebalance = service.rebalance.as_ref()?;
    let updated_at = service.update_status.as_ref().and_then(|status| status.started_at);
    let help = "once its tasks can start on the other nodes, rebalance it again";
    (rebalance.state == RebalanceState::Failed && updated_at < Some(rebalance.started_at))
        .then(|| finding("rebalancing failed", rebalance.started_at, &rebalance.message, help))
}

#[cfg(test)]
mod tests {
    use model::{NodeId, TaskId, TaskMove};
    use testkit::notation::{NOW, service};

    use super::*;

    #[test]
    fn moves_in_progress_are_named() {
        let mut service = service("web x4");
        let ([old, new], [from, to]) = ([1, 2].map(TaskId::from_bits), [1, 2].map(NodeId::from_bits));
        let mut rebalance = service.running_or_new_rebalance(NOW);
        rebalance.moving.push(TaskMove { slot: 4, old, new, from, to, ready_at: None });
        service.rebalance = Some(Box::new(rebalance));

        let found = progress(&service).unwrap();

        assert_eq!((found.tasks, &*found.state), (vec!["web.4".to_owned()], "moving"));
    }
}
