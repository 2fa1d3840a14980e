//! Observes the ports on which tasks listen. The kernel announces no new listener, so its table is polled; connecting
//! instead would show up in the program as a client.

use std::collections::BTreeSet;
use std::time::Duration;

use agent::TaskAssignment;
use engine::{ContainerId, Engine, HealthStatus};
use model::{Listeners, PortSet};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use crate::container_id;

const INTERVAL_MIN: Duration = Duration::from_millis(8);
/// The interval for ports that are never opened.
const INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The time between any two polls of this node, which bounds the cost when hundreds of tasks start.
const POLL_SPACING: Duration = Duration::from_millis(1);

/// Returns the listeners of a task, or `None` if they do not matter or cannot be observed.
///
/// A task with a health check waits for no port. Its open ones are reported for a successor without a check.
pub(crate) async fn observe(engine: &Engine, assignment: &TaskAssignment) -> Option<Listeners> {
    let mut listeners = read(engine, assignment).await?;
    if has_health_check(engine, &container_id(assignment.task.id)) {
        listeners.closed = PortSet::default();
    }
    Some(listeners)
}

/// Waits until a known port is opened, or the first one. Returns `None` after an error, so that the task gets traffic.
pub(crate) async fn wait_for_change(
    engine: &Engine,
    assignment: &TaskAssignment,
    last: &Listeners,
) -> Option<Listeners> {
    let id = container_id(assignment.task.id);
    if !has_health_check(engine, &id) {
        return wait_for_port(engine, &id, last).await;
    }
    // A check can pass before the program listens.
    let mut current = read(engine, assignment).await;
    while let Some(listeners) = current {
        let next = updated(last, &listeners.open.iter().collect());
        if next != *last {
            return Some(next);
        }
        current = wait_for_port(engine, &id, &listeners).await;
    }
    std::future::pending().await
}

fn has_health_check(engine: &Engine, id: &ContainerId) -> bool {
    engine.watch_health(id).is_ok_and(|health| health.borrow().status != HealthStatus::None)
}

async fn read(engine: &Engine, assignment: &TaskAssignment) -> Option<Listeners> {
    let TaskAssignment { task, spec, .. } = assignment;
    let id = container_id(task.id);
    let targets = task.expected_ports.iter().flat_map(|ports| ports.targets.iter());
    // Targets take precedence over an image that exposes a large range.
    let known: PortSet = targets.chain(engine.exposed_tcp_ports(&id).ok()?).take(PortSet::LEN_MAX).collect();
    // A task that an older manager has created has no targets, but its successor will.
    if known.is_empty() && spec.endpoint.ports.is_empty() && spec.endpoint.route_format.is_none() {
        return None;
    }
    let listening =
        engine.network().container_sockets(&id).await.and_then(|sockets| sockets.listening_ports());
    let listening = listening.inspect_err(|error| warn(&id, error)).ok()?;
    let listeners = updated(&Listeners { open: PortSet::default(), closed: known }, &listening);
    (listeners != Listeners::default()).then_some(listeners)
}

/// Waits until one of the closed ports listens, or the first port of any number; forever if none is closed.
async fn wait_for_port(engine: &Engine, id: &ContainerId, last: &Listeners) -> Option<Listeners> {
    static TURN: Mutex<()> = Mutex::const_new(());
    if last.closed.is_empty() {
        return std::future::pending().await;
    }
    let sockets = engine.network().container_sockets(id).await.inspect_err(|error| warn(id, error)).ok()?;
    let (initial_uptime, since) = (uptime(engine, id), Instant::now());
    loop {
        let turn = TURN.lock().await;
        let listening = sockets.listening_ports().inspect_err(|error| warn(id, error)).ok()?;
        let is_first = last.open.is_empty() && !listening.is_empty();
        if is_first || last.closed.iter().any(|port| listening.contains(&port)) {
            return Some(updated(last, &listening));
        }
        sleep(POLL_SPACING).await;
        drop(turn);
        sleep(interval(initial_uptime + since.elapsed())).await;
    }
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
    }
}

fn warn(container: &str, error: &network::Error) {
    let error = format::error_chain(error);
    tracing::warn!(container, error, "a task gets traffic although its listening ports are unknown");
}
