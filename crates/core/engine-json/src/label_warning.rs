//! The warnings about the labels in the spec of a service, which clients and the daemon both report.

use label::{Object, Warning};

use crate::ServiceSpec;

impl ServiceSpec {
    /// Returns the labels without effect: those of the service, of its containers and of its volumes.
    pub fn ineffective_labels(&self) -> impl Iterator<Item = Warning<'_>> {
        let containers = || self.task_template.container_spec.iter();
        let volumes =
            containers().flat_map(|container| &container.mounts).flat_map(|mount| &mount.volume_options);
        let ports = self.endpoint_spec.iter().flat_map(|endpoint| &endpoint.ports);
        let targets: Vec<u32> = ports.map(|port| port.target_port).collect();
        label::warnings(Object::Service, &self.labels)
            .chain(label::probable_mistakes(&self.labels, &targets))
            .chain(containers().flat_map(|container| label::warnings(Object::Container, &container.labels)))
            .chain(volumes.flat_map(|volume| label::warnings(Object::Volume, &volume.labels)))
    }

    /// Returns the texts with which the daemon warns about them.
    pub fn label_warnings(&self) -> Vec<String> {
        self.ineffective_labels().map(|warning| format!("service {}: {warning}", self.name)).collect()
    }
}
