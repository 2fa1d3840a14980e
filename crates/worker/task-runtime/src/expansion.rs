//! Expansion of placeholders in the spec, the secrets and the configs of a task.

use std::sync::Arc;

use agent::{RuntimeError, TaskAssignment};
use container::InMemoryFile;
use model::{NodeDescription, NodeId, ProjectArchive, Secret, SecretMount};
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
    let container = placeholders.expand_container(&assignment.spec.task.container).map_err(explain)?;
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

/// Returns the expanded names of the task's named volumes.
pub fn volume_names(
    assignment: &TaskAssignment,
    node: NodeId,
    description: &NodeDescription,
) -> Result<Vec<String>, RuntimeError> {
    let name = assignment.container_name();
    let placeholders =
        Placeholders::new(TaskContext::new(&assignment.task, &name, &assignment.spec, (node, description)));
    let mounts = assignment.spec.mounts().filter(|mount| mount.named_volume().is_some());
    let names: Result<_, _> = mounts.map(|mount| placeholders.expand_source(mount)).collect();
    names.map_err(|error| RuntimeError::new(error.to_string()))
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
