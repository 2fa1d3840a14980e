//! Reconciles the host's networks and published ports with the latest assignments.

use std::sync::Arc;
use std::time::Duration;

use model::NodeId;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use wire::assignment::{AssignedEndpoint, AssignmentItem, AssignmentItems, differences};

use crate::network_state::JOURNAL_INDEX;
use crate::runtime::{Error, Runtime};
use crate::service_index::ServiceIndex;
use crate::{NetworkChange, NetworkState, planned_gap};

/// The pause after a failure.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// The assignments of a node at a log index.
#[derive(Debug, Clone, Default)]
pub(crate) struct NetworkSnapshot {
    pub log_index: u64,
    pub items: AssignmentItems,
}

/// Keeps the networks current, and publishes the log index that is `applied`. The withdrawal of a task counts as applied
/// once the DNS answers of this node with its address have expired, so that only tasks that were looked up wait for that.
pub(crate) async fn reconcile(
    own_node: NodeId,
    runtime: Arc<dyn Runtime>,
    snapshots: watch::Receiver<NetworkSnapshot>,
    applied: watch::Sender<u64>,
) {
    // Holds the changes of one lifetime of an answer at most.
    let (sender, mut configured) = mpsc::unbounded_channel::<(u64, Instant)>();
    let publish = async {
        while let Some((log_index, due)) = configured.recv().await {
            if due > Instant::now() {
                tokio::time::sleep_until(due).await;
            }
            applied.send_replace(log_index);
        }
    };
    tokio::join!(configure(own_node, runtime, snapshots, sender), publish);
}

/// Applies the latest state of the networks, and retries after failures. Sends each log index with the time from which it counts.
async fn configure(
    own_node: NodeId,
    runtime: Arc<dyn Runtime>,
    mut snapshots: watch::Receiver<NetworkSnapshot>,
    configured: mpsc::UnboundedSender<(u64, Instant)>,
) {
    let mut last_items = AssignmentItems::default();
    let mut applied = None;
    let mut index = ServiceIndex::default();
    let mut failed = false;
    loop {
        if failed {
            // A newer state ends the pause as well.
            if let Ok(Err(_)) = tokio::time::timeout(RETRY_BACKOFF, snapshots.changed()).await {
                return;
            }
        } else if snapshots.changed().await.is_err() {
            return;
        }
        let latest = snapshots.borrow_and_update().clone();
        let result = advance(own_node, &*runtime, applied.take(), &latest, &mut index).await;
        failed = result.is_err();
        match result {
            Ok(()) => {
                let log_index = latest.log_index;
                let lifetime = stale_answer_lifetime(&*runtime, &last_items, &latest.items, &mut index);
                last_items = latest.items.clone();
                // The routes of the proxy may differ from those in the items of the journal, which has none.
                applied = (log_index != JOURNAL_INDEX).then_some(latest);
                let _ends_later = configured.send((log_index, Instant::now() + lifetime));
            }
            Err(error) => tracing::warn!(%error, "could not configure the networks, retrying"),
        }
    }
}

/// Returns the time for which clients may use the addresses that a change withdraws. That of a last replica does not count:
/// its name has no other address meanwhile, so that waiting would prolong the outage.
fn stale_answer_lifetime(
    runtime: &dyn Runtime,
    before: &AssignmentItems,
    after: &AssignmentItems,
    index: &mut ServiceIndex,
) -> Duration {
    let mut has_substitute = |endpoint: &AssignedEndpoint| {
        index.update(after);
        index.items(endpoint.service).any(|item| matches!(item, AssignmentItem::Endpoint(it) if it.network == endpoint.network && it.serving))
    };
    let mut longest = Duration::ZERO;
    for difference in differences(before, after) {
        if let (Some(AssignmentItem::Endpoint(old)), Some(AssignmentItem::Endpoint(new))) = difference
            && old.serving
            && !new.serving
        {
            let lifetime = runtime.dns_answer_lifetime(old.address);
            if lifetime > longest && has_substitute(old) {
                longest = lifetime;
            }
        }
    }
    longest
}

/// Moves the networks from the snapshot that is applied, if that is known, to the latest one.
async fn advance(
    own_node: NodeId,
    runtime: &dyn Runtime,
    applied: Option<NetworkSnapshot>,
    latest: &NetworkSnapshot,
    index: &mut ServiceIndex,
) -> Result<(), Error> {
    let Some(mut applied) = applied else {
        return apply(own_node, runtime, None, latest.log_index, &latest.items).await;
    };
    let mut steps = planned_gap::intermediate_snapshots(&applied, latest);
    steps.push(latest.clone());
    for step in steps {
        let change = NetworkChange::between(own_node, step.log_index, &applied.items, &step.items, index);
        apply(own_node, runtime, change, step.log_index, &step.items).await?;
        applied = step;
    }
    Ok(())
}

