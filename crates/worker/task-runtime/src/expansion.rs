//! Expansion of placeholders in the spec, the secrets and the configs of a task.

use std::collections::BTreeMap;
use std::sync::Arc;

use agent::{RuntimeError, TaskAssignment};
use container::InMemoryFile;
use model::{Labels, NodeDescription, NodeId, ProjectArchive, Secret, SecretMount};
use placeholder::{Placeholders, TaskContext};

/// Returns the assignment with all placeholders expanded, and the files of its secrets and configs.
pub fn expand(
    assignment: &TaskAssignment,
    node: NodeId,
    description: &NodeDescription,
) -> Result<(TaskAssignment, Vec<InMemoryFile>), RuntimeError> {
    let name = assignment.container_name();
    let placeholders =
        Placeholders::new(TaskContext::new(&assignment.task, &name, &assignment.spec, (node, description)));
    let explain = |error: placeholder::Error| RuntimeError::new(error.to_string());
    let mut container = placeholders.expand_container(&assignment.spec.task.container).map_err(explain)?;
    // On the network of the host, a container has the name of the host.
    if container.hostname.is_empty() && !crate::container_spec::uses_host_network(assignment) {
        container.hostname = engine_json::inherited_hostname(&assignment.task).unwrap_or_default();
    }
    let secrets = referenced_secrets(assignment)?;
    let file = |(reference, secret): &(&SecretMount, &Secret)| {
        let SecretMount { uid, gid, mode, .. } = **reference;
        let content = placeholders.expand_secret(secret, &container, &secrets).map_err(explain)?;
        Ok(InMemoryFile { target: reference.path().into(), content, uid, gid, mode })
    };
    let files = secrets.iter().map(file).collect::<Result<_, RuntimeError>>()?;
    let stored: Vec<&str> = assignment.spec.task.images().collect();
    let mut assignment = assignment.clone();
    Arc::make_mut(&mut assignment.spec).task.container = container;
    assignment.spec.task.images().try_for_each(|image| check_archive(image, &stored))?;
    Ok((assignment, files))
}

/// Refuses a project archive that the stored spec does not name, and that managers have thus not authorized.
fn check_archive(expanded: &str, stored: &[&str]) -> Result<(), RuntimeError> {
    if ProjectArchive::parse(expanded).is_some() && !stored.contains(&expanded) {
        return Err(RuntimeError::new(format!("placeholders cannot name the project archive {expanded}")));
    }
    Ok(())
}

/// Returns the expanded names of the task's named volumes, with their mount options.
pub fn named_volumes(
    assignment: &TaskAssignment,
    node: NodeId,
    description: &NodeDescription,
) -> Result<BTreeMap<String, Labels>, RuntimeError> {
    let name = assignment.container_name();
    let placeholders =
        Placeholders::new(TaskContext::new(&assignment.task, &name, &assignment.spec, (node, description)));
    let mut volumes = BTreeMap::new();
    for mount in assignment.spec.mounts() {
        let Some(volume) = mount.named_volume() else { continue };
        let name = placeholders.expand_source(mount).map_err(|error| RuntimeError::new(error.to_string()))?;
        volumes.insert(name, volume.driver.as_ref().map(|(_, options)| options.clone()).unwrap_or_default());
    }
    Ok(volumes)
}

/// Returns the secrets and configs that the task references. They are part of its assignment.
fn referenced_secrets(assignment: &TaskAssignment) -> Result<Vec<(&SecretMount, &Secret)>, RuntimeError> {
    let references = assignment.spec.task.container.secrets.iter();
    let secrets = references.map(|reference| {
        let secret = assignment.secrets.iter().find(|secret| secret.id == reference.id);
        let missing = || RuntimeError::new(format!("{} not found: {}", reference.kind, reference.name));
        Ok((reference, &**secret.ok_or_else(missing)?))
    });
    secrets.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_cannot_name_a_project_archive() {
        let archive = ProjectArchive::of_layer("bank", image::Digest::of(b"tar")).to_string();
        let template = "{{.Service.Labels.source}}";

        assert!(check_archive(&archive, &[template]).is_err());
        assert!(check_archive(&archive, &[archive.as_str()]).is_ok());
        assert!(check_archive("nginx", &[template]).is_ok());
    }
}
