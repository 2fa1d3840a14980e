//! Validation of placeholders in service specs.

use model::{NodeId, Platform, ServiceId, ServiceSpec, TaskId};

use crate::{Error, Placeholders, TaskContext};

/// Refuses a service with placeholders that no node could expand.
pub fn check_service(spec: &ServiceSpec) -> Result<(), Error> {
    let platform = Platform { architecture: "x86_64".into(), os: "linux".into() };
    let placeholders = Placeholders::new(TaskContext {
        service: ServiceId::from_bits(0),
        service_name: &spec.name,
        service_labels: &spec.labels,
        task: TaskId::from_bits(0),
        task_name: &spec.name,
        slot: 1,
        node: NodeId::from_bits(0),
        hostname: "node",
        platform: &platform,
    });
    placeholders.expand_container(&spec.task.container).map(drop)
}
