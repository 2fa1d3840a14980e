//! The last lines of each replica of a service. The tasks that have replaced each other in a slot have one log, so that
//! an old task contributes only the lines that the newer ones lack.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine_json::Channel;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt, future};
use model::{Task, TaskId};
use tokio_stream::wrappers::ReceiverStream;

use crate::backend::{Backend, LogLine, LogsRequest};

/// The time that nodes have to send the lines that are counted. After it, more lines are shown than were requested.
const COUNT_TIMEOUT: Duration = Duration::from_secs(5);

/// A number of lines for each task.
type LineCounts = BTreeMap<TaskId, u64>;

/// Reads the last `count` lines of each slot, whose tasks are ordered from the newest to the oldest.
///
/// Nodes limit the lines of each task. These are counted first and then read again, so that none is kept in memory.
pub(super) fn read(
    backend: Arc<dyn Backend>,
    slots: Vec<Vec<Arc<Task>>>,
    request: LogsRequest,
    count: u64,
) -> BoxStream<'static, LogLine> {
    let lines = async move {
        let complete = LogsRequest { follow: false, ..request.clone() };
        let with_history =
            slots.iter().filter(|tasks| tasks.len() > 1).flatten().map(|task| task.id).collect();
        let counts = count_lines(read_tasks(&*backend, with_history, complete.clone())).await;
        let Selection { ended, current, mut skipped } = select(&slots, &counts, count);
        let current = stream::once(future::lazy({
            let backend = Arc::clone(&backend);
            move |_| read_tasks(&*backend, current, request)
        }));
        read_tasks(&*backend, ended, complete).chain(current.flatten()).filter(move |line| {
            let left = task_of(line).and_then(|task| skipped.get_mut(&task)).filter(|left| **left > 0);
            future::ready(left.map(|left| *left -= 1).is_none())
        })
    };
    lines.flatten_stream().boxed()
}

fn read_tasks(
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

fn select(slots: &[Vec<Arc<Task>>], counts: &LineCounts, count: u64) -> Selection {
    let mut selection = Selection::default();
    for tasks in slots {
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

            let selection = select(std::slice::from_ref(&tasks), &counts, 5);

            assert_eq!((&selection.current[..], &selection.ended[..]), (&ids[..1], &ids[1..=ended]));
            assert_eq!(ids.iter().map(|id| selection.skipped[id]).collect::<Vec<_>>(), skipped);
        }
    }
}
