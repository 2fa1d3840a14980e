//! Tasks on bridge and macvlan networks of the cluster, on which each node allocates addresses itself.

use agent::TaskAssignment;
use container_config::endpoints::endpoint_id;
use engine_json::container::EndpointSettings;

use crate::{Runtime, inspect};

/// Returns `true` if a task may reach the outside, and none of its networks has a gateway.
pub(crate) fn needs_gateway_bridge(assignment: &TaskAssignment) -> bool {
    let (overlays, others) = (&assignment.networks, &assignment.spec.node_networks);
    (overlays.is_empty() && others.is_empty())
        || (others.iter().all(|it| it.spec.internal) && overlays.iter().any(|it| !it.internal))
}

impl Runtime {
    /// Connects a task to its networks that are not overlays, and creates its container.
    pub(crate) async fn create_container(
        &self,
        mut task: engine::TaskContainer,
        assignment: &TaskAssignment,
    ) -> Result<(), engine::Error> {
        let (service, spec) = (self.engine.network_service(), &assignment.spec);
        if spec.node_networks.is_empty() || task.attached.is_none() {
            return self.engine.create_task(task).await;
        }
        let interfaces = service.join_instances(&task.id, &spec.node_networks).await?;
        for (network, interface) in spec.node_networks.iter().zip(interfaces) {
            let attachments = spec.task.networks.iter().filter(|it| it.target == interface.network);
            let mut dns_names = inspect::dns_names(assignment);
            dns_names.extend(attachments.flat_map(|it| &it.aliases).chain([&spec.service_name]).cloned());
            let endpoint = EndpointSettings {
                dns_names,
                endpoint_id: endpoint_id(&task.id, &interface.network),
                network_id: interface.network.clone(),
                gateway: if network.spec.internal { String::new() } else { interface.gateway.to_string() },
                ip_address: interface.address.to_string(),
                ip_prefix_len: interface.prefix,
                mac_address: inspect::format_mac(interface.mac),
                ..EndpointSettings::default()
            };
            task.networks.insert(network.spec.name.clone(), endpoint);
            task.addresses.push(interface.address);
        }
        self.engine.create_task(task).await?;
        service.update_instance_names();
        Ok(())
    }
}
