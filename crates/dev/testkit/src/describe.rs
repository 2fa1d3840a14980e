//! A readable diff of two views.

use model::{
    GenericResource, Network, NetworkId, Node, NodeId, Service, ServiceId, Task, TaskTemplate, UpdateState,
};
use store::{Difference, Object, View, differences};

use crate::notation::{name_from_id_bits, state_name, volume};

/// Returns one line for each object that differs.
///
/// `+web.2 running` was added, `-web.2→a` was removed, `web.1→a to-shutdown` was changed. For a changed task, only
/// the arrow shows its node, since assigning it changes nothing else.
pub fn describe(before: &View, after: &View) -> Vec<String> {
    let names = Names { before, after };
    differences(before, after).iter().filter_map(|difference| names.describe_difference(difference)).collect()
}

struct Names<'a> {
    before: &'a View,
    after: &'a View,
}

impl Names<'_> {
    fn describe_difference(&self, difference: &Difference) -> Option<String> {
        match difference {
            Difference::Added(Object::Task(task)) => Some(self.added_task(task)),
            Difference::Added(object) => Some(format!("+{}", self.label(object))),
            Difference::Removed(object) => Some(format!("-{}", self.label(object))),
            Difference::Changed { before: Object::Task(before), after: Object::Task(after) } => {
                self.changed_task(before, after)
            }
            Difference::Changed { before: Object::Node(_), after: Object::Node(after) } => {
                Some(format!("node {} #{}", node_name(after), after.number.unwrap_or(0)))
            }
            // The allocator's cursor is omitted: it shows in the subnets that are allocated.
            Difference::Changed { before: Object::Cluster(before), after: Object::Cluster(after) }
                if before.spec == after.spec =>
            {
                None
            }
            Difference::Changed { before: Object::Network(before), after: Object::Network(after) } => {
                let line = network_line(after);
                (line != network_line(before)).then_some(line)
            }
            Difference::Changed { before: Object::Service(before), after: Object::Service(after) } => {
                self.changed_service(before, after)
            }
            Difference::Changed { before: before @ Object::VolumeBinding(_), after } => {
                Some(self.label(after)).filter(|line| *line != self.label(before))
            }
            Difference::Changed { before: _, after } => Some(format!("{} changed", self.label(after))),
        }
    }

    fn label(&self, object: &Object) -> String {
        match object {
            Object::Cluster(_) => "cluster".into(),
            Object::Node(node) => format!("node {}", node_name(node)),
            Object::Service(service) => service.spec.name.clone(),
            Object::TaskTemplate(spec) => spec_label(spec),
            Object::Task(task) => self.task_label(task),
            Object::Network(network) => format!("net {}", network.spec.name),
            Object::Secret(secret) => format!("{} {}", secret.kind, secret.spec.name),
            Object::Revision(revision) => {
                format!("revision {} of {}", revision.id.number, revision.spec.name)
            }
            Object::StackRecord(record) => format!("stack record {}", record.id),
            Object::BackupRecord(record) => format!("backup record {}", record.id),
            Object::VolumeOperation(operation) => format!("volume operation {}", operation.id),
            Object::Standby(standby) => format!("standby {}", standby.id),
            Object::Certificate(certificate) => format!("certificate {}", certificate.host),
            Object::Release(release) => format!("release {} of {}", release.sequence, release.stack),
            Object::KeptImage(image) => format!("image {}", image.name),
            Object::VolumeBinding(binding) => volume::describe(binding),
            Object::ImageTag(tag) => format!("tag {}", tag.name),
            Object::ManifestReference(reference) => format!("manifest {}", reference.digest),
        }
    }

    fn service_name(&self, id: ServiceId) -> String {
        let service = self.after.service(id).or_else(|| self.before.service(id));
        let spec = || self.before.templates_of_service(id).next().map(|spec| spec.service_name.clone());
        service
            .map(|service| service.spec.name.clone())
            .or_else(spec)
            .unwrap_or_else(|| name_from_id_bits(id.bits()))
    }

    fn network_name(&self, id: NetworkId) -> String {
        self.after
            .network(id)
            .map_or_else(|| name_from_id_bits(id.bits()), |network| network.spec.name.clone())
    }

    fn task_label(&self, task: &Task) -> String {
        let arrow =
            task.node.map(|node: NodeId| format!("→{}", name_from_id_bits(node.bits()))).unwrap_or_default();
        format!("{}.{}{arrow}", self.service_name(task.service), task.slot)
    }

    fn added_task(&self, task: &Task) -> String {
        let version =
            if task.spec_version.0 == 1 { String::new() } else { format!(" v{}", task.spec_version.0) };
        format!("+{} {}{version}", self.task_label(task), state_name(task.desired_state))
    }

    fn changed_task(&self, before: &Task, after: &Task) -> Option<String> {
        let mut line = self.task_label(after);
        let assigned = before.node != after.node;
        if before.desired_state != after.desired_state {
            line += &format!(" to-{}", state_name(after.desired_state));
        }
        if before.status.state != after.status.state && !assigned {
            line += &format!(" {}", state_name(after.status.state));
        }
        if before.addresses != after.addresses {
            for address in &after.addresses {
                line += &format!(" {}", address.address);
            }
        }
        if before.generic != after.generic {
            for resource in &after.generic {
                if let GenericResource::Named { kind, value } = resource {
                    line += &format!(" {kind}={value}");
                }
            }
        }
        if before.status.err != after.status.err && !after.status.err.is_empty() {
            line += &format!(" ({})", after.status.err);
        }
        (line != self.task_label(after) || assigned).then_some(line)
    }

    fn changed_service(&self, before: &Service, after: &Service) -> Option<String> {
        let mut line = after.spec.name.clone();
        if before.spec_version != after.spec_version {
            line += &format!(" v{}", after.spec_version.0);
        }
        if before.update_status != after.update_status
            && let Some(status) = &after.update_status
        {
            line += &format!(" {}", update_word(status.state));
        }
        if before.is_awaiting_dependencies() && !after.is_awaiting_dependencies() {
            line += " released";
        }
        if before.endpoint != after.endpoint {
            for port in &after.endpoint.ports {
                line += &format!(" {}:{}/{}", port.published, port.target, port.protocol.as_str());
            }
            for vip in &after.endpoint.virtual_ips {
                line += &format!(" {} {}", self.network_name(vip.network), vip.address);
            }
            if after.endpoint.ports.is_empty() && after.endpoint.virtual_ips.is_empty() {
                line += " endpoint";
            }
        }
        Some(line)
    }
}

fn node_name(node: &Node) -> String {
    name_from_id_bits(node.id.bits())
}

fn network_line(network: &Network) -> String {
    let subnet = network.subnet.map_or("none".into(), |subnet| subnet.to_string());
    let attachments: String =
        network.attachments.iter().map(|attachment| format!(" {}", attachment.address)).collect();
    format!("net {} {subnet} vni {}{attachments}", network.spec.name, network.vni.unwrap_or(0))
}

fn spec_label(spec: &TaskTemplate) -> String {
    format!("{} v{}", spec.service_name, spec.id.version.0)
}

fn update_word(state: UpdateState) -> &'static str {
    match state {
        UpdateState::Updating => "updating",
        UpdateState::Paused => "paused",
        UpdateState::Completed => "completed",
        UpdateState::RollbackStarted => "rollback_started",
        UpdateState::RollbackPaused => "rollback_paused",
        UpdateState::RollbackCompleted => "rollback_completed",
    }
}
