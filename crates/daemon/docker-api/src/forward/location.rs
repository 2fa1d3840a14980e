//! The node of a task's container.

use std::sync::Arc;

use engine_json::container_id;
use model::{NodeId, Task, TaskState};
use store::View;

/// The shortest prefix of a container's id that is searched. Clients show twelve digits.
const ID_PREFIX_LENGTH_MIN: usize = 4;

/// A container of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Location {
    pub node: NodeId,
    pub container: String,
}

/// Finds the container of a task by `SERVICE.SLOT`, by the container's name, `SERVICE.SLOT.TASK`, by the id of the task,
/// or by the container's id or a prefix of it. Returns `None` if there is none, or if several have the prefix.
///
/// A slot stands for its running task, and otherwise for the last one.
pub(crate) fn find_container(view: &View, name: &str) -> Option<Location> {
    let task = find_task(view, name)?;
    Some(Location { node: task.node?, container: container_id(task.id) })
}

/// Finds the task of a container by any of the container's names.
pub(crate) fn find_task<'a>(view: &'a View, name: &str) -> Option<&'a Arc<Task>> {
    let name = name.trim_start_matches('/');
    find_by_name(view, name).or_else(|| find_by_id(view, name))
}

/// Returns `true` for an id prefix that may also be the name of another container, such as `db` or `cafe`.
pub(crate) fn is_short_prefix(text: &str, id: &str) -> bool {
    text.len() < format::SHORT_ID_LENGTH && id.starts_with(text)
}

fn find_by_name<'a>(view: &'a View, name: &str) -> Option<&'a Arc<Task>> {
    let (service, last) = name.rsplit_once('.').unwrap_or(("", name));
    if let Some(task) = last.parse().ok().and_then(|id| view.task(id)) {
        return Some(task);
    }
    let service = view.service_by_name(service)?.id;
    let tasks = view.tasks_of_slot(service, last.parse().ok()?).filter(|task| task.node.is_some());
    let is_running = |task: &Task| task.status.state == TaskState::Running;
    tasks.max_by_key(|task| (is_running(task), task.meta.created_at))
}

fn find_by_id<'a>(view: &'a View, prefix: &str) -> Option<&'a Arc<Task>> {
    if prefix.len() < ID_PREFIX_LENGTH_MIN || !prefix.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    let mut matches = view.tasks().filter(|task| container_id(task.id).starts_with(prefix));
    let first = matches.next()?;
    matches.next().is_none().then_some(first)
}

#[cfg(test)]
mod tests {
    use testkit::notation;

    use super::*;

    #[test]
    fn containers_are_found_by_all_their_names() {
        let view = notation::parse("node a | node b | shop_web x2 : 1→a running, 2→b running");
        let task = view.tasks().find(|task| task.slot == 2).unwrap();
        let expected = Location { node: task.node.unwrap(), container: container_id(task.id) };

        let id = container_id(task.id);
        let names = [
            "shop_web.2",
            "/shop_web.2",
            &task.id.to_string(),
            &format!("shop_web.2.{}", task.id),
            &id,
            &id[..12],
        ];
        for name in names {
            assert_eq!(find_container(&view, name).as_ref(), Some(&expected), "{name}");
        }
        for missing in ["shop_web", "shop_web.3", "web.2", "", ".", "b", "dead"] {
            assert_eq!(find_container(&view, missing), None, "{missing}");
        }
    }

    #[test]
    fn slot_stands_for_its_running_task() {
        let view = notation::parse("node a | node b | web x1 : 1→a failed made=9s, 1→b running made=20s");

        let running = view.tasks().find(|task| task.status.state == TaskState::Running).unwrap();

        assert_eq!(find_container(&view, "web.1").unwrap().node, running.node.unwrap());
    }
}