/// Applies the state of the networks. If only tasks, services or certificates differ, only the difference is applied.
async fn apply(
    own_node: NodeId,
    runtime: &dyn Runtime,
    change: Option<NetworkChange>,
    log_index: u64,
    items: &AssignmentItems,
) -> Result<(), Error> {
    if let Some(change) = change {
        match runtime.change_networks(change).await {
            Ok(()) => return Ok(()),
            Err(error) => {
                tracing::info!(%error, "could not apply a change of the networks, applying their complete state")
            }
        }
    }
    runtime.apply_networks(NetworkState::from_items(own_node, log_index, items)).await
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use model::{NetworkId, ServiceId, TaskId};
    use wire::assignment::{AssignedEndpoint, AssignedNetwork, AssignedNode, AssignmentItem};

    use super::*;
    use crate::fake::FakeRuntime;

    const TIMEOUT: Duration = Duration::from_secs(10);
    const OWN: NodeId = NodeId::from_bits(1);
    const NET: NetworkId = NetworkId::from_bits(3);

    /// Returns a network with tasks on another node.
    fn items(tasks: u8) -> AssignmentItems {
        let subnet = "10.0.0.0/24".parse().unwrap();
        let network = AssignedNetwork { name: "net".into(), ..AssignedNetwork::new(NET, 5000, subnet) };
        let remote_node = NodeId::from_bits(2);
        let address = Some(Ipv4Addr::new(192, 0, 2, 2).into());
        let node = AssignedNode {
            id: remote_node,
            address,
            number: Some(2),
            manager_address: None,
            bound_volumes: Default::default(),
            max_pause_ms: Default::default(),
            project_sources: Default::default(),
            accepted_conflicts: Default::default(),
            trusted_proxies: Default::default(),
            proxy_subnet: None,
            health: Default::default(),
            data_path: Default::default(),
        };
        let endpoint = |task: u8| AssignedEndpoint {
            network: NET,
            task: TaskId::from_bits(task.into()),
            service: ServiceId::from_bits(9),
            address: Ipv4Addr::new(10, 0, 0, task),
            node: remote_node,
            serving: true,
            name: format!("web.{task}"),
            hostname: String::new(),
            is_node_down: false,
            accepts_client_address: false,
            spec_version: model::SpecVersion(1),
            is_waiting: false,
            is_fallback: false,
        };
        let tasks = (2..2 + tasks).map(|task| AssignmentItem::Endpoint(endpoint(task)));
        let all_items =
            [AssignmentItem::Network(network), AssignmentItem::Node(node)].into_iter().chain(tasks);
        all_items.map(|item| (item.key(), item)).collect()
    }

    #[tokio::test]
    async fn failed_change_is_reapplied_in_full_before_it_is_acknowledged() {
        let fake = Arc::new(FakeRuntime::default());
        let snapshots = watch::channel(NetworkSnapshot::default()).0;
        let applied = watch::channel(0).0;
        let mut applied_index = applied.subscribe();
        let reconciler = tokio::spawn(reconcile(OWN, fake.clone(), snapshots.subscribe(), applied));
        let mut send_snapshot = async |log_index: u64, tasks: u8| {
            snapshots.send_replace(NetworkSnapshot { log_index, items: items(tasks) });
            let is_applied = applied_index.wait_for(|current| *current == log_index);
            drop(tokio::time::timeout(TIMEOUT, is_applied).await.unwrap().unwrap());
            (fake.applied().len(), fake.changed().len())
        };

        fake.script(|script| script.networks_fail = 1);
        assert_eq!(send_snapshot(7, 1).await, (1, 0), "the first state is applied completely");
        assert_eq!(send_snapshot(8, 2).await, (1, 1));
        fake.script(|script| script.networks_fail = 1);
        assert_eq!(send_snapshot(9, 3).await, (2, 1));
        assert_eq!(send_snapshot(10, 1).await, (2, 2));

        let change = fake.changed().pop().unwrap();
        assert_eq!((change.log_index, change.overlays[&NET].peers.removed.len()), (10, 2));
        drop(snapshots);
        tokio::time::timeout(TIMEOUT, reconciler).await.unwrap().unwrap();
    }
}
