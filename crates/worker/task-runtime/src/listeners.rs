//! Observes the ports on which tasks listen. The kernel announces no new listener, so its table is polled; connecting
//! instead would show up in the program as a client.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use agent::TaskAssignment;
use container::CpuActivity;
use engine::{ContainerId, Engine, HealthStatus};
use model::{Listeners, PortSet, Task};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use crate::container_id;

const INTERVAL_MIN: Duration = Duration::from_millis(8);
/// The interval for ports that are never opened.
const INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The time between any two polls of this node, which bounds the cost when hundreds of tasks start.
const POLL_SPACING: Duration = Duration::from_millis(1);
/// The uptime until which a task waits for a port that only other replicas suggest.
const UNDECLARED_PORT_TIMEOUT: Duration = Duration::from_secs(120);
/// The time that it waits for such a port after it has opened another one. Perhaps only an elected replica has it.
const UNDECLARED_PORT_GRACE_PERIOD: Duration = Duration::from_secs(10);
/// The uptime until which ports are discovered that nothing waits for. Later replicas will.
const DISCOVERY_PERIOD: Duration = Duration::from_secs(10 * 60);
const DISCOVERY_INTERVAL_MIN: Duration = Duration::from_millis(500);
/// The number of open ports that ends the discovery. Each report is a log entry, and some programs open a port per client.
const DISCOVERED_PORTS_MAX: usize = 8;

/// Returns the listeners of a task, or `None` if nothing expects a port of it, or they cannot be observed.
///
/// A task with a health check waits for no port. Its open ones are reported for a successor without a check.
pub(crate) async fn observe(engine: &Engine, assignment: &TaskAssignment) -> Option<Listeners> {
    let (task, id) = (&assignment.task, container_id(assignment.task.id));
    let common = task.expected_ports.iter().flat_map(|ports| ports.common.iter());
    let known: PortSet = declared_ports(engine, task).iter().chain(common).take(PortSet::LEN_MAX).collect();
    if known.is_empty() && task.expected_ports.is_none() {
        return None;
    }
    let listening =
        engine.network().container_sockets(&id).await.and_then(|sockets| sockets.listening_ports());
    let listening = listening.inspect_err(|error| warn(&id, error)).ok()?;
    let closed = if has_health_check(engine, &id) { PortSet::default() } else { known };
    Some(updated(&Listeners { closed, ..Listeners::default() }, &listening))
}

/// Waits until the listeners of a task change. Returns `None` after an error, so that the task gets traffic.
pub(crate) async fn wait_for_change(
    engine: &Engine,
    assignment: &TaskAssignment,
    last: &Listeners,
) -> Option<Listeners> {
    match poll(engine, &assignment.task, last).await {
        Ok(Some(next)) => Some(next),
        Err(error) if !last.closed.is_empty() => {
            warn(&container_id(assignment.task.id), &error);
            None
        }
        Ok(None) | Err(_) => std::future::pending().await,
    }
}

fn has_health_check(engine: &Engine, id: &ContainerId) -> bool {
    engine.watch_health(id).is_ok_and(|health| health.borrow().status != HealthStatus::None)
}

fn declared_ports(engine: &Engine, task: &Task) -> PortSet {
    let targets = task.expected_ports.iter().flat_map(|ports| ports.targets.iter());
    let exposed = engine.exposed_tcp_ports(&container_id(task.id)).unwrap_or_default();
    // Targets take precedence over an image that exposes a large range.
    targets.chain(exposed).take(PortSet::LEN_MAX).collect()
}

/// Polls until there is a change to report, or none is expected any more: often while a known port is closed.
async fn poll(engine: &Engine, task: &Task, last: &Listeners) -> Result<Option<Listeners>, network::Error> {
    static TURN: Mutex<()> = Mutex::const_new(());
    let (id, declared) = (container_id(task.id), declared_ports(engine, task));
    // A health check can pass before the program listens.
    let has_closed_port = !last.closed.is_empty() || last.open.intersection(&declared) != declared;
    if !has_closed_port {
        sleep(DISCOVERY_INTERVAL_MIN).await;
    }
    let sockets = engine.network().container_sockets(&id).await?;
    let (initial_uptime, since) = (uptime(engine, &id), Instant::now());
    let (mut activity, mut listening) = (CpuActivity::default(), BTreeSet::new());
    let mut loopback = last.loopback.clone();
    loop {
        let mut turn = None;
        if has_closed_port || activity.needs_poll(engine.containers(), &id) {
            turn = Some(TURN.lock().await);
            let found = sockets.listening_sockets()?;
            listening = found.reachable_ports;
            loopback = loopback_ports(&found.other_addresses, &declared, &listening);
        }
        let uptime = initial_uptime + since.elapsed();
        let next = change(last, &declared, &listening, uptime)
            .or_else(|| without_further_ports(last, &declared, since.elapsed()))
            .or_else(|| (loopback != last.loopback).then(|| last.clone()))
            .map(|next| Listeners { loopback: loopback.clone(), ..next });
        if next.is_some() || !has_closed_port && uptime >= DISCOVERY_PERIOD {
            return Ok(next);
        }
        if turn.is_some() {
            sleep(POLL_SPACING).await;
        }
        drop(turn);
        let discovery_interval = (uptime / 10).clamp(DISCOVERY_INTERVAL_MIN, INTERVAL_MAX);
        sleep(if has_closed_port { interval(uptime) } else { discovery_interval }).await;
    }
}

