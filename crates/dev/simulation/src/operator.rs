//! The operations of an operator on nodes: init, join, promote, demote, drain, remove and leave.

use std::time::Duration;

use control::Control;
use engine_json::{InitRequest, JoinRequest};
use model::{Availability, NodeId, NodeSpec, Role};
use rand::Rng;
use rand::seq::IteratorRandom;

use crate::cluster::Cluster;
use crate::host::{Crash, Host, HostId};
use crate::network::address_of;
use crate::workload::{log, read};
use crate::{clock, controllers, faults, history, probes, volume};

/// Initializes the cluster. It takes snapshots often, so that a run has many, and followers need them.
pub fn init(cluster: &mut Cluster, id: HostId) {
    let mut request = InitRequest { listen_addr: address_of(id).to_string(), ..InitRequest::default() };
    request.spec.labels.insert(label::ACME_DIRECTORY.name.into(), controllers::ACME_DIRECTORY.into());
    request.spec.labels.extend(cluster.starts_with_hold.then(|| (label::HOLD_FORMAT.into(), "true".into())));
    let raft = &mut request.spec.raft;
    raft.snapshot_interval = cluster.rng.random_range(10..100);
    raft.log_entries_for_slow_followers = cluster.rng.random_range(1..30);
    cluster.host(id).spawn(|member| async move {
        member.init(request).await.expect("a cluster can be initialized");
    });
}

/// Lets a host join through a random manager.
pub fn join(cluster: &mut Cluster, id: HostId, role: Role) {
    let view = history::with(|history| history.latest_view());
    let (Some(manager), Some(object)) = (cluster.choose(|host| host.control().is_some()), view.cluster())
    else {
        return;
    };
    let request = JoinRequest {
        listen_addr: address_of(id).to_string(),
        remote_addrs: vec![address_of(manager).to_string()],
        join_token: match role {
            Role::Manager => object.join_tokens.manager.clone(),
            Role::Worker => object.join_tokens.worker.clone(),
        },
        ..JoinRequest::default()
    };
    history::with(|history| history.busy_hosts.insert(id));
    cluster.host(id).spawn(|member| async move {
        let result = member.join(request).await;
        tracing::info!(?role, ?result, "simulation: join");
        history::with(|history| {
            history.busy_hosts.remove(&id);
            history.failed_joins.extend(result.is_err().then_some(id));
        });
    });
}

/// Starts a random operation. A fault often follows within the time that the operation takes.
pub fn start_operation(cluster: &mut Cluster) {
    let view = history::with(|history| history.latest_view());
    let node = view.node_ids().choose(&mut cluster.rng).expect("a cluster has a node");
    let mut affected = cluster.choose(|host| host.node() == Some(node));
    let is_retired = history::with(|history| history.retired_nodes.contains(&node));
    match cluster.rng.random_range(0..10) {
        0..3 => {
            let is_busy = |id| history::with(|history| history.busy_hosts.contains(&id));
            affected = cluster.choose(|host| host.is_inactive() && !is_busy(host.id));
            let role = if cluster.rng.random_ratio(2, 3) { Role::Manager } else { Role::Worker };
            affected.into_iter().for_each(|id| join(cluster, id, role));
        }
        _ if is_retired => remove(cluster, node),
        3..5 => cluster.on_manager(|control| update(control, node, |spec| spec.role = Role::Manager)),
        5..7 => cluster.on_manager(|control| update(control, node, |spec| spec.role = Role::Worker)),
        7 => cluster
            .on_manager(|control| update(control, node, |spec| spec.availability = Availability::Drain)),
        8 => cluster
            .on_manager(|control| update(control, node, |spec| spec.availability = Availability::Active)),
        _ => retire(cluster, node),
    }
    leave_if_removed(cluster);
    if let Some(id) = affected.filter(|_| cluster.rng.random_ratio(2, 3)) {
        // The most delicate moment is when the leader has changed the group, and the host does not know it yet.
        let (before, deadline) = (voter_count(cluster), clock::now() + cluster.millis(0..500));
        cluster.run_while(|cluster| voter_count(cluster) == before && clock::now() < deadline);
        faults::inject_into(cluster, id);
    }
}

/// Begins the forced removal of a node, unless all others are being removed.
pub fn retire(cluster: &mut Cluster, node: NodeId) {
    let view = history::with(|history| history.latest_view());
    let is_last = view
        .node_ids()
        .all(|other| other == node || history::with(|history| history.retired_nodes.contains(&other)));
    if !is_last {
        history::with(|history| history.retired_nodes.insert(node));
        remove(cluster, node);
    }
}

/// Lets a host join as a manager, and kills its daemon as soon as it has a vote. Random faults rarely hit that moment.
pub fn crash_joining_manager(cluster: &mut Cluster) {
    let Some(id) = cluster.choose(Host::is_inactive) else { return };
    let before = voter_count(cluster);
    join(cluster, id, Role::Manager);
    cluster.run_while(|cluster| voter_count(cluster) == before);
    cluster.crash(id, Crash::Process, Duration::ZERO);
}

