//! Expansion of placeholders for the tasks that Drover will create.

use model::{
    ContainerSpec, Meta, Mode, NodeId, Platform, Secret, SecretKind, SecretMount, ServiceId, ServiceSpec,
    TaskId,
};
use placeholder::{Placeholders, TaskContext};

use crate::finding::Findings;
use crate::placement::Candidate;
use crate::slot::Slots;
use crate::view::View;
use crate::{Kind, Level, Node, Object, Plan, Risk, Service};

/// Differs from the id 0 also in its first characters, to which a template may shorten it.
pub(crate) const OTHER_ID: u128 = u128::MAX;

/// The ids with which a text is expanded. Only whether the text depends on them matters.
#[derive(Clone, Copy, Default)]
pub(crate) struct PlaceholderIds {
    pub service_and_node: u128,
    pub task: u128,
}

pub(crate) fn placeholders(
    spec: &ServiceSpec,
    slot: u64,
    node: Option<&Node>,
    ids: PlaceholderIds,
) -> Placeholders {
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

/// Expands the spec, secrets and configs of each replica as in both clusters, and reports what fails or differs.
pub(crate) fn check(
    spec: &ServiceSpec,
    slots: &Slots<'_>,
    candidates: &[Candidate<'_>],
    plan: &Plan,
    service: &mut Service,
) {
    let objects: Vec<&Object> = service.objects.iter().map(|index| &plan.objects[*index]).collect();
    let has_templates = objects.iter().any(|object| !object.body.spec_view().templating().is_null());
    if service.is_skipped
        || !has_templates && !service.spec.spec_view().task_template().json().to_string().contains("{{")
    {
        return;
    }
    let mounts = spec.task.container.secrets.iter().filter(|_| has_templates);
    let secrets: Vec<Secret> = mounts.map(|mount| mounted_secret(mount, &objects)).collect();
    let first = slots.last_nodes.is_empty().then_some((u64::from(spec.mode.has_slots()), None));
    for ((slot, last), position) in slots.last_nodes.iter().copied().chain(first).zip(1..) {
        let new_slot = match spec.mode {
            Mode::Replicated { .. } if slots.is_ambiguous => 1,
            Mode::Replicated { .. } => position,
            _ => slot,
        };
        // Without a task, it may have run on any node.
        for node in last.into_iter().chain(plan.nodes.iter().filter(|_| last.is_none())) {
            let counterpart =
                candidates.iter().find(|it| it.node.is_some_and(|it| it.swarm_id == node.swarm_id));
            let new_node = counterpart.map(Candidate::description);
            let new_ids = PlaceholderIds { service_and_node: OTHER_ID, task: 0 };
            let old = placeholders(spec, slot, Some(node), PlaceholderIds::default());
            let new = placeholders(spec, new_slot, new_node.as_ref().or(Some(node)), new_ids);
            compare(&spec.task.container, &secrets, &old, &new, &mut service.findings);
        }
    }
}

/// Its findings have neither values nor errors, which could quote a secret or an environment variable.
fn compare(
    spec: &ContainerSpec,
    secrets: &[Secret],
    old: &Placeholders,
    new: &Placeholders,
    findings: &mut Findings,
) {
    // The dry run refuses the placeholders of the spec.
    let (Ok(before), Ok(after)) = (old.expand_container(spec), new.expand_container(spec)) else { return };
    let mut changed = Vec::new();
    for (field, differs) in [
        ("Hostname", before.hostname != after.hostname),
        ("Env", before.env != after.env),
        ("Mounts", before.mounts != after.mounts),
    ] {
        changed.extend(differs.then(|| format!("TaskTemplate.ContainerSpec.{field}")));
    }
    let mounted: Vec<_> = spec.secrets.iter().zip(secrets).collect();
    for secret in secrets {
        let name = format!("{} {}", secret.kind, secret.spec.name);
        let content = new.expand_secret(secret, &after, &mounted);
        if content.is_err() {
            let message = format!(
                "Drover cannot expand the template of {name}: check its targets, and replace unsupported functions \
                 such as urlquery"
            );
            findings.add(Level::Refused, &message);
        } else if content != old.expand_secret(secret, &before, &mounted) {
            changed.push(name);
        }
    }
    for place in changed {
        let message = format!(
            "{place}: a placeholder gets another value, since Drover numbers slots from 1, and has its own ids and \
             descriptions of nodes: scale up until no slot is vacant, or use a fixed value"
        );
        findings.add(Level::Risk(Risk::ChangedPlaceholder), &message);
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