/// Returns the declared ports that have a listener at a loopback address, and no reachable one.
fn loopback_ports(
    addresses: &BTreeSet<SocketAddr>,
    declared: &PortSet,
    reachable: &BTreeSet<u16>,
) -> PortSet {
    let is_on_loopback =
        |port: u16| addresses.iter().any(|it| it.port() == port && it.ip().to_canonical().is_loopback());
    declared.iter().filter(|port| is_on_loopback(*port) && !reachable.contains(port)).collect()
}

/// Returns the listeners after a poll, if they are to be reported.
fn change(
    last: &Listeners,
    declared: &PortSet,
    listening: &BTreeSet<u16>,
    uptime: Duration,
) -> Option<Listeners> {
    let mut next = updated(last, listening);
    if uptime >= UNDECLARED_PORT_TIMEOUT {
        next.closed = next.closed.intersection(declared);
    }
    let is_reported = next.closed != last.closed
        || next.open.intersection(declared) != last.open.intersection(declared)
        || next.open != last.open && last.open.iter().count() < DISCOVERED_PORTS_MAX;
    is_reported.then_some(next)
}

/// Returns the listeners without closed undeclared ports, if the task listens and has not changed for long enough.
fn without_further_ports(last: &Listeners, declared: &PortSet, unchanged_for: Duration) -> Option<Listeners> {
    let closed = last.closed.intersection(declared);
    (unchanged_for >= UNDECLARED_PORT_GRACE_PERIOD && !last.open.is_empty() && closed != last.closed)
        .then(|| Listeners { closed, ..last.clone() })
}

fn uptime(engine: &Engine, id: &ContainerId) -> Duration {
    match engine.containers().status(id).map(|status| status.phase) {
        Ok(container::Phase::Running(started) | container::Phase::Paused(started)) => {
            started.at.elapsed().unwrap_or_default()
        }
        Ok(container::Phase::Created | container::Phase::Exited(_)) | Err(_) => Duration::ZERO,
    }
}

/// Returns the pause between polls, which adds at most half a percent to a slow start.
fn interval(uptime: Duration) -> Duration {
    (uptime / 200).clamp(INTERVAL_MIN, INTERVAL_MAX)
}

fn updated(last: &Listeners, listening: &BTreeSet<u16>) -> Listeners {
    Listeners {
        open: last.open.iter().chain(listening.iter().copied()).collect(),
        closed: last.closed.iter().filter(|port| !listening.contains(port)).collect(),
        loopback: last.loopback.clone(),
    }
}

fn warn(container: &str, error: &network::Error) {
    let error = format::error_chain(error);
    tracing::warn!(container, error, "a task gets traffic although its listening ports are unknown");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listeners(open: &[u16], closed: &[u16]) -> Listeners {
        Listeners {
            open: open.iter().copied().collect(),
            closed: closed.iter().copied().collect(),
            ..Listeners::default()
        }
    }

    #[test]
    fn only_declared_ports_without_another_listener_count_as_on_loopback() {
        let addresses = ["127.0.0.1:80", "[::1]:81", "[::]:82", "127.0.0.1:83", "127.0.0.1:9229"];
        let addresses = addresses.iter().map(|text| text.parse().unwrap()).collect();

        let ports = loopback_ports(&addresses, &(80..=83).collect(), &[83].into());

        assert!(ports.iter().eq([80, 81]));
    }

    #[test]
    fn undeclared_port_is_awaited_for_two_minutes() {
        let (last, declared) = (listeners(&[], &[80, 90]), PortSet::from_iter([80]));

        let after = |seconds| change(&last, &declared, &BTreeSet::new(), Duration::from_secs(seconds));

        assert_eq!([119, 120].map(after), [None, Some(listeners(&[], &[80]))]);
    }

    #[test]
    fn program_with_a_port_per_client_causes_few_reports() {
        let (mut last, declared) = (Listeners::default(), PortSet::from_iter([80]));

        for port in (40_000..40_100).chain([80]) {
            last = change(&last, &declared, &[port].into(), Duration::ZERO).unwrap_or(last);
        }

        assert!(last.open.iter().eq([80].into_iter().chain(40_000..40_008)));
    }

    #[test]
    fn port_of_an_elected_replica_delays_a_listening_task_only_briefly() {
        let set = |ports: &[u16]| PortSet::from_iter(ports.iter().copied());
        let cases: [(&[u16], &[u16], u64, bool); 4] = [
            (&[80], &[], 9, false),
            (&[80], &[], 10, true),
            (&[], &[], 99, false),
            (&[80], &[7000], 99, false),
        ];
        for (open, declared, seconds, ends) in cases {
            let last = Listeners { open: set(open), closed: set(&[7000]), ..Listeners::default() };

            let next = without_further_ports(&last, &set(declared), Duration::from_secs(seconds));

            assert_eq!(
                next.is_some_and(|next| next.closed.is_empty()),
                ends,
                "{open:?} {declared:?} {seconds}"
            );
        }
    }
}
