//! Validation of placeholders in service specs.

use model::{Labels, NodeId, Platform, ServiceId, ServiceSpec, TaskId};

use crate::{Error, Placeholders, TaskContext};

/// Refuses a service with placeholders that no node could expand.
pub fn check_service(spec: &ServiceSpec) -> Result<(), Error> {
    of_example_task(&spec.name, &spec.labels).expand_container(&spec.task.container).map(drop)
}

/// Changes each `NAME=VALUE` of a service whose value is no valid template, so that it expands to that value.
pub fn escape_invalid_variables(service: &str, labels: &Labels, variables: &mut [String]) {
    let placeholders = of_example_task(service, labels);
    for variable in variables {
        let Some((name, value)) = variable.split_once('=') else { continue };
        let expanded = placeholders.expand(variable, &|_, _| None, &placeholders.task_budget);
        if matches!(expanded, Err(format::Error::Invalid(_))) {
            *variable = format!("{name}={}", value.replace("{{", r#"{{"{{"}}"#));
        }
    }
}

fn of_example_task(name: &str, labels: &Labels) -> Placeholders {
    let platform = Platform { architecture: "x86_64".into(), os: "linux".into() };
    Placeholders::new(TaskContext {
        service: ServiceId::from_bits(0),
        service_name: name,
        service_labels: labels,
        task: TaskId::from_bits(0),
        task_name: name,
        slot: 1,
        node: NodeId::from_bits(0),
        hostname: "node",
        platform: &platform,
    })
}
