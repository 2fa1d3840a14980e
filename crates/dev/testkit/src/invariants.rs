//! Invariants of the cluster state that hold after every entry of the log. Each panics if it is violated.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{NodeId, PublishMode, Task, TaskState};
use store::View;

/// Checks that the states of tasks only advance, and that tasks stay on their nodes.
pub fn check_monotonic_states(before: &View, view: &View) {
    for task in view.tasks() {
        let Some(old) = before.task(task.id) else { continue };
        assert!(old.status.state <= task.status.state, "the state of {} shrinks", task.id);
        assert!(
            old.desired_state <= task.desired_state || old.has_provisional_stop(),
            "what is desired of {} shrinks",
            task.id
        );
        assert!(old.node.is_none() || old.node == task.node, "{} moves", task.id);
    }
}

/// Checks that no two tasks of a node have the same host port.
pub fn check_host_ports(view: &View, node: NodeId) {
    let mut ports = BTreeSet::new();
    let is_allocated =
        |task: &&Arc<Task>| (TaskState::Assigned..=TaskState::Running).contains(&task.status.state);
    for task in view.tasks_on_node(node).filter(is_allocated) {
        for port in view.template(task.template_id()).expect("a task has a spec").endpoint.host_ports() {
            assert!(ports.insert((port.published, port.protocol)), "two tasks have {port:?} on one node");
        }
    }
}

/// Checks that addresses and published ports are unique.
pub fn check_addresses(view: &View) {
    let mut addresses = BTreeSet::new();
    let mut ports = BTreeSet::new();
    for service in view.services() {
        for vip in &service.endpoint.virtual_ips {
            assert!(addresses.insert((vip.network, vip.address)), "{} is given out twice", vip.address);
        }
        for port in service.endpoint.ports.iter().filter(|port| port.mode == PublishMode::Ingress) {
            assert_ne!(port.published, 0);
            assert!(ports.insert((port.protocol, port.published)), "{} is published twice", port.published);
        }
    }
    let may_run = |task: &&Arc<Task>| {
        !task.status.state.is_terminal() && (task.node.is_some() || !task.desired_state.is_stop())
    };
    for task in view.tasks().filter(may_run) {
        for assigned in &task.addresses {
            let network = view.network(assigned.network).expect("no network is removed");
            let subnet = network.subnet.expect("addresses are given out of a subnet");
            let has_overflowed =
                network.spec.ingress && model::Subnet::INGRESS_OVERFLOW.contains(assigned.address);
            assert!(subnet.contains(assigned.address) || has_overflowed);
            assert!(
                addresses.insert((assigned.network, assigned.address)),
                "{} is given out twice",
                assigned.address
            );
        }
    }
}
