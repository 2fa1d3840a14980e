//! A cluster whose nodes are far apart. No operation may fail, and only a failure may cause an election or take a node down.
//!
//! This assumes that no segment is lost four times, nor the first SYN of a join twice.

use std::collections::BTreeSet;
use std::time::Duration;

use control::Control;
use model::{NodeId, NodeState, Role, SecretKind};
use rand::Rng;
use rand::seq::IndexedRandom;

use crate::cluster::Cluster;
use crate::convergence::{self, require};
use crate::host::{Crash, HostId};
use crate::network::{self, Wan};
use crate::{clock, faults, history, operator, workload};

const LIMIT: Duration = Duration::from_secs(120);
/// The choices of distant hosts: mostly all, otherwise the workers, the first leader, or a follower.
const DISTANT_HOSTS: [&[u8]; 6] = [ALL, ALL, ALL, &[4, 5], &[1], &[3]];
const ALL: &[u8] = &[1, 2, 3, 4, 5];

/// Returns the time from the return of a failed manager until the cluster has converged.
pub fn run(cluster: &mut Cluster, operation_count: u32) -> Duration {
    form(cluster);
    history::with(|history| history.is_fault_free = true);
    use_cluster(cluster, operation_count);
    cluster.run_until(LIMIT, |cluster| convergence::check(cluster));
    history::with(|history| history.is_fault_free = false);
    assert_eq!(leader_count(), 1, "there was an election without a failure");
    assert_eq!(nodes_ever_down(), BTreeSet::new(), "nodes were down without a failure");

    let host = HostId(if cluster.rng.random_ratio(3, 4) { 1 } else { 2 });
    let failed = fail_manager(cluster, host);
    use_cluster(cluster, operation_count / 4);
    faults::heal(cluster);
    let healed_at = clock::now();
    cluster.run_until(LIMIT, |cluster| convergence::check(cluster));
    assert_eq!(
        leader_count(),
        1 + usize::from(host.0 == 1),
        "the number of leaders after the failure of {host}"
    );
    assert_eq!(nodes_ever_down(), [failed].into(), "the nodes that were down after the failure of {host}");
    clock::now() - healed_at
}

/// Forms a cluster of three managers and two workers.
fn form(cluster: &mut Cluster) {
    let distant = DISTANT_HOSTS.choose(&mut cluster.rng).expect("there are choices");
    tracing::info!(?distant, "simulation: WAN");
    let wan = Wan {
        distant_hosts: distant.iter().copied().map(HostId).collect(),
        delay: Duration::from_millis(300),
        jitter: Duration::from_millis(50),
        loss: 0.01,
    };
    network::with(|network| network.wan = Some(wan));
    cluster.run_for(Duration::from_millis(1));
    operator::init(cluster, HostId(1));
    cluster.run_until(LIMIT, |cluster| convergence::check(cluster));
    cluster.on_manager(workload::create_objects);
    for (numbers, role) in [([2, 3], Role::Manager), ([4, 5], Role::Worker)] {
        numbers.into_iter().for_each(|number| operator::join(cluster, HostId(number), role));
        cluster.run_until(LIMIT, |cluster| {
            assert!(history::with(|history| history.failed_joins.is_empty()), "a join has failed");
            convergence::check(cluster)
        });
    }
}

/// Updates a service, and reads and writes on random managers meanwhile.
fn use_cluster(cluster: &mut Cluster, operation_count: u32) {
    cluster.on_manager(|control| {
        workload::update(control, workload::WEB.into(), |spec| spec.task.force_update += 1)
    });
    let acknowledged = || history::with(|history| history.acknowledged_configs.len());
    let expected = acknowledged() + operation_count as usize;
    for _ in 0..operation_count {
        let name = format!("config-{:x}", cluster.rng.random::<u64>());
        cluster.on_manager(|control| read_and_write(control, name));
        let pause = cluster.millis(0..1000);
        cluster.run_for(pause);
    }
    cluster.run_until(LIMIT, |_| {
        require!(acknowledged() == expected, "a write has not ended");
        Ok(())
    });
}

async fn read_and_write(control: Control, name: String) {
    workload::read(&control).await.expect("a read has failed");
    control
        .create_secret(SecretKind::Config, workload::secret_spec(&name))
        .await
        .expect("a write has failed");
    history::with(|history| history.acknowledged_configs.insert(name, control.view().index()));
}

/// Crashes a manager, and returns its node once that is down.
fn fail_manager(cluster: &mut Cluster, host: HostId) -> NodeId {
    let node = cluster.host(host).node().expect("the host has joined");
    let crash = if cluster.rng.random() { Crash::Process } else { Crash::PowerLoss };
    cluster.crash(host, crash, LIMIT * 3);
    let crashed_at = clock::now();
    cluster.run_until(LIMIT, |cluster| cluster.leader().map(drop).ok_or("there is no leader".into()));
    tracing::info!(after = ?clock::now() - crashed_at, "simulation: there is a leader");
    cluster.run_until(LIMIT, |_| {
        require!(nodes_ever_down().contains(&node), "{host} is not down");
        Ok(())
    });
    node
}

fn leader_count() -> usize {
    history::with(|history| history.leaders.len())
}

fn nodes_ever_down() -> BTreeSet<NodeId> {
    history::with(|history| {
        let nodes = history.views.values().flat_map(|view| view.nodes());
        nodes.filter(|node| node.status.state == NodeState::Down).map(|node| node.id).collect()
    })
}
