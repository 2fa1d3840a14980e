//! The start of a replica, whose use of CPU and memory is no load; pure.

use std::time::Duration;

use model::{LISTEN_TIMEOUT, Service, Task, Timestamp};
use store::View;

/// Replaces [`LISTEN_TIMEOUT`] without a target port. Workers often share the image of a server, with its exposed ports.
const EXPOSED_PORT_TIMEOUT: Duration = Duration::from_secs(60);

/// The warm-up of the replicas of a service.
pub(crate) struct WarmUp {
    period: Duration,
    /// Cleared once a task has shown that the program runs without listening.
    awaits_listener: bool,
    now: Timestamp,
}

impl WarmUp {
    pub fn of(view: &View, service: &Service, now: Timestamp) -> Self {
        let has_no_server = |task: &Task| {
            let uptime =
                if task.is_live() { now.duration_since(last_step_at(task)) } else { task.final_uptime() };
            listener_timeout(task).is_some_and(|timeout| uptime >= timeout)
        };
        let awaits_listener = !view.tasks_of_service(service.id).any(|task| has_no_server(task));
        Self { period: service.spec.labels.extensions().autoscale.warm_up, awaits_listener, now }
    }

    /// Returns `true` if a ready task has finished its start.
    pub fn is_over(&self, task: &Task) -> bool {
        let is_starting = self.awaits_listener && listener_timeout(task).is_some();
        !is_starting && self.now.duration_since(last_step_at(task)) >= self.period
    }
}

/// Returns the time at which a task began to run or opened a port. Other writes, as for an overloaded health check, only bound
/// the time, since the clock of its node may be wrong.
fn last_step_at(task: &Task) -> Timestamp {
    task.status.at.max(task.meta.created_at).min(task.meta.updated_at)
}

/// Returns the time in which a task should begin to listen, or `None` if it does, or has no known port.
fn listener_timeout(task: &Task) -> Option<Duration> {
    let listeners = task.status.listeners.as_ref()?;
    match task.expected_ports.as_ref().filter(|ports| listeners.closed.intersects(&ports.targets)) {
        Some(ports) => (!listeners.open.intersects(&ports.targets)).then_some(LISTEN_TIMEOUT),
        None => (listeners.open.is_empty() && !listeners.closed.is_empty()).then_some(EXPOSED_PORT_TIMEOUT),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::{ExpectedPorts, Listeners};
    use testkit::notation::{NOW, parse};

    use super::*;

    #[test]
    fn warm_up_begins_when_the_replica_listens() {
        for (label, target, open, closed, seconds, is_over) in [
            ("", None, None, None, 4, false),
            ("", None, None, None, 5, true),
            ("", Some(80), Some(80), Some(443), 5, true),
            ("", Some(80), None, Some(80), 299, false),
            ("", Some(80), Some(9010), Some(80), 299, false),
            ("", Some(80), None, Some(80), 300, true),
            ("", None, None, Some(80), 59, false),
            ("", None, None, Some(80), 60, true),
            ("", None, Some(81), Some(80), 5, true),
            ("drover.autoscale.warm_up=30s", Some(80), Some(80), None, 29, false),
            ("drover.autoscale.warm_up=30s", Some(80), Some(80), None, 30, true),
        ] {
            let mut view = parse(&format!("node a | web {label} : 1→a running"));
            let mut task = Task::clone(view.tasks().next().unwrap());
            (task.status.at, task.meta.updated_at) = (NOW, NOW.plus(Duration::from_secs(seconds)));
            task.expected_ports =
                Some(Arc::new(ExpectedPorts { targets: target.into_iter().collect(), ..Default::default() }));
            let listeners: &mut Listeners = Arc::make_mut(task.status.listeners.get_or_insert_default());
            (listeners.open, listeners.closed) = (open.into_iter().collect(), closed.into_iter().collect());
            view.apply_unchecked(&store::Change::Put(task.clone().into()));

            let warm_up = WarmUp::of(
                &view,
                view.service_by_name("web").unwrap(),
                NOW.plus(Duration::from_secs(seconds)),
            );

            assert_eq!(warm_up.is_over(&task), is_over, "{label} {target:?} {open:?} {closed:?} {seconds}");
        }
    }
}
