//! Lets two services keep starting that already run together on an exclusive directory.
//!
//! That happens if a database and its sidecar start on an empty directory, and only the files show the database. The
//! sidecar would otherwise lock the database out at its first restart. `drover why` reports the pair.

use std::collections::BTreeSet;

use model::{Mount, ServiceId, Task, TaskState, TaskTemplate};
use store::{Draft, View};

use crate::scope::Scope;

pub(crate) fn plan(draft: &mut Draft, id: ServiceId, scope: Scope<'_>) {
    let view = draft.view();
    if !view.templates_of_service(id).any(|template| template.excludes_other_servers) {
        return;
    }
    let mut services = BTreeSet::new();
    for task in scope.tasks(view, id).filter(|task| task.has_exclusive_mount()) {
        let own = served_directories(view, task);
        let on_node = task.node.into_iter().flat_map(|node| view.tasks_on_node(node));
        for other in on_node.filter(|other| other.service != id && other.has_exclusive_mount()) {
            if served_directories(view, other)
                .iter()
                .any(|mount| own.iter().any(|it| it.is_same_directory(mount)))
            {
                services.extend([id, other.service]);
            }
        }
    }
    let templates = services.into_iter().flat_map(|service| view.templates_of_service(service));
    for template in Vec::from_iter(templates.filter(|template| template.excludes_other_servers).cloned()) {
        draft.put(TaskTemplate { excludes_other_servers: false, ..TaskTemplate::clone(&template) });
    }
}

/// Returns the exclusive directories of a running server, without those whose names have placeholders.
fn served_directories<'a>(view: &'a View, task: &Task) -> Vec<&'a Mount> {
    let is_server = task.is_live()
        && task.status.state == TaskState::Running
        && !task.is_job
        && view.is_exclusive_server(task);
    let template = view.template(task.template_id()).filter(|it| is_server && !it.task.is_init_container());
    let Some(template) = template else { return Vec::new() };
    // Only a server has a nested database open, and its node stops the second one.
    let targets = task
        .status
        .mounts
        .iter()
        .flat_map(|report| report.exclusive.iter().filter(|it| !report.nested_databases.contains(it)));
    targets
        .filter_map(|target| template.mount_at(target))
        .filter(|mount| !mount.source.contains("{{"))
        .collect()
}
