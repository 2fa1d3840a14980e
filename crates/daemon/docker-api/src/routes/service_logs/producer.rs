//! The tasks that log lines name, whether they exist or not.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use engine_json as json;
use engine_json::container::LogConfig;
use engine_json::extension::ArchivedLog;
use model::{NodeId, ServiceId, Task, TaskId, TaskState};
use store::View;

const ID_KEYS: [&str; 3] =
    ["com.docker.swarm.node.id", "com.docker.swarm.service.id", "com.docker.swarm.task.id"];
/// The time for which a deleted task can be inspected. A client that writes to a pager reads its lines late.
const LIFETIME: Duration = Duration::from_secs(3600);
const DELETED_TASKS_MAX: usize = 20_000;

/// The task that has written a log.
#[derive(Debug, Clone)]
pub(in crate::routes) struct Producer {
    pub task: TaskId,
    pub service: ServiceId,
    pub node: NodeId,
    pub slot: u32,
    pub tty: bool,
    /// The text that precedes its lines on request.
    pub details: String,
}

impl Producer {
    pub fn new(task: TaskId, service: ServiceId, node: NodeId, attributes: &json::Labels) -> Self {
        let [node_key, service_key, task_key] = ID_KEYS;
        let mut details = format!("{node_key}={node},{service_key}={service},{task_key}={task}");
        if !attributes.is_empty() {
            details = format!("{details},{}", LogConfig::format_details(attributes));
        }
        Self { task, service, node, slot: 0, tty: false, details }
    }

    pub fn of_task(view: &View, task: &Task, node: NodeId) -> Self {
        let spec = view.template(task.template_id()).map(|spec| &spec.task);
        let attributes = spec.and_then(|spec| {
            let driver = spec.log_driver.clone()?;
            let config = LogConfig { kind: driver.name, config: driver.options };
            Some(config.attributes(&spec.container.labels, &spec.container.env))
        });
        let tty = spec.is_some_and(|spec| spec.container.tty);
        Self {
            slot: task.slot,
            tty,
            ..Self::new(task.id, task.service, node, &attributes.unwrap_or_default())
        }
    }

    /// Returns `None` if an id is invalid.
    pub fn of_archived_log(node: NodeId, log: ArchivedLog) -> Option<Self> {
        let ArchivedLog { task, service, slot, ended_at: _, failed: _, tty, mut attributes } = log;
        // A node must not attribute its lines to another one.
        attributes.retain(|key, _| !ID_KEYS.contains(&key.as_str()));
        Some(Self { slot, tty, ..Self::new(task.parse().ok()?, service.parse().ok()?, node, &attributes) })
    }

    /// Returns what is known of the task after its deletion.
    pub fn to_json(&self) -> json::Task {
        let state = TaskState::Remove.as_str().to_owned();
        let mut task = json::Task {
            id: self.task.to_string(),
            service_id: self.service.to_string(),
            node_id: self.node.to_string(),
            slot: self.slot,
            desired_state: state.clone(),
            ..json::Task::default()
        };
        task.status.state = state;
        task.spec.container_spec.get_or_insert_default().tty = self.tty;
        task
    }
}

/// The deleted tasks that recent log lines have named. `docker service logs` inspects the task of each line, and stops
/// if that fails. Other deleted tasks are not found, which scripts rely on.
#[derive(Default)]
pub struct DeletedTasks(Mutex<Table>);

#[derive(Default)]
struct Table {
    tasks: BTreeMap<TaskId, (Instant, Producer)>,
    by_time: BTreeSet<(Instant, TaskId)>,
}

impl DeletedTasks {
    pub(super) fn insert(&self, producer: &Producer, now: Instant) {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((previous, _)) =
            table.tasks.insert(producer.task, (now, Producer { details: String::new(), ..*producer }))
        {
            table.by_time.remove(&(previous, producer.task));
        }
        table.by_time.insert((now, producer.task));
        if table.tasks.len() > DELETED_TASKS_MAX
            && let Some((_, oldest)) = table.by_time.pop_first()
        {
            table.tasks.remove(&oldest);
        }
    }

    pub(in crate::routes) fn get(&self, id: &str, now: Instant) -> Option<Producer> {
        let table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (named_at, producer) = table.tasks.get(&id.parse::<TaskId>().ok()?)?;
        (now.duration_since(*named_at) < LIFETIME).then(|| producer.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_tasks_are_forgotten_by_age_and_number() {
        let (tasks, now) = (DeletedTasks::default(), Instant::now());
        let producer = Producer::new(
            TaskId::from_bits(0),
            ServiceId::from_bits(1),
            NodeId::from_bits(1),
            &json::Labels::new(),
        );

        for bits in 0..=DELETED_TASKS_MAX as u128 {
            tasks.insert(&Producer { task: TaskId::from_bits(bits), ..producer.clone() }, now);
        }

        let has = |bits, at| tasks.get(&TaskId::from_bits(bits).to_string(), at).is_some();
        assert_eq!([has(0, now), has(1, now), has(1, now + LIFETIME)], [false, true, false]);
    }
}
