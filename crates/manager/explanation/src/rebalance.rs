//! The finding about a failed rebalancing.

use model::{RebalanceState, Service};

use crate::Finding;

/// Returns the failure of the latest rebalancing, unless an update has placed the tasks again since.
pub(crate) fn finding(service: &Service) -> Option<Finding> {
    let rebalance = service.rebalance.as_ref()?;
    let updated_at = service.update_status.as_ref().and_then(|status| status.started_at);
    (rebalance.state == RebalanceState::Failed && updated_at < Some(rebalance.started_at)).then(|| Finding {
        tasks: Vec::new(),
        state: "rebalancing failed",
        since: rebalance.started_at,
        reason: rebalance.message.clone(),
        help: format!("remove the cause, then try again: drover service rebalance {}", service.spec.name),
        nodes: Vec::new(),
    })
}
