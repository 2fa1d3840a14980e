//! The state that a cluster must reach after its faults have ended. Each check returns what is still missing.

use std::collections::BTreeSet;
use std::time::Duration;

use membership::LocalState;
use model::{Mode, NodeState, PublishMode, Role, Service, TaskId, TaskState};
use store::View;

use crate::cluster::Cluster;
use crate::host::Host;
use crate::{clock, history, operator, volume};

macro_rules! require {
    ($condition:expr, $($message:tt)*) => {
        if !$condition {
            return Err(format!($($message)*));
        }
    };
}

pub(crate) use require;

/// Runs until the cluster has converged and meets a further condition. The operator cleans up meanwhile, since an
/// operation from the time of the faults may take effect late.
pub fn wait(
    cluster: &mut Cluster,
    limit: Duration,
    mut condition: impl FnMut(&mut Cluster) -> Result<(), String>,
) {
    let mut clean_up_at = clock::now();
    cluster.run_until(limit, |cluster| {
        if clock::now() >= clean_up_at {
            clean_up_at += Duration::from_secs(1);
            operator::clean_up(cluster);
            volume::workload::clean_up(cluster);
            volume::host_directory::clean_up(cluster);
        }
        check(cluster)?;
        condition(cluster)
    });
}

pub fn check(cluster: &Cluster) -> Result<(), String> {
    let Some((_, leader)) = cluster.leader() else { return Err("there is no leader".into()) };
    let (view, members) = (leader.view(), leader.proposer().status().members);
    require!(history::with(|history| history.busy_hosts.is_empty()), "a join or a leave has not ended");
    for host in &cluster.hosts {
        check_host(host, &view).map_err(|reason| format!("{}: {reason}", host.id))?;
    }
    for node in view.nodes() {
        require!(
            cluster.hosts.iter().any(|host| host.node() == Some(node.id)),
            "node {} has no host",
            node.id
        );
        let is_voter =
            members.iter().any(|member| member.is_voter() && member.node_id == node.id.to_string());
        require!(
            is_voter == (node.role == Role::Manager),
            "node {} is a {:?}; voter: {is_voter}",
            node.id,
            node.role
        );
    }
    let manager_count = view.nodes().filter(|node| node.role == Role::Manager).count();
    require!(members.len() == manager_count, "the Raft group has {members:?}");
    for task in view.tasks().filter(|task| task.node.is_some()) {
        let is_settled =
            task.status.state.is_terminal() || task.is_live() && task.status.state == TaskState::Running;
        require!(
            is_settled,
            "task {} is {:?} instead of {:?}",
            task.id,
            task.status.state,
            task.desired_state
        );
    }
    view.services().try_for_each(|service| check_service(service, &view))?;
    let unfinished = view.volume_operations().find(|operation| operation.outcome.is_none());
    require!(unfinished.is_none(), "{unfinished:?} has not ended");
    volume::with(|volumes| volumes.check_bindings(&view))
}

fn check_host(host: &Host, view: &View) -> Result<(), String> {
    let Some(membership) = host.membership() else { return Err("the daemon does not run".into()) };
    if membership.state == LocalState::Inactive {
        return Ok(());
    }
    require!(membership.error.is_empty(), "{}", membership.error);
    let Some(node) = membership.node.and_then(|node| view.node(node)) else {
        return Err("its node is unknown".into());
    };
    require!(node.status.state == NodeState::Ready, "its node is {:?}", node.status.state);
    require!(node.spec.availability == model::Availability::Active, "its node is drained");
    require!(node.role == node.spec.role, "its node is not a {:?} yet", node.spec.role);
    require!(
        membership.control.is_some() == (node.role == Role::Manager),
        "it does not act as a {:?}",
        node.role
    );
    require!(
        membership.control.is_none_or(|control| control.view().index() == view.index()),
        "its log is behind"
    );
    let running = || view.tasks().filter(|task| task.status.state == TaskState::Running);
    let own_tasks: BTreeSet<TaskId> =
        running().filter(|task| task.node == Some(node.id)).map(|task| task.id).collect();
    require!(
        host.runtime.running_tasks() == own_tasks,
        "it runs {:?}, not {own_tasks:?}",
        host.runtime.running_tasks()
    );
    let published = running().filter(|task| {
        view.service(task.service).is_some_and(|service| has_port(service, PublishMode::Ingress))
    });
    let published = published.filter(|task| {
        let withdrawn = dispatcher::withdrawn_endpoints(view, task.service);
        view.ingress_network().is_none_or(|ingress| !withdrawn.contains(&(ingress.id, task.id)))
    });
    let published: BTreeSet<TaskId> = published.map(|task| task.id).collect();
    let backends = history::with(|history| history.backends.get(&host.id).cloned().unwrap_or_default());
    require!(backends == published, "it routes to {backends:?}, not to {published:?}");
    Ok(())
}

fn check_service(service: &Service, view: &View) -> Result<(), String> {
    let name = &service.spec.name;
    let node_count = view.node_count() as u64;
    let expected = match service.spec.mode {
        Mode::Replicated { replicas } if has_port(service, PublishMode::Host) => replicas.min(node_count),
        Mode::Replicated { replicas } => replicas,
        Mode::Global => node_count,
        Mode::ReplicatedJob { total_completions, .. } => return check_job(service, total_completions, view),
        Mode::GlobalJob => unreachable!("the workload has no global jobs"),
    };
    let running: Vec<_> =
        view.tasks_of_service(service.id).filter(|task| task.status.state == TaskState::Running).collect();
    require!(running.len() as u64 == expected, "{name} has {} of {expected} tasks", running.len());
    // An update does not proceed past a replica that no node can run.
    let is_schedulable = !matches!(service.spec.mode, Mode::Replicated { replicas } if replicas > expected);
    require!(
        !is_schedulable || running.iter().all(|task| task.spec_version == service.spec_version),
        "{name} has outdated tasks"
    );
    Ok(())
}

fn check_job(job: &Service, expected: u64, view: &View) -> Result<(), String> {
    let current = view.tasks_of_service(job.id).filter(|task| task.spec_version == job.spec_version);
    let completed = current.filter(|task| task.status.state == TaskState::Complete);
    let count = completed.map(|task| task.slot).collect::<BTreeSet<_>>().len() as u64;
    require!(count == expected, "{} has {count} of {expected} completions", job.spec.name);
    require!(!view.tasks_of_service(job.id).any(|task| task.is_live()), "{} still has a task", job.spec.name);
    Ok(())
}

fn has_port(service: &Service, mode: PublishMode) -> bool {
    service.spec.endpoint.ports.iter().any(|port| port.mode == mode)
}
