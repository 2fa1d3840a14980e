//! Expansion of placeholders for the tasks that Drover will create.

use model::{Meta, NodeId, Platform, Secret, SecretKind, SecretMount, ServiceId, ServiceSpec, TaskId};
use placeholder::{Placeholders, TaskContext};

use crate::{Kind, Level, Node, Object, Plan, Service};

/// The ids with which a text is expanded. Only whether the text depends on them matters.
#[derive(Clone, Copy, Default)]
pub(crate) struct Ids {
    pub service_and_node: u128,
    pub task: u128,
}

pub(crate) fn placeholders(spec: &ServiceSpec, slot: u64, node: Option<&Node>, ids: Ids) -> Placeholders {
    let architecture = node.map(|node| node.architecture.clone()).unwrap_or_default();
    Placeholders::new(TaskContext {
        service: ServiceId::from_bits(ids.service_and_node),
        service_name: &spec.name,
        service_labels: &spec.labels,
        task: TaskId::from_bits(ids.task),
        task_name: &TaskId::from_bits(ids.task).to_string(),
        slot: u32::try_from(slot).unwrap_or(u32::MAX),
        node: NodeId::from_bits(ids.service_and_node),
        hostname: node.map_or("", |node| &node.hostname),
        platform: &Platform { architecture, os: "linux".into() },
    })
}

/// Refuses a service whose secrets or configs cannot be expanded for one of its replicas, given by slot and node.
pub(crate) fn check_secrets(
    spec: &ServiceSpec,
    replicas: &[(u64, Option<&Node>)],
    plan: &Plan,
    service: &mut Service,
) {
    let objects: Vec<&Object> = service.objects.iter().map(|index| &plan.objects[*index]).collect();
    if service.is_skipped || objects.iter().all(|object| object.body["Templating"].is_null()) {
        return;
    }
    let mounts = &spec.task.container.secrets;
    let secrets: Vec<Secret> = mounts.iter().map(|mount| mounted_secret(mount, &objects)).collect();
    let mounted: Vec<_> = mounts.iter().zip(&secrets).collect();
    for (slot, node) in replicas.iter().copied().chain(replicas.is_empty().then_some((1, None))) {
        let placeholders = placeholders(spec, slot, node.or(plan.nodes.first()), Ids::default());
        // The dry run refuses the placeholders of the spec.
        let Ok(container) = placeholders.expand_container(&spec.task.container) else { continue };
        for secret in
            secrets.iter().filter(|it| placeholders.expand_secret(it, &container, &mounted).is_err())
        {
            // The error could quote a secret or an environment variable.
            let message = format!(
                "Drover cannot expand the template of {} {}: check its targets, and replace unsupported functions \
                 such as urlquery",
                secret.kind, secret.spec.name
            );
            service.findings.add(Level::Refused, &message);
        }
    }
}

/// Returns the secret or config of a mount. It is empty if Swarm lacks its data, as with a driver.
fn mounted_secret(mount: &SecretMount, objects: &[&Object]) -> Secret {
    let kind = if mount.kind == SecretKind::Secret { Kind::Secret } else { Kind::Config };
    let spec = objects.iter().find(|it| it.kind == kind && it.name == mount.name).and_then(|object| {
        let request: engine_json::SecretSpec =
            engine_json::decode(object.body.to_string().as_bytes()).ok()?;
        model::SecretSpec::try_from(request).ok()
    });
    Secret { id: mount.id, meta: Meta::default(), kind: mount.kind, spec: spec.unwrap_or_default() }
}
