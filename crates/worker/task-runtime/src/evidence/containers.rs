//! The section of the node's report that comes from sampling containers.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::Path;
use std::time::{Duration, Instant};

use container::{LimitReader, Phase};
use engine::Engine;
use model::TaskId;
use problem::node_report::Reporter;
use problem::node_report::container::{ContainersReport, Faults};

use super::{crash_loops, full_mounts, limits, refusals};
use crate::task_of;

pub(super) const INTERVAL_MIN: Duration = Duration::from_secs(4);
/// Bounds the share of a core on a node with hundreds of tasks.
const INTERVAL_PER_TASK: Duration = Duration::from_millis(50);
/// The time for which the mounts of a failed task are checked: a full volume may be why it has failed.
const FAILURE_PERIOD: Duration = Duration::from_secs(60);
const FAULTS_BYTES_MAX: usize = 32 << 10;

struct TaskObserver {
    limits: limits::Observer,
    mounts: full_mounts::Observer,
    refusals: refusals::Observer,
}

pub(super) async fn report_forever(engine: &Engine, data_root: &Path, reporter: &Reporter) -> Infallible {
    let (mut tasks, mut reader, mut last) = (BTreeMap::new(), LimitReader::default(), None);
    let mut crashes = crash_loops::Observer::new(engine);
    loop {
        let faults = bounded(observe_tasks(engine, data_root, &mut reader, &mut tasks).await);
        let section = ContainersReport { faults, crash_loops: crashes.observe(engine).await };
        if last.as_ref() != Some(&section) {
            reporter.update(|report| report.containers = section.clone());
            last = Some(section);
        }
        tokio::time::sleep(INTERVAL_MIN.max(INTERVAL_PER_TASK * tasks.len() as u32)).await;
    }
}

async fn observe_tasks(
    engine: &Engine,
    data_root: &Path,
    reader: &mut LimitReader,
    observers: &mut BTreeMap<TaskId, TaskObserver>,
) -> Vec<(TaskId, Faults)> {
    let (mut previous, mut found) = (std::mem::take(observers), Vec::new());
    for container in engine.containers().list() {
        let pid = match &container.phase {
            Phase::Running(started) | Phase::Paused(started) => Some(started.pid),
            Phase::Exited(exit)
                if exit.code != 0 && exit.finished_at.elapsed().is_ok_and(|age| age < FAILURE_PERIOD) =>
            {
                None
            }
            Phase::Created | Phase::Exited(_) => continue,
        };
        let Some(task) = task_of(&container) else { continue };
        let id = container.id.as_str();
        let mut observer = previous.remove(&task).unwrap_or_else(|| TaskObserver {
            limits: limits::Observer::default(),
            mounts: full_mounts::Observer::new(engine.writable_mounts(id).unwrap_or_default()),
            refusals: refusals::Observer::new(engine.task_subnets(id).unwrap_or_default()),
        });
        let mut faults = Faults { full_mounts: observer.mounts.observe(data_root), ..Faults::default() };
        if let Some(pid) = pid {
            observer.limits.record(reader.read(engine.containers(), id).unwrap_or_default(), Instant::now());
            faults.is_at_cpu_limit = observer.limits.is_at_cpu_limit();
            faults.reached_pids_limit = observer.limits.reached_pids_limit();
            faults.refused_by = observer.refusals.observe(engine, id, pid).await;
        } else {
            // Frees the network namespace.
            observer.refusals = refusals::Observer::default();
        }
        observers.insert(task, observer);
        found.push((task, faults));
        tokio::task::yield_now().await;
    }
    found
}

fn bounded(all: Vec<(TaskId, Faults)>) -> BTreeMap<String, Faults> {
    let (mut report, mut room) = (BTreeMap::new(), FAULTS_BYTES_MAX);
    for (task, faults) in all.into_iter().filter(|(_, faults)| *faults != Faults::default()) {
        let task = task.to_string();
        let bytes = serde_json::to_vec(&(&task, &faults)).map_or(usize::MAX, |json| json.len());
        if bytes <= room {
            room -= bytes;
            report.insert(task, faults);
        }
    }
    report
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_are_bounded_and_healthy_tasks_are_left_out() {
        let report =
            |faults: Faults| bounded((0..5000).map(|it| (TaskId::from_bits(it), faults.clone())).collect());

        let json =
            serde_json::to_vec(&report(Faults { is_at_cpu_limit: true, ..Faults::default() })).unwrap();

        assert!((FAULTS_BYTES_MAX / 2..=FAULTS_BYTES_MAX).contains(&json.len()));
        assert!(report(Faults::default()).is_empty());
    }
}
