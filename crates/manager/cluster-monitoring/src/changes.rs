//! Conversion of the cluster state to [`WatchEvent`]s. Pure.

use engine_json::UpdateStatus;
use engine_json::extension::{NodeEntry, PortEntry, ServiceEntry, TaskEntry, WatchEvent};
use model::{Mode, Node, STACK_LABEL, Service, Task, Timestamp};
use store::{Difference, Object, View};

const NANOSECONDS_PER_MILLISECOND: i64 = 1_000_000;

/// Returns the complete state. The time is in milliseconds since 1970-01-01 UTC.
pub fn snapshot(view: &View, time: i64) -> WatchEvent {
    let tasks = view.tasks().map(|task| task_entry(task)).collect();
    WatchEvent { tasks, ..snapshot_without_tasks(view, time) }
}

pub(crate) fn snapshot_without_tasks(view: &View, time: i64) -> WatchEvent {
    WatchEvent {
        time,
        is_snapshot: true,
        nodes: view.nodes().map(|node| node_entry(node)).collect(),
        services: view.services().map(|service| service_entry(service)).collect(),
        ..WatchEvent::default()
    }
}

/// Returns the difference between two states. The cost is proportional to the changes.
pub fn changes(before: &View, after: &View, time: i64) -> WatchEvent {
    event_of(store::differences(before, after).iter(), time)
}

pub(crate) fn event_of<'a>(differences: impl Iterator<Item = &'a Difference>, time: i64) -> WatchEvent {
    let mut event = WatchEvent { time, ..WatchEvent::default() };
    for difference in differences {
        let object = match difference {
            Difference::Added(object) | Difference::Changed { after: object, .. } => object,
            Difference::Removed(object) => {
                event.removed.extend(id(object));
                continue;
            }
        };
        match object {
            Object::Node(node) => event.nodes.push(node_entry(node)),
            Object::Service(service) => event.services.push(service_entry(service)),
            Object::Task(task) => event.tasks.push(task_entry(task)),
            Object::Cluster(_)
            | Object::TaskTemplate(_)
            | Object::Network(_)
            | Object::Secret(_)
            | Object::ManifestReference(_)
            | Object::ImageTag(_)
            | Object::Release(_)
            | Object::StackRecord(_)
            | Object::BackupRecord(_)
            | Object::Standby(_)
            | Object::VolumeOperation(_)
            | Object::Certificate(_)
            | Object::Revision(_)
            | Object::KeptImage(_)
            | Object::VolumeBinding(_) => {}
        }
    }
    event
}

/// Returns the id of an object that user interfaces show.
fn id(object: &Object) -> Option<String> {
    match object {
        Object::Node(node) => Some(node.id.to_string()),
        Object::Service(service) => Some(service.id.to_string()),
        Object::Task(task) => Some(task.id.to_string()),
        Object::Cluster(_)
        | Object::TaskTemplate(_)
        | Object::Network(_)
        | Object::Secret(_)
        | Object::ManifestReference(_)
        | Object::ImageTag(_)
        | Object::Release(_)
        | Object::StackRecord(_)
        | Object::BackupRecord(_)
        | Object::Standby(_)
        | Object::VolumeOperation(_)
        | Object::Certificate(_)
        | Object::Revision(_)
        | Object::KeptImage(_)
        | Object::VolumeBinding(_) => None,
    }
}

fn node_entry(node: &Node) -> NodeEntry {
    let description = node.description.as_deref();
    NodeEntry {
        id: node.id.to_string(),
        name: node.name(),
        role: node.role.as_str().to_owned(),
        availability: node.spec.availability.as_str().to_owned(),
        state: node.status.state.as_str().to_owned(),
        message: node.status.message.clone(),
        address: node.status.address.map(|address| address.to_string()).unwrap_or_default(),
        cpus: description.map_or(0.0, |description| description.nano_cpus as f64 / 1e9),
        memory_bytes: description.map_or(0, |description| description.memory_bytes),
        engine_version: description.map(|description| description.engine.version.clone()).unwrap_or_default(),
    }
}

