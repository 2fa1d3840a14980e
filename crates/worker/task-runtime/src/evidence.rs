//! The section of the node's report about tasks: the last output of failed ones, and the sockets and symptoms of running ones.

mod containers;
mod crash_loops;
mod full_mounts;
mod last_output;
mod limits;
mod refusals;
mod requests;
mod symptoms;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use container::CpuActivity;
use engine::Engine;
use model::{Listeners, PortSet, ServiceId, Task, TaskId};
use network::ContainerSockets;
use problem::node_report::Reporter;
use problem::node_report::task::{LastOutput, Sockets, Symptoms, TasksReport};
use tokio::sync::{Notify, OnceCell};

use crate::container_id;

/// The interval at which the sockets of new tasks are read, and of those that have closed a port.
const TICK: Duration = Duration::from_secs(2);
/// The number of ticks for which a task counts as new, and between two reads of the others.
const TICKS_PER_ROUND: u64 = 4;
/// The limits that keep the section below 600 KiB.
const FAILURES_MAX: usize = 40;
const SOCKET_REPORTS_MAX: usize = 150;
const UNREACHABLE_MAX: usize = 5;
/// Fewer connections also wait at a server that keeps up.
const ACCEPT_QUEUE_MIN: u32 = 4;

/// Collects the evidence about the tasks of this node.
#[derive(Default)]
pub struct TaskEvidence {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    failures: BTreeMap<ServiceId, Failure>,
    running: BTreeMap<TaskId, WatchedTask>,
    symptoms: BTreeMap<String, Symptoms>,
}

struct Failure {
    task: TaskId,
    at: SystemTime,
    output: LastOutput,
}

struct WatchedTask {
    targets: PortSet,
    /// The open ports in the status of the task.
    opened: PortSet,
    /// Kept open, since entering the namespace costs more than a read.
    handle: Arc<OnceCell<ContainerSockets>>,
    activity: CpuActivity,
    ticks: u64,
    sockets: Option<Sockets>,
}

impl TaskEvidence {
    /// Watches the sockets of a task with this status.
    pub(crate) fn watch(&self, task: &Task, listeners: &Listeners) {
        let targets = task.expected_ports.as_ref().map(|ports| ports.targets.clone()).unwrap_or_default();
        let running = &mut self.state().running;
        if running.get(&task.id).is_none_or(|watched| watched.opened != listeners.open) {
            let opened = listeners.open.clone();
            running.insert(
                task.id,
                WatchedTask {
                    targets,
                    opened,
                    handle: Arc::default(),
                    activity: CpuActivity::default(),
                    ticks: 0,
                    sockets: None,
                },
            );
            self.changed.notify_one();
        }
    }

    /// Stops watching a task, whose network namespace can then be freed.
    pub(crate) fn unwatch(&self, task: TaskId) {
        self.state().running.remove(&task);
    }

    /// Keeps the last output of a task, unless another one of its service has failed later.
    pub(crate) async fn record_failure(&self, engine: &Engine, task: &Task) {
        let id = container_id(task.id);
        let Ok(container::Phase::Exited(exit)) = engine.containers().status(&id).map(|status| status.phase)
        else {
            return;
        };
        let output = last_output::read(engine, &id).await;
        self.state().add_failure(task.service, Failure { task: task.id, at: exit.finished_at, output });
        self.changed.notify_one();
    }

    /// Drops the output of a task whose container is removed.
    pub(crate) fn forget(&self, task: TaskId) {
        self.state().failures.retain(|_, failure| failure.task != task);
        self.changed.notify_one();
    }

    /// Keeps the sections of the report about tasks and containers current.
    pub async fn report_forever(&self, engine: &Engine, data_root: &Path, reporter: &Reporter) -> Infallible {
        tokio::select! {
            never = self.publish_forever(engine, reporter) => never,
            never = self.observe_symptoms_forever(engine) => never,
            never = containers::report_forever(engine, data_root, reporter) => never,
        }
    }

    async fn observe_symptoms_forever(&self, engine: &Engine) -> Infallible {
        let mut observer = symptoms::Observer::default();
        loop {
            let symptoms = observer.observe(engine).await;
            if self.state().symptoms != symptoms {
                self.state().symptoms = symptoms;
                self.changed.notify_one();
            }
            tokio::time::sleep(symptoms::INTERVAL).await;
        }
    }

    /// Reads sockets and publishes the section. Without running tasks that have ports, it waits for a change.
    async fn publish_forever(&self, engine: &Engine, reporter: &Reporter) -> Infallible {
        let mut last = None;
        loop {
            let (section, is_idle) = {
                let state = self.state();
                (state.report(), state.running.is_empty())
            };
            if last.as_ref() != Some(&section) {
                reporter.update(|report| report.tasks = section.clone());
                last = Some(section);
            }
            if is_idle {
                self.changed.notified().await;
            } else {
                tokio::time::sleep(TICK).await;
                self.read_sockets(engine).await;
            }
        }
    }

