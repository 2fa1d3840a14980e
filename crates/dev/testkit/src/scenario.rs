//! Scenarios: the reaction of a stage to a sequence of events.

use std::time::Duration;

use model::{NodeId, ServiceId, SpecVersion, Task, TaskStatus};

use crate::cluster::{Stage, TestCluster, sorted_lines};
use crate::notation::value::{end_cause, state_of};
use crate::{describe, notation};

/// Checks the changes of a stage after each step. The events of the first step may be empty.
///
/// Events are separated by commas:
///
/// ```text
/// pass 5s                    time passes
/// web.1 running              the newest task of the slot reports this state; with →a the newest one on node a
/// web.1 @a starting          the task is also assigned to node a
/// web.1 running +80 -443     the task listens on port 80, and not on its known port 443
/// web.1 -80 ~80              the task listens on port 80 only at a loopback address
/// web.1 failed cause=user    the task also reports the cause of its end
/// web.1 check=overloaded     its health check times out; also `unresponsive`, `unhealthy` and `passing`
/// node a down                the node is replaced by the one in the notation
/// service web x3 v2          the service is updated; its endpoint is kept and its update status is cleared
/// remove web | remove node a
/// ```
#[track_caller]
pub fn scenario(stage: Stage, cluster: &str, steps: &[(&str, &str)]) {
    let mut test_cluster = TestCluster::parse(cluster);
    for (at, (events, expected)) in steps.iter().enumerate() {
        for event in events.split(',').map(str::trim).filter(|event| !event.is_empty()) {
            apply_event(&mut test_cluster, event);
        }
        let before = test_cluster.view.clone();

        test_cluster.run_stage(stage);

        let mut changed = describe(&before, &test_cluster.view);
        changed.sort();
        assert_eq!(changed, sorted_lines(expected), "after step {}: {events}", at + 1);
    }
}

/// Applies one of the events of a [`scenario`].
pub fn apply_event(cluster: &mut TestCluster, event: &str) {
    let (first, rest) = event.split_once(' ').unwrap_or((event, ""));
    match first {
        "pass" => cluster.advance_clock(seconds(rest)),
        "node" => cluster.edit(|draft| draft.put(notation::node(rest))),
        "service" => update_service(cluster, rest),
        "remove" => match rest.strip_prefix("node ") {
            Some(node) => cluster.edit(|draft| draft.delete(NodeId::from_bits(notation::id_bits(node)))),
            None => cluster.edit(|draft| draft.delete(ServiceId::from_bits(notation::id_bits(rest)))),
        },
        task => report_state(cluster, task, rest),
    }
}

fn seconds(text: &str) -> Duration {
    let count = text.strip_suffix('s').expect("a time ends in s");
    Duration::from_secs_f64(count.parse().expect(text))
}

/// Updates a service as the crate `control` does: a higher version replaces the spec and saves the previous one.
fn update_service(cluster: &mut TestCluster, words: &str) {
    let mut service = notation::service(words);
    let before = cluster.view.service(service.id).cloned();
    let mut max_version = SpecVersion(0);
    if let Some(before) = before {
        max_version = before.spec_version_max;
        service.endpoint = before.endpoint.clone();
        service.revisions = before.revisions.clone();
        if before.spec_version != service.spec_version {
            service.revisions.previous =
                Some(model::RevisionRef::new(before.spec.clone(), before.spec_version));
        } else {
            service.update_status = before.update_status.clone();
        }
    }
    service.spec_version_max = max_version.max(service.spec_version);
    cluster.edit(|draft| {
        draft.put(notation::spec_at(&service, service.spec_version));
        draft.put(service);
    });
}

fn report_state(cluster: &mut TestCluster, label: &str, words: &str) {
    let id = newest_task(cluster, label).id;
    let now = cluster.now;
    cluster.change_tasks(
        |task| task.id == id,
        |task| {
            let mut status = TaskStatus { at: now, ..task.status.clone() };
            let ports = |sign| {
                words
                    .split_whitespace()
                    .filter_map(|word| word.strip_prefix(sign)?.parse::<u16>().ok())
                    .collect()
            };
            if words.split_whitespace().any(|word| word.starts_with(['+', '-'])) {
                status.listeners = Some(
                    model::Listeners { open: ports('+'), closed: ports('-'), loopback: ports('~') }.into(),
                );
            }
            for word in words.split_whitespace().filter(|word| !word.starts_with(['+', '-', '~'])) {
                if let Some(name) = word.strip_prefix("cause=") {
                    status.cause = Some(end_cause(name));
                    continue;
                }
                if let Some(name) = word.strip_prefix("check=") {
                    status.check_failure = match name {
                        "overloaded" => Some(model::CheckFailure::Overloaded),
                        "unresponsive" => Some(model::CheckFailure::Unresponsive),
                        "unhealthy" => Some(model::CheckFailure::Unhealthy),
                        "restarting" => Some(model::CheckFailure::Restarting),
                        "passing" => None,
                        _ => panic!("no such result of a check: {name}"),
                    };
                    continue;
                }
                match word.strip_prefix('@') {
                    Some(node) => task.node = Some(NodeId::from_bits(notation::id_bits(node))),
                    None => status.state.advance_to(state_of(word)),
                }
            }
            task.apply_status(status);
        },
    );
}

fn newest_task(cluster: &TestCluster, label: &str) -> Task {
    let (label, node) = label.split_once('→').map_or((label, None), |(label, node)| (label, Some(node)));
    let (service, slot) = label.split_once('.').unwrap_or_else(|| panic!("no such event: {label}"));
    let slot: u32 = slot.parse().expect(label);
    let node = node.map(|node| NodeId::from_bits(notation::id_bits(node)));
    let tasks = cluster.view.tasks_of_service(ServiceId::from_bits(notation::id_bits(service)));
    let candidates = tasks.filter(|task| task.slot == slot && (node.is_none() || task.node == node));
    let newest = candidates.max_by_key(|task| (task.meta.created_at, task.is_live(), task.id));
    (**newest.unwrap_or_else(|| panic!("no task {label}"))).clone()
}
