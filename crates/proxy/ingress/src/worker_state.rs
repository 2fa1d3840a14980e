//! The per-worker state: timeouts and limits, and whether the worker is draining.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use crate::telemetry::Tracer;
use tokio::sync::Notify;

use crate::client_address::LocalSubnets;
use crate::connect::ConnectPolicy;
use crate::routes::Routes;
use crate::{datagram, http};

/// The state that all workers share.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedState {
    pub(crate) tracer: Arc<Tracer>,
    pub(crate) routes: Arc<Routes>,
    pub(crate) local_subnets: Arc<LocalSubnets>,
}

/// The configuration and the drain state of one worker.
#[derive(Debug)]
pub(crate) struct WorkerState {
    pub(crate) connect_policy: ConnectPolicy,
    pub(crate) timeouts: http::Timeouts,
    pub(crate) flows: datagram::FlowLimits,
    pub(crate) tracer: Arc<Tracer>,
    pub(crate) routes: Arc<Routes>,
    pub(crate) local_subnets: Arc<LocalSubnets>,
    /// The number of active connections, or of active requests on HTTP ports.
    busy: AtomicUsize,
    is_draining: AtomicBool,
    /// Notified when draining starts.
    drain_started: Notify,
    /// Notified when nothing is active while the worker drains.
    is_idle: Notify,
}

/// A guard that counts as an active connection or request until it is dropped.
pub(crate) struct ActiveGuard(Arc<WorkerState>);

impl WorkerState {
    pub(crate) fn new(
        connect_policy: ConnectPolicy,
        timeouts: http::Timeouts,
        flows: datagram::FlowLimits,
        SharedState { tracer, routes, local_subnets }: SharedState,
    ) -> WorkerState {
        WorkerState {
            connect_policy,
            timeouts,
            flows,
            tracer,
            routes,
            local_subnets,
            busy: AtomicUsize::new(0),
            is_draining: AtomicBool::new(false),
            drain_started: Notify::new(),
            is_idle: Notify::new(),
        }
    }

    /// Returns `true` if the worker is draining, so that responses carry `Connection: close`.
    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Relaxed)
    }

    /// Waits until the worker starts draining.
    pub(crate) async fn drain_started(&self) {
        // All of this runs on the worker's thread, so that no notification is lost between the check and the wait.
        if !self.is_draining() {
            self.drain_started.notified().await;
        }
    }

    /// Starts draining.
    pub(crate) fn start_draining(&self) {
        self.is_draining.store(true, Ordering::Relaxed);
        self.drain_started.notify_waiters();
    }

    pub(crate) fn begin(self: &Arc<Self>) -> ActiveGuard {
        self.busy.fetch_add(1, Ordering::Relaxed);
        ActiveGuard(self.clone())
    }

    /// Waits until no connection or request is active.
    pub(crate) async fn idle(&self) {
        // All of this runs on the worker's thread, so that no notification is lost between the check and the wait.
        while self.busy.load(Ordering::Relaxed) > 0 {
            self.is_idle.notified().await;
        }
    }
}

impl Drop for ActiveGuard {
    fn drop(&mut self) {
        if self.0.busy.fetch_sub(1, Ordering::Relaxed) == 1 && self.0.is_draining() {
            self.0.is_idle.notify_waiters();
        }
    }
}
