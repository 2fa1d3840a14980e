//! The filter for host-mode ports. `allocator::check_ports` refuses conflicts between services, and `network` a port
//! that another process of the node has.

use model::NodeId;
use store::View;

use super::{Filter, Reason, count_nodes};
use crate::candidate::Candidate;
use crate::history;
use crate::request::{HostPort, ResourceRequest, SchedulingRequest};

/// Refuses nodes on which another task uses one of the host ports.
pub(crate) struct HostPorts;

impl Filter for HostPorts {
    fn is_relevant(&self, request: &SchedulingRequest) -> bool {
        !request.resources.host_ports.is_empty()
    }

    fn check(&self, request: &SchedulingRequest, node: &Candidate) -> bool {
        node.has_ports_free(&request.resources.host_ports)
    }

    fn depends_on_tasks(&self) -> bool {
        true
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("host-mode port already in use on {}", count_nodes(nodes))
    }

    fn explain(&self, view: &View, request: &SchedulingRequest, node: &Candidate) -> Reason {
        let describe_conflict = |(port, protocol): &HostPort| {
            let task_name = holder(view, node.node.id, (*port, *protocol))?;
            Some(format!("port {port}/{} is taken by {task_name}", protocol.as_str()))
        };
        let conflicts: Vec<String> =
            request.resources.host_ports.iter().filter_map(describe_conflict).collect();
        let reason = if conflicts.is_empty() { "the port is taken".to_owned() } else { conflicts.join(", ") };
        Reason::new(format!("is full: {reason}"), "publish another port, without mode=host, or add a node")
    }
}

/// Returns the name of the task that uses a host port of the node.
fn holder(view: &View, node: NodeId, port: HostPort) -> Option<String> {
    let mut tasks = view.tasks_on_node(node).filter(|task| history::holds_resources(task));
    let task = tasks.find(|task| {
        view.template(task.template_id())
            .is_some_and(|spec| ResourceRequest::of(spec).host_ports.contains(&port))
    })?;
    let service = view.service(task.service).map(|service| service.spec.name.as_str());
    Some(format!("{}.{}", service.unwrap_or("a removed service"), task.slot))
}
