//! The gaps in which proxies hold the clients of a service.

use std::sync::Arc;

use model::Listeners;

use super::*;

/// Returns a cluster in which the tasks of version 1 have listened.
fn cluster(service: &str) -> View {
    let mut view = notation::parse(&format!("node a | web v2 {service}"));
    let old = view.tasks().filter(|task| task.spec_version.0 == 1);
    for mut task in old.map(|task| Task::clone(task)).collect::<Vec<_>>() {
        let listeners = Listeners { open: [80].into_iter().collect(), ..Listeners::default() };
        task.status.listeners = Some(Arc::new(listeners));
        view.apply_unchecked(&Change::Put(task.into()));
    }
    view
}

#[test]
fn gap_is_planned_only_while_an_update_leaves_a_server_without_a_replica() {
    for (service, expected) in [
        ("status=updating : 1→a running to-shutdown v1, 1→a ready to-ready", true),
        ("status=updating : 1→a shutdown to-shutdown v1, 1→a starting", true),
        ("status=updating : 1→a shutdown to-shutdown v1, 1→a running", true),
        ("status=updating publish=80:80 : 1→a starting", true),
        ("status=updating publish=80:80 : 1→a running", false),
        ("status=updating : 1→a starting", false),
        ("status=updating : 1→a running v1, 1→a starting", false),
        ("x2 status=updating : 1→a shutdown to-shutdown v1, 1→a starting, 2→a running v1", false),
        ("x0 status=updating : 1→a running to-remove v1", false),
        ("status=paused : 1→a shutdown to-shutdown v1, 1→a failed", false),
        ("status=paused : 1→a failed to-shutdown, 1→a starting", false),
        ("status=paused : 1→a failed to-shutdown, 1→a starting v1", true),
        ("status=paused : 1→a failed to-shutdown, 1→a running v1", false),
        ("publish=80:80 : 1→a failed to-shutdown, 1→a starting", false),
    ] {
        let input = AssignmentInput { view: &cluster(service), managers: &ManagerAddresses::new() };

        let items = complete(input, node_id("a"));

        let has_gap =
            items.values().any(|item| matches!(item, AssignmentItem::Policy(it) if it.has_planned_gap));
        assert_eq!(has_gap, expected, "{service}");
    }
}

#[test]
fn gap_ends_with_the_status_of_the_successor() {
    let before = cluster("status=updating publish=80:80 : 1→a starting");
    let mut task = Task::clone(before.tasks().next().unwrap());
    task.status.state = TaskState::Running;
    let (mut after, managers) = (before.clone(), ManagerAddresses::new());
    after.apply(after.index() + 1, Timestamp(0), [Change::Put(task.into())]).unwrap();
    let [before, after] = [&before, &after].map(|view| AssignmentInput { view, managers: &managers });

    let sent = difference(before, after, node_id("a")).unwrap();

    assert_eq!(sent.removed, [ItemKey::Policy(service_id("web"))]);
}
