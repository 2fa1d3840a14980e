//! The endpoints of versions that have failed their update, and of replicas that load a dump.

use std::sync::Arc;

use model::{
    Cutover, CutoverPhase, ExpectedPorts, FormerCopy, SpecVersion, TaskVolume, Verdict, VolumeBinding,
    VolumeId,
};

use super::*;

/// Returns a cluster with one running task on `network` for each element of `tasks`.
fn cluster(network: &str, service: &str, rejected: Option<u32>, tasks: &[&str]) -> View {
    let task = |(slot, words): (u8, &&str)| {
        format!("{slot}→{} running {} ip={network}:10.0.0.1{slot}", &words[..1], &words[1..])
    };
    let tasks = (1..).zip(tasks).map(task).collect::<Vec<_>>().join(", ");
    let clause = if network == "ingress" { "ingress" } else { "net back" };
    let mut view = notation::parse(&format!(
        "node a | node b down | {clause} subnet=10.0.0.0/24 vni=4096 | web {service} : {tasks}"
    ));
    let mut web = (**view.service(service_id("web")).unwrap()).clone();
    if let Some(version) = rejected.map(SpecVersion) {
        let started_at = web.update_status.as_ref().and_then(|status| status.started_at).unwrap_or_default();
        web.request_check.record(Verdict { version, started_at, fails_update: true, ..Verdict::default() });
    }
    view.apply(view.index() + 1, Timestamp(0), [Change::Put(web.into())]).unwrap();
    view
}

/// Returns the versions of the endpoints that get traffic.
fn served(items: &AssignmentItems) -> Vec<u32> {
    let endpoints = items
        .values()
        .filter_map(|item| if let AssignmentItem::Endpoint(it) = item { Some(it) } else { None });
    endpoints.filter(|it| it.serving && !it.is_waiting).map(|it| it.spec_version.0).collect()
}

#[test]
fn failed_version_is_withdrawn_only_while_others_can_serve() {
    for network in ["ingress", "back"] {
        let mut publisher = Publisher::default();
        publisher.advance(cluster(network, "v1", None, &["a"]), ManagerAddresses::new());
        let mut items = subscribe(&mut publisher, node_id("a"));
        for (service, rejected, tasks, expected) in [
            ("v2 status=updating", None, vec!["a v1", "a"], vec![1, 2]),
            ("v2 status=paused", None, vec!["a v1", "a"], vec![1]),
            ("v2 status=paused", None, vec!["a v1", "a", "a"], vec![1, 2, 2]),
            ("v2 status=paused", Some(2), vec!["a v1", "a", "a"], vec![1]),
            ("v2 status=paused", Some(2), vec!["a v1 to-shutdown", "a", "a"], vec![2, 2]),
            ("v3 status=updating", Some(2), vec!["a", "a v2", "a v2"], vec![3]),
            ("v2 status=paused", Some(2), vec!["b v1", "a", "a"], vec![2, 2]),
        ] {
            let updates =
                publisher.advance(cluster(network, service, rejected, &tasks), ManagerAddresses::new());

            decode(&updates[&node_id("a")]).apply(&mut items);
            assert_eq!(served(&items), expected, "{network}: {service} {rejected:?} {tasks:?}");
        }
    }
}

#[test]
fn replica_without_the_new_target_port_is_no_substitute() {
    for (port, withdrawn) in [(80, 1), (81, 0)] {
        let mut view = cluster("ingress", "v2 status=paused publish=80:80", None, &["a v1", "a"]);
        let mut old = Task::clone(view.tasks().find(|task| task.slot == 1).unwrap());
        old.expected_ports = Some(Arc::new(ExpectedPorts {
            targets: [port].into_iter().collect(),
            ..ExpectedPorts::default()
        }));

        view.apply(view.index() + 1, Timestamp(0), [Change::Put(old.into())]).unwrap();

        assert_eq!(withdrawn_endpoints(&view, service_id("web")).len(), withdrawn, "{port}");
    }
}

#[test]
fn replica_gets_no_traffic_until_its_dump_is_loaded() {
    let (node, id) = (node_id("a"), VolumeId::from_bits(1));
    for network in ["ingress", "back"] {
        let mut view = cluster(network, "v1 volume=data", None, &["a"]);
        let mut task = Task::clone(view.tasks().next().unwrap());
        task.volumes = [TaskVolume { name: "data".into(), id: Some(id) }].into();
        let changes = [Change::Put(task.into()), Change::Put(VolumeBinding::new("data").into())];
        view.apply(view.index() + 1, Timestamp(0), changes).unwrap();
        let mut publisher = Publisher::default();
        publisher.advance(view.clone(), ManagerAddresses::new());
        let mut items = subscribe(&mut publisher, node);
        for (phase, expected) in [
            (Some(CutoverPhase::Loading(FormerCopy { node, id })), 0),
            (None, 1),
            (Some(CutoverPhase::Reverting(FormerCopy { node, id })), 0),
        ] {
            let mut binding = VolumeBinding::clone(view.volume_binding("data").unwrap());
            binding.cutover = phase.map(|phase| Cutover { id, node, deadline: Timestamp(0), phase });
            view.apply(view.index() + 1, Timestamp(0), [Change::Put(binding.into())]).unwrap();

            let updates = publisher.advance(view.clone(), ManagerAddresses::new());

            decode(&updates[&node]).apply(&mut items);
            assert_eq!(served(&items).len(), expected, "{network}: {phase:?}");
        }
    }
}

#[test]
fn failed_successor_is_withdrawn_while_the_replaced_service_serves() {
    let words = "stack=s publish=80:80";
    let alone = cluster("ingress", &format!("{words} status=paused"), Some(1), &["a"]);
    let (mut both, mut old) = (alone.clone(), notation::service(&format!("old {words}")));
    old.meta.created_at = Timestamp(-1);
    let ready = model::Task::clone(alone.tasks().next().unwrap());
    let task = model::Task {
        id: model::TaskId::from_bits(99),
        service: old.id,
        addresses: Default::default(),
        node: None,
        ..ready
    };
    both.apply_unchecked(&Change::Put(old.into()));
    let without_replica = both.clone();
    both.apply_unchecked(&Change::Put(task.into()));
    for after in [alone, without_replica] {
        let mut publisher = Publisher::default();
        publisher.advance(both.clone(), ManagerAddresses::new());
        let mut items = subscribe(&mut publisher, node_id("a"));
        assert!(served(&items).is_empty());

        let updates = publisher.advance(after, ManagerAddresses::new());

        decode(&updates[&node_id("a")]).apply(&mut items);
        assert_eq!(served(&items), [1]);
    }
}

#[test]
fn only_a_task_that_an_update_stops_is_a_fallback() {
    use model::{StopCause, TaskState};
    for (desired, cause, expected) in [
        (TaskState::Shutdown, StopCause::User, true),
        (TaskState::Shutdown, StopCause::Cluster, false),
        (TaskState::Remove, StopCause::User, false),
    ] {
        let mut view = cluster("ingress", "v1", None, &["a"]);
        let mut task = (**view.tasks().next().unwrap()).clone();
        task.request_stop(desired, cause);
        view.apply_unchecked(&Change::Put(task.into()));
        let mut publisher = Publisher::default();
        publisher.advance(view, ManagerAddresses::new());

        let items = subscribe(&mut publisher, node_id("a"));

        let is_fallback = |item: &AssignmentItem| matches!(item, AssignmentItem::Endpoint(endpoint) if endpoint.is_fallback);
        assert_eq!(items.values().any(is_fallback), expected, "{desired:?} {cause:?}");
    }
}
