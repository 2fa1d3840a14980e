//! The last lines of each replica of a service. The tasks that have replaced each other in a slot have one log, so that
//! an old task contributes only the lines that the newer ones lack.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engine_json::Channel;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt, future};
use model::{NodeId, ServiceId, Task, TaskId};
use store::View;
use tokio_stream::wrappers::ReceiverStream;

use super::archived::{self, Excerpt};
use super::producer::Producer;
use crate::backend::{Backend, LogLine, LogsRequest};
use crate::request::App;

/// The time that nodes have to send the lines that are counted. After it, more lines are shown than were requested.
const COUNT_TIMEOUT: Duration = Duration::from_secs(5);

/// A number of lines for each task.
type LineCounts = BTreeMap<TaskId, u64>;

/// The tasks of a replica, from the newest to the oldest.
#[derive(Default)]
pub(super) struct Slot {
    tasks: Vec<Arc<Task>>,
    deleted: Vec<Excerpt>,
}

/// Groups tasks by their slot, or by their node in a global service. `deleted` begins with the oldest.
pub(super) fn by_slot(view: &View, mut tasks: Vec<&Arc<Task>>, deleted: &[Producer]) -> Vec<Slot> {
    let key = |service: ServiceId, slot: u32, node: Option<NodeId>| {
        let has_slots = view.service(service).is_some_and(|service| service.spec.mode.has_slots());
        (service, slot, node.filter(|_| !has_slots))
    };
    tasks.sort_by_key(|task| Reverse(task.meta.created_at));
    let mut slots: BTreeMap<_, Slot> = BTreeMap::new();
    for task in tasks {
        slots.entry(key(task.service, task.slot, task.node)).or_default().tasks.push(Arc::clone(task));
    }
    for &Producer { task, service, node, slot, .. } in deleted.iter().rev() {
        slots.entry(key(service, slot, Some(node))).or_default().deleted.push(Excerpt {
            node,
            task,
            tail: None,
        });
    }
    slots.into_values().collect()
}

/// Reads the last `count` lines of each slot.
///
/// Nodes limit the lines of each task. These are counted first and then read again, so that none is kept in memory.
pub(super) fn read(
    app: App,
    slots: Vec<Slot>,
    request: LogsRequest,
    count: u64,
) -> BoxStream<'static, LogLine> {
    let lines = async move {
        let complete = LogsRequest { follow: false, ..request.clone() };
        let backend = Arc::clone(&app.backend);
        let with_history = slots
            .iter()
            .filter(|slot| slot.tasks.len() + slot.deleted.len() > 1)
            .flat_map(|slot| &slot.tasks)
            .map(|task| task.id)
            .collect();
        let counts = count_lines(read_tasks(&*backend, with_history, complete.clone())).await;
        let Selection { ended, current, mut skipped } = select(&slots, &counts, count);
        let excerpts = select_archived(&app, &slots, &counts, &request, count).await;
        let archived = archived::read(&app.nodes, excerpts, &request);
        let current = stream::once(future::lazy({
            let backend = Arc::clone(&backend);
            move |_| read_tasks(&*backend, current, request)
        }));
        archived.chain(read_tasks(&*backend, ended, complete)).chain(current.flatten()).filter(move |line| {
            let left = task_of(line).and_then(|task| skipped.get_mut(&task)).filter(|left| **left > 0);
            future::ready(left.map(|left| *left -= 1).is_none())
        })
    };
    lines.flatten_stream().boxed()
}

/// Returns the lines of deleted tasks that the existing ones lack, beginning with the oldest of each slot.
async fn select_archived(
    app: &App,
    slots: &[Slot],
    counts: &LineCounts,
    request: &LogsRequest,
    count: u64,
) -> Vec<Excerpt> {
    let (mut excerpts, mut failed_nodes) = (Vec::new(), BTreeSet::new());
    for slot in slots.iter().rev() {
        let mut missing =
            count.saturating_sub(slot.tasks.iter().filter_map(|task| counts.get(&task.id)).sum());
        for log in &slot.deleted {
            if missing == 0 {
                break;
            }
            let excerpt = Excerpt { tail: Some(missing), ..*log };
            if !failed_nodes.contains(&log.node) {
                let mut lines = archived::read(&app.nodes, vec![excerpt], request);
                while let Some(line) = lines.next().await {
                    match task_of(&line) {
                        Some(_) => missing = missing.saturating_sub(1),
                        None => _ = failed_nodes.insert(log.node),
                    }
                }
            }
            // The second read reports a failure that lasts.
            if excerpt.tail != Some(missing) || failed_nodes.contains(&log.node) {
                excerpts.push(excerpt);
            }
        }
    }
    excerpts.reverse();
    excerpts
}

pub(super) fn read_tasks(
    backend: &dyn Backend,
    tasks: Vec<TaskId>,
    request: LogsRequest,
) -> BoxStream<'static, LogLine> {
    match tasks.is_empty() {
        true => stream::empty().boxed(),
        false => ReceiverStream::new(backend.task_logs(tasks, request)).boxed(),
    }
}

async fn count_lines(lines: BoxStream<'static, LogLine>) -> LineCounts {
    let mut counts = LineCounts::new();
    let counting = lines.for_each(|line| {
        task_of(&line).into_iter().for_each(|task| *counts.entry(task).or_default() += 1);
        future::ready(())
    });
    let _timeout = tokio::time::timeout(COUNT_TIMEOUT, counting).await;
    counts
}

/// Returns the task that wrote a line; `None` for a message about the logs.
fn task_of(line: &LogLine) -> Option<TaskId> {
    line.task.filter(|_| line.channel != Channel::SystemError)
}

/// The tasks to read.
#[derive(Debug, Default)]
struct Selection {
    /// Tasks that have ended and were replaced. Their lines come first.
    ended: Vec<TaskId>,
    current: Vec<TaskId>,
    /// The number of lines to skip at the beginning.
    skipped: LineCounts,
}

fn select(slots: &[Slot], counts: &LineCounts, count: u64) -> Selection {
    let mut selection = Selection::default();
    for Slot { tasks, .. } in slots {
        let mut missing = count;
        for (age, task) in tasks.iter().enumerate() {
            if age == 0 || !task.status.state.is_terminal() {
                selection.current.push(task.id);
            } else if missing > 0 {
                selection.ended.push(task.id);
            }
            let available = counts.get(&task.id).copied().unwrap_or(0);
            selection.skipped.insert(task.id, available.saturating_sub(missing));
            missing = missing.saturating_sub(available);
        }
    }
    selection
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_tasks_contribute_the_lines_that_newer_ones_lack() {
        let view = testkit::notation::parse(
            "node a | web : 1→a running, 1→a failed to-shutdown, 1→a failed to-shutdown",
        );
        let tasks: Vec<Arc<Task>> = view.tasks().cloned().collect();
        let ids: Vec<TaskId> = tasks.iter().map(|task| task.id).collect();

        for (available, ended, skipped) in
            [([5, 5, 5], 0, [0, 5, 5]), ([2, 5, 5], 1, [0, 2, 5]), ([0, 1, 5], 2, [0, 0, 1])]
        {
            let counts = ids.iter().copied().zip(available).collect();

            let selection = select(&[Slot { tasks: tasks.clone(), deleted: Vec::new() }], &counts, 5);

            assert_eq!((&selection.current[..], &selection.ended[..]), (&ids[..1], &ids[1..=ended]));
            assert_eq!(ids.iter().map(|id| selection.skipped[id]).collect::<Vec<_>>(), skipped);
        }
    }
}
