//! The changes between two states, in the form in which the history keeps them.

use std::sync::{Arc, LazyLock};

use engine_json::extension::{TaskEntry, WatchEvent};
use model::{NodeId, ServiceId, SpecVersion, StatusText, Task, TaskId, TaskState};
use store::{Difference, Object, View};

use crate::changes::{event_of, milliseconds, snapshot_without_tasks};

/// The usual size of a task without an error as JSON, rounded up.
const TASK_JSON_BYTES: usize = 240;

type Serializer = Box<dyn FnOnce() -> Arc<str> + Send>;

/// A [`WatchEvent`] whose tasks stay in a compact form until it is first read. Its JSON then replaces that form, and is
/// shared by all readers.
#[derive(Debug)]
pub(crate) struct ChangeRecord {
    line: LazyLock<Arc<str>, Serializer>,
    /// The estimated size as JSON, which is the larger form.
    pub size_bytes: usize,
}

/// A [`WatchEvent`] in a fraction of its memory.
#[derive(Debug)]
pub(crate) struct CompactEvent {
    /// The line without tasks. Nodes and services consist of strings, and are smaller as JSON than as entries.
    others: Arc<str>,
    groups: Box<[RowGroup]>,
}

/// Consecutive tasks, with the fields that they have in common.
#[derive(Debug)]
struct RowGroup {
    service: ServiceId,
    spec_version: SpecVersion,
    error: StatusText,
    rows: Box<[TaskRow]>,
}

/// The other fields of a [`TaskEntry`], in 64 bytes.
#[derive(Debug)]
struct TaskRow {
    id: TaskId,
    slot: u32,
    node: Option<NodeId>,
    state: TaskState,
    desired_state: TaskState,
    since: i64,
    version: u64,
    restarts: u32,
}

impl ChangeRecord {
    /// Returns `None` if user interfaces show none of the differences.
    pub fn new(differences: &[Difference], time: i64) -> Option<Self> {
        let tasks: Vec<&Task> = differences.iter().filter_map(written_task).collect();
        let others = event_of(differences.iter().filter(|it| written_task(it).is_none()), time);
        if tasks.is_empty() && others.is_empty() {
            return None;
        }
        let event = CompactEvent::new(&others, &tasks);
        let size_bytes = event.others.len() + event.groups.iter().map(RowGroup::json_bytes).sum::<usize>();
        let serializer: Serializer = Box::new(move || event.line());
        Some(Self { line: LazyLock::new(serializer), size_bytes })
    }

    /// Returns the event as a line of JSON.
    pub fn line(&self) -> Arc<str> {
        Arc::clone(LazyLock::force(&self.line))
    }
}

impl CompactEvent {
    fn new(others: &WatchEvent, tasks: &[&Task]) -> Self {
        let groups =
            tasks.chunk_by(|a, b| a.template_id() == b.template_id() && a.status.err == b.status.err);
        Self { others: line(others), groups: groups.map(RowGroup::new).collect() }
    }

    /// Returns the complete state.
    pub fn snapshot(view: &View, time: i64) -> Self {
        let tasks: Vec<&Task> = view.tasks().map(|task| &**task).collect();
        Self::new(&snapshot_without_tasks(view, time), &tasks)
    }

    /// Returns the event as a line of JSON.
    pub fn line(&self) -> Arc<str> {
        if self.groups.is_empty() {
            return Arc::clone(&self.others);
        }
        let others: WatchEvent = serde_json::from_str(&self.others).expect("the line is that of an event");
        line(&WatchEvent { tasks: self.groups.iter().flat_map(RowGroup::entries).collect(), ..others })
    }
}

impl RowGroup {
    /// Creates a group of at least one task.
    fn new(tasks: &[&Task]) -> Self {
        let rows = tasks.iter().map(|task| TaskRow {
            id: task.id,
            slot: task.slot,
            node: task.node,
            state: task.status.state,
            desired_state: task.desired_state,
            since: milliseconds(task.status.at),
            version: task.meta.version.0,
            restarts: task.restarts.total,
        });
        let first = tasks[0];
        Self {
            service: first.service,
            spec_version: first.spec_version,
            error: first.status.err.clone(),
            rows: rows.collect(),
        }
    }

    fn json_bytes(&self) -> usize {
        let error = serde_json::to_string(&*self.error).expect("strings are always JSON");
        self.rows.len() * (TASK_JSON_BYTES + error.len())
    }

    fn entries(&self) -> impl Iterator<Item = TaskEntry> {
        let service = self.service.to_string();
        self.rows.iter().map(move |row| TaskEntry {
            id: row.id.to_string(),
            service: service.clone(),
            slot: row.slot,
            node: row.node.map(|node| node.to_string()).unwrap_or_default(),
            state: row.state.as_str().to_owned(),
            desired_state: row.desired_state.as_str().to_owned(),
            since: row.since,
            version: row.version,
            spec_version: self.spec_version.0,
            error: self.error.to_string(),
            restarts: row.restarts,
        })
    }
}

fn written_task(difference: &Difference) -> Option<&Task> {
    if let (_, Some(Object::Task(task))) = difference.sides() { Some(task) } else { None }
}

/// Returns an event as a line of JSON.
pub(crate) fn line(event: &WatchEvent) -> Arc<str> {
    let mut line = serde_json::to_string(event).expect("strings and numbers are always JSON");
    line.push('\n');
    line.into()
}

#[cfg(test)]
mod tests {
    use testkit::notation::parse;

    use super::*;
    use crate::changes;

    #[test]
    fn record_has_the_json_of_the_live_stream_and_covers_its_size() {
        let views = [
            "node a",
            "node a | node b cpu=2",
            "node a | web x3 publish=1:80 : 1→a running, 2→a starting 3s restarts=2, 3 pending err=no",
            "node a | web x2 v2 : 1→a failed v1 to-shutdown, 2→a running | db global : 0→a running",
        ]
        .map(parse);

        for before in &views {
            for after in &views {
                let record = ChangeRecord::new(&store::differences(before, after), 7);

                let expected = Some(changes(before, after, 7)).filter(|event| !event.is_empty());
                assert_eq!(record.as_ref().map(ChangeRecord::line), expected.as_ref().map(line));
                assert!(record.is_none_or(|record| record.line().len() <= record.size_bytes));
            }
        }
    }
}