pub(crate) fn service_entry(service: &Service) -> ServiceEntry {
    let (mode, replicas) = match service.spec.mode {
        Mode::Replicated { replicas } => ("replicated", Some(replicas)),
        Mode::Global => ("global", None),
        Mode::ReplicatedJob { total_completions, .. } => ("replicated-job", Some(total_completions)),
        Mode::GlobalJob => ("global-job", None),
    };
    let update = service.reported_update_status().as_ref().map(UpdateStatus::from);
    let ports = service.endpoint.ports.iter().map(|port| PortEntry {
        host_ips: port.host_ips.clone(),
        published: port.published,
        target: port.target,
        protocol: port.protocol.as_str().to_owned(),
    });
    ServiceEntry {
        id: service.id.to_string(),
        name: service.spec.name.clone(),
        stack: service.spec.labels.get(STACK_LABEL).cloned().unwrap_or_default(),
        mode: mode.to_owned(),
        replicas: replicas.filter(|_| service.spec.schedule().is_none()),
        schedule_state: schedule_state(service).to_owned(),
        image: service.spec.task.container.image.clone(),
        spec_version: service.spec_version.0,
        ports: ports.collect(),
        update_state: update.as_ref().map(|update| update.state.clone()).unwrap_or_default(),
        update_message: update.map(|update| update.message).unwrap_or_default(),
        has_previous: service.previous_spec().is_some(),
        state: String::new(),
        restarts: 0,
        finished_at: None,
    }
}

fn schedule_state(service: &Service) -> &'static str {
    match service.spec.schedule() {
        None => "",
        Some(_) if service.last_result().is_some_and(|run| run.state.is_failure()) => "last_run_failed",
        Some(schedule) if schedule.is_paused => "schedule_paused",
        Some(_) => "scheduled",
    }
}

fn task_entry(task: &Task) -> TaskEntry {
    TaskEntry {
        id: task.id.to_string(),
        service: task.service.to_string(),
        slot: task.slot,
        node: task.node.map(|node| node.to_string()).unwrap_or_default(),
        state: task.status.state.as_str().to_owned(),
        desired_state: task.desired_state.as_str().to_owned(),
        since: milliseconds(task.status.at),
        version: task.meta.version.0,
        spec_version: task.spec_version.0,
        error: task.status.err.to_string(),
        restarts: task.restarts.total,
    }
}

pub(crate) fn milliseconds(time: Timestamp) -> i64 {
    time.0 / NANOSECONDS_PER_MILLISECOND
}

#[cfg(test)]
mod tests {
    use testkit::TestCluster;

    use super::*;

    #[test]
    fn idle_schedule_lacks_no_replicas_and_shows_its_last_result() {
        use model::{RunState, SkipReason};
        let mut job = testkit::notation::service("dump job=1/1 drover.schedule=@daily");

        for (state, expected) in [
            (RunState::Failed, "last_run_failed"),
            (RunState::Skipped(SkipReason::Deadline), "last_run_failed"),
            (RunState::Completed, "scheduled"),
        ] {
            job.schedule_status.get_or_insert_default().push(testkit::notation::NOW).state = state;

            let entry = service_entry(&job);
            assert_eq!((entry.replicas, entry.schedule_state.as_str()), (None, expected));
        }
    }

    #[test]
    fn changes_lead_from_one_snapshot_to_the_next() {
        let (before, after) =
            (TestCluster::parse("node a | web x2"), TestCluster::parse("node a | node b | web x3"));

        let event = changes(&before.view, &after.view, 7);

        let first = snapshot(&before.view, 5);
        assert!(first.is_snapshot && !event.is_snapshot);
        assert_eq!((first.nodes.len(), first.services[0].replicas), (1, Some(2)));
        assert_eq!(event.nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>(), ["b"]);
        assert_eq!(event.services[0].replicas, Some(3));
        assert!(changes(&after.view, &after.view, 9).is_empty());
    }
}