    async fn read_sockets(&self, engine: &Engine) {
        let due = self.state().tick();
        for (task, handle) in due {
            let id = container_id(task);
            let needs_read = self.state().running.get_mut(&task).is_some_and(|watched| {
                watched.activity.needs_poll(engine.containers(), &id) || watched.deviation().is_some()
            });
            if !needs_read {
                continue;
            }
            let opened = handle.get_or_try_init(|| engine.network().container_sockets(&id)).await;
            // The task is ending, or the next read succeeds.
            let Ok(listening) = opened.and_then(ContainerSockets::listening_sockets) else {
                self.state()
                    .running
                    .entry(task)
                    .and_modify(|watched| watched.activity = CpuActivity::default());
                continue;
            };
            let network::ListeningSockets {
                reachable_ports: open,
                other_addresses: others,
                accept_queue_length,
            } = listening;
            let exposed =
                if open.is_empty() { engine.exposed_tcp_ports(&id).unwrap_or_default() } else { Vec::new() };
            if let Some(watched) = self.state().running.get_mut(&task) {
                let mut others: Vec<_> = others
                    .into_iter()
                    .filter(|address| address.ip() != network::RESOLVER && !open.contains(&address.port()))
                    .collect();
                others.sort_by_key(|address| watched.targets.iter().all(|target| target != address.port()));
                let unreachable_exposed_port =
                    others.iter().map(std::net::SocketAddr::port).find(|port| exposed.contains(port));
                let unreachable = others.into_iter().take(UNREACHABLE_MAX).collect();
                watched.sockets = Some(Sockets {
                    open: open.into_iter().take(PortSet::LEN_MAX).collect(),
                    unreachable,
                    unreachable_exposed_port,
                    has_accept_queue: accept_queue_length >= ACCEPT_QUEUE_MIN,
                });
            }
            tokio::task::yield_now().await;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn add_failure(&mut self, service: ServiceId, failure: Failure) {
        if self.failures.get(&service).is_none_or(|known| known.at < failure.at) {
            self.failures.insert(service, failure);
        }
        if self.failures.len() > FAILURES_MAX
            && let Some((&oldest, _)) = self.failures.iter().min_by_key(|(_, failure)| failure.at)
        {
            self.failures.remove(&oldest);
        }
    }

    /// Returns the tasks whose sockets are to be read now.
    fn tick(&mut self) -> Vec<(TaskId, Arc<OnceCell<ContainerSockets>>)> {
        self.running.values_mut().for_each(|watched| watched.ticks += 1);
        let due = self.running.iter().filter(|(_, watched)| watched.is_due());
        due.map(|(task, watched)| (*task, watched.handle.clone())).collect()
    }

    fn report(&self) -> TasksReport {
        let sockets = self.running.iter().filter_map(|(task, watched)| {
            watched.deviation().map(|sockets| (task.to_string(), sockets.clone()))
        });
        TasksReport {
            failures: self
                .failures
                .values()
                .map(|failure| (failure.task.to_string(), failure.output.clone()))
                .collect(),
            sockets: sockets.take(SOCKET_REPORTS_MAX).collect(),
            symptoms: self.symptoms.clone(),
        }
    }
}

impl WatchedTask {
    fn is_due(&self) -> bool {
        let has_closed_port = self
            .sockets
            .as_ref()
            .is_some_and(|sockets| self.opened.iter().any(|port| !sockets.open.contains(&port)));
        has_closed_port || self.ticks < TICKS_PER_ROUND || self.ticks.is_multiple_of(TICKS_PER_ROUND)
    }

    /// Returns the sockets if they add something to the status.
    fn deviation(&self) -> Option<&Sockets> {
        self.sockets.as_ref().filter(|sockets| {
            let lacks_target = self.targets.iter().any(|port| !sockets.open.contains(&port));
            !self.opened.iter().eq(sockets.open.iter().copied())
                || lacks_target && !sockets.unreachable.is_empty()
                || sockets.unreachable_exposed_port.is_some()
                || sockets.has_accept_queue
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_has_the_latest_failures_and_only_deviating_sockets() {
        let mut state = State::default();
        let name = |number| TaskId::from_bits(number).to_string();

        for number in 0..400 {
            let (task, at) = (TaskId::from_bits(number), SystemTime::UNIX_EPOCH + TICK * number as u32);
            state.add_failure(
                ServiceId::from_bits(number / 2),
                Failure { task, at, output: LastOutput::default() },
            );
            let sockets = Some(Sockets { open: [80 + number as u16 % 2].into(), ..Sockets::default() });
            let [targets, opened] = [[80], [80]].map(PortSet::from_iter);
            state.running.insert(
                task,
                WatchedTask {
                    targets,
                    opened,
                    handle: Arc::default(),
                    activity: CpuActivity::default(),
                    ticks: 0,
                    sockets,
                },
            );
        }

        let TasksReport { failures, sockets, .. } = state.report();
        assert_eq!((failures.len(), sockets.len()), (FAILURES_MAX, SOCKET_REPORTS_MAX));
        assert!(failures.contains_key(&name(399)) && !failures.contains_key(&name(398)));
        assert!(sockets.values().all(|sockets| sockets.open.contains(&81)));
    }
}