fn voter_count(cluster: &Cluster) -> usize {
    let members = cluster.leader().map(|(_, control)| control.proposer().status().members);
    members.unwrap_or_default().iter().filter(|member| member.is_voter()).count()
}

/// Does what an operator does after an incident: activates drained nodes, lets removed ones leave, reconnects those
/// that know no manager, and removes the entries of nodes that no host has any more.
pub fn clean_up(cluster: &mut Cluster) {
    leave_if_removed(cluster);
    let is_settled = |host: &Host| host.is_inactive() || host.node().is_some();
    if !cluster.hosts.iter().all(is_settled) || history::with(|history| !history.busy_hosts.is_empty()) {
        return;
    }
    let has_host = |cluster: &Cluster, node| cluster.hosts.iter().any(|host| host.node() == Some(node));
    let members =
        cluster.leader().map(|(_, control)| control.proposer().status().members).unwrap_or_default();
    for voter in members.iter().filter(|member| member.is_voter()) {
        let node: NodeId = voter.node_id.parse().expect("members are nodes");
        let is_known = history::with(|history| {
            history.failed_joins.iter().any(|host| address_of(*host).to_string() == voter.address)
        });
        assert!(has_host(cluster, node) || is_known, "node {node} is a voter, and its host has forgotten it");
    }
    let is_joining = |node: NodeId| {
        !members.is_empty() && !members.iter().any(|it| it.is_voter() && it.node_id == node.to_string())
    };
    for node in history::with(|history| history.latest_view()).nodes() {
        if !has_host(cluster, node.id) {
            remove(cluster, node.id);
        } else if has_lost_all_managers(node.id, is_joining) {
            let has_error = |host: &Host| {
                host.membership()
                    .is_some_and(|status| status.node == Some(node.id) && !status.error.is_empty())
            };
            cluster.choose(has_error).into_iter().for_each(|id| join(cluster, id, node.role));
        } else if node.spec.availability != Availability::Active {
            cluster.on_manager(|control| {
                update(control, node.id, |spec| spec.availability = Availability::Active)
            });
        }
    }
}

/// Returns `true` if all managers that a node knows were demoted or removed while it was cut off, or have not completed
/// their join.
fn has_lost_all_managers(node: NodeId, is_joining: impl Fn(NodeId) -> bool) -> bool {
    history::with(|history| {
        let view = history.latest_view();
        let is_manager =
            |id: &NodeId| view.node(*id).is_some_and(|node| node.role == Role::Manager) && !is_joining(*id);
        history.assigned_managers.get(&node).is_some_and(|managers| !managers.iter().any(is_manager))
    })
}

/// Takes the next step in the removal of a node: a manager is demoted first.
fn remove(cluster: &mut Cluster, id: NodeId) {
    let tls = cluster.hosts.iter().find(|host| host.node() == Some(id)).and_then(|host| host.runtime.tls());
    cluster.on_manager(|control| async move {
        let Some(node) = read(&control).await.and_then(|view| view.node(id).cloned()) else { return };
        if node.spec.role == Role::Manager {
            return update(control, id, |spec| spec.role = Role::Worker).await;
        }
        volume::with(|volumes| volumes.observe_forced_removal(id));
        let result = control.remove_node(&id.to_string(), true).await;
        let tls = tls.filter(|_| result.is_ok());
        log(&format!("remove node {id}"), result);
        if let Some(tls) = tls {
            probes::call_as_removed_node(tls).await;
        }
    });
}

fn leave_if_removed(cluster: &mut Cluster) {
    let view = history::with(|history| history.latest_view());
    let is_removed = |node| {
        view.cluster().is_some_and(|cluster| cluster.removed_nodes.contains_key(&node))
            || view.node(node).is_none() && history::with(|history| history.retired_nodes.contains(&node))
    };
    cluster.hosts.iter_mut().filter(|host| host.node().is_some_and(is_removed)).for_each(leave);
}

/// Lets a host leave the cluster, unless it is joining or leaving.
pub fn leave(host: &mut Host) {
    let id = host.id;
    if history::with(|history| history.busy_hosts.insert(id)) {
        host.spawn(|member| async move {
            let result = member.leave(true).await;
            tracing::info!(?result, "simulation: leave");
            history::with(|history| history.busy_hosts.remove(&id));
        });
    }
}

pub async fn update(control: Control, id: NodeId, change: impl FnOnce(&mut NodeSpec)) {
    let Some(node) = read(&control).await.and_then(|view| view.node(id).cloned()) else { return };
    let mut spec = node.spec.clone();
    change(&mut spec);
    let operation = format!("update node {id} to {:?}, {:?}", spec.role, spec.availability);
    log(&operation, control.update_node(id, node.meta.version, spec).await);
}
