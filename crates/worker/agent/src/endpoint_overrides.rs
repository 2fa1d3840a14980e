//! Corrects the assigned endpoints by what this node observes. Pure.
//!
//! Managers withdraw the endpoints of failed tasks and nodes. Without a session, the node does the same for itself. Virtual IPs,
//! DNS, published ports and routes are all derived from the result.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::{NodeId, TaskId};
use wire::assignment::{AssignedEndpoint, AssignmentItem, AssignmentItems, ItemKey};

use crate::task_assignment::assigned_task;

/// The differences between the assignments and what this node observes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct EndpointOverrides {
    /// The tasks of this node that are ready again after a restart.
    pub restarted: BTreeSet<TaskId>,
    /// The tasks that do not serve, according to their own nodes.
    pub out_of_service: BTreeSet<TaskId>,
    /// The addresses of the nodes that do not answer over the data path.
    pub unreachable_nodes: BTreeSet<IpAddr>,
}

impl EndpointOverrides {
    /// Returns the observations that apply although managers decide again. A new leader needs a while to mark a dead node as
    /// down, so that a node which is avoided already stays so until it answers.
    pub fn kept_in_session(&self, observed: Self) -> Self {
        Self {
            restarted: observed.restarted,
            out_of_service: BTreeSet::new(),
            unreachable_nodes: &self.unreachable_nodes & &observed.unreachable_nodes,
        }
    }

    pub fn apply(&self, assigned: &AssignmentItems) -> AssignmentItems {
        let mut items = assigned.clone();
        for task in self.restarted.iter().filter_map(|id| assigned_task(assigned, *id)) {
            for key in task.addresses.iter().map(|address| ItemKey::Endpoint(address.network, task.id)) {
                if let Some(AssignmentItem::Endpoint(endpoint)) = items.get_mut(&key) {
                    endpoint.serving = true;
                    endpoint.is_waiting = false;
                }
            }
        }
        if !self.out_of_service.is_empty() || !self.unreachable_nodes.is_empty() {
            for endpoint in self.withdrawn_endpoints(&items) {
                let item = AssignmentItem::Endpoint(endpoint);
                items.insert(item.key(), item);
            }
        }
        items
    }

    /// A failed probe is no proof, since only the probe may be blocked. So a service keeps the endpoints on unreachable nodes
    /// if it has no others, as in the panic mode of Envoy.
    fn withdrawn_endpoints(&self, items: &AssignmentItems) -> Vec<AssignedEndpoint> {
        let endpoints = || {
            items
                .values()
                .filter_map(|item| if let AssignmentItem::Endpoint(it) = item { Some(it) } else { None })
        };
        let has_reachable_replica: BTreeSet<_> = endpoints()
            .filter(|it| it.serving && !it.is_waiting && !self.is_unreachable(items, it.node))
            .map(|it| (it.network, it.service))
            .collect();
        let withdraw = |endpoint: &AssignedEndpoint| {
            let is_node_down = self.is_unreachable(items, endpoint.node)
                && has_reachable_replica.contains(&(endpoint.network, endpoint.service));
            (is_node_down || self.out_of_service.contains(&endpoint.task)).then(|| AssignedEndpoint {
                serving: false,
                is_waiting: false,
                is_fallback: false,
                is_node_down: is_node_down || endpoint.is_node_down,
                ..endpoint.clone()
            })
        };
        endpoints().filter_map(withdraw).collect()
    }

    fn is_unreachable(&self, items: &AssignmentItems, node: NodeId) -> bool {
        let Some(AssignmentItem::Node(node)) = items.get(&ItemKey::Node(node)) else { return false };
        node.address.is_some_and(|address| self.unreachable_nodes.contains(&address))
    }
}

#[cfg(test)]
mod tests {
    use model::{NetworkId, ServiceId, Task};
    use wire::assignment::AssignedNode;

    use super::*;

    fn address(node: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, node])
    }

    fn node(number: u8) -> AssignmentItem {
        AssignmentItem::Node(AssignedNode {
            id: NodeId::from_bits(number.into()),
            address: Some(address(number)),
            number: None,
            manager_address: None,
            bound_volumes: Default::default(),
            max_pause_ms: Default::default(),
            project_sources: Default::default(),
            accepted_conflicts: Default::default(),
            trusted_proxies: Default::default(),
            proxy_subnet: None,
            health: Default::default(),
            data_path: Default::default(),
        })
    }

    /// The digits of a task are its service and its node.
    fn endpoint(task: u8) -> AssignedEndpoint {
        AssignedEndpoint {
            network: NetworkId::from_bits(1),
            task: TaskId::from_bits(task.into()),
            service: ServiceId::from_bits((task / 10).into()),
            address: [10, 0, 0, task].into(),
            node: NodeId::from_bits((task % 10).into()),
            serving: true,
            name: String::new(),
            hostname: String::new(),
            is_node_down: false,
            accepts_client_address: false,
            spec_version: Default::default(),
            is_waiting: false,
            is_fallback: false,
        }
    }

    fn by_key(items: impl IntoIterator<Item = AssignmentItem>) -> AssignmentItems {
        items.into_iter().map(|item| (item.key(), item)).collect()
    }

    fn tasks_with(items: &AssignmentItems, condition: fn(&AssignedEndpoint) -> bool) -> Vec<u8> {
        let task = |item: &AssignmentItem| {
            let AssignmentItem::Endpoint(endpoint) = item else { return None };
            condition(endpoint).then(|| endpoint.address.octets()[3])
        };
        items.values().filter_map(task).collect()
    }

    #[test]
    fn failed_tasks_and_nodes_are_withdrawn_but_no_service_loses_all_to_a_probe() {
        let endpoints = [11, 12, 13, 22, 32, 33].map(|task| AssignmentItem::Endpoint(endpoint(task)));
        let items = by_key(endpoints.into_iter().chain([1, 2, 3].map(node)));
        for (unreachable, out_of_service, serving, down) in [
            (&[][..], &[][..], &[11, 12, 13, 22, 32, 33][..], &[][..]),
            (&[2], &[], &[11, 13, 22, 33], &[12, 32]),
            (&[2, 3], &[], &[11, 22, 32, 33], &[12, 13]),
            (&[], &[13, 22], &[11, 12, 32, 33], &[]),
            // A refused connection fails sooner than one to a dead host.
            (&[2, 3], &[11], &[22, 32, 33], &[12, 13]),
        ] {
            let overrides = EndpointOverrides {
                restarted: BTreeSet::new(),
                out_of_service: out_of_service.iter().map(|task| TaskId::from_bits(*task)).collect(),
                unreachable_nodes: unreachable.iter().map(|node| address(*node)).collect(),
            };

            let items = overrides.apply(&items);

            assert_eq!(tasks_with(&items, |it| it.serving), serving, "{overrides:?}");
            assert_eq!(tasks_with(&items, |it| it.is_node_down), down, "{overrides:?}");
        }
    }

    #[test]
    fn restarted_task_serves_again() {
        let task = Task::clone(&crate::fake::assignment("1→a running ip=back:10.0.1.2").task);
        let (id, network) = (task.id, task.addresses[0].network);
        let withdrawn =
            AssignedEndpoint { task: id, network, serving: false, is_waiting: true, ..endpoint(11) };
        let items = by_key([AssignmentItem::Endpoint(withdrawn), AssignmentItem::Task(task.into())]);

        let items = EndpointOverrides { restarted: [id].into(), ..Default::default() }.apply(&items);

        assert_eq!(tasks_with(&items, |it| it.serving && !it.is_waiting), [11]);
    }

    #[test]
    fn session_keeps_avoiding_a_node_until_it_answers_and_avoids_no_further_one() {
        let unreachable = |hosts: &[u8]| EndpointOverrides {
            unreachable_nodes: hosts.iter().map(|host| IpAddr::from([192, 0, 2, *host])).collect(),
            ..EndpointOverrides::default()
        };

        assert_eq!(unreachable(&[1, 2]).kept_in_session(unreachable(&[2, 3])), unreachable(&[2]));
    }
}
