//! The observation of one request, for metrics, traces and the access log.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Instant;

use load_balancer::ResponseClass;

use crate::telemetry::{AccessLogEntry, CLIENT_CLOSED_REQUEST, Outcome, PendingSpan, Tracer};

use super::local_reply::ProxyError;
use crate::port::Port;

/// The observation of one request. It is recorded when this is dropped.
pub(super) struct Observation<P: Deref<Target = Port>> {
    port: P,
    started_at: Instant,
    status: u16,
    is_abandoned: bool,
    /// Boxed, since it is large and rare, and the state of a request is moved several times.
    trace: Option<Box<Trace>>,
    entry: Option<Box<AccessLogEntry>>,
}

struct Trace {
    tracer: Arc<Tracer>,
    span: PendingSpan,
    task: String,
}

impl<P: Deref<Target = Port>> Observation<P> {
    /// Begins with the head of a request.
    pub(super) fn begin(
        port: P,
        tracer: &Arc<Tracer>,
        span: Option<PendingSpan>,
        entry: Option<Box<AccessLogEntry>>,
    ) -> Observation<P> {
        let trace = span.map(|span| Box::new(Trace { tracer: tracer.clone(), span, task: String::new() }));
        Observation {
            port,
            started_at: Instant::now(),
            status: CLIENT_CLOSED_REQUEST,
            is_abandoned: false,
            trace,
            entry,
        }
    }

    /// Sets the status of the response.
    pub(super) fn set_status(&mut self, status: u16) {
        self.status = status;
        if let Some(entry) = &mut self.entry {
            entry.status = status;
        }
    }

    /// Returns the status and the class with which a response counts.
    ///
    /// A success that comes after its client has given up is of no use, and counts as 499, also in the metrics. The
    /// access log has the status that was sent.
    pub(super) fn classify(&mut self, status: u16, has_client_left: bool) -> (u16, ResponseClass) {
        let class = ResponseClass::of(status, None);
        self.is_abandoned = has_client_left && class == ResponseClass::Success;
        (if self.is_abandoned { CLIENT_CLOSED_REQUEST } else { status }, class)
    }

    /// Sets the error with which the proxy answers.
    pub(super) fn set_error(&mut self, error: ProxyError) {
        self.set_status(error.status());
        self.port.upstream.record_local_reply(error.fault());
    }

    /// Sets the task that answered.
    pub(super) fn set_task(&mut self, task: &str) {
        if let Some(entry) = &mut self.entry {
            task.clone_into(&mut entry.task);
        }
        if let Some(trace) = &mut self.trace {
            task.clone_into(&mut trace.task);
        }
    }
}

impl<P: Deref<Target = Port>> Drop for Observation<P> {
    fn drop(&mut self) {
        let duration = self.started_at.elapsed();
        let counted_status = if self.is_abandoned { CLIENT_CLOSED_REQUEST } else { self.status };
        self.port.http_metrics().record(counted_status, duration);
        if let Some(Trace { tracer, span, task }) = self.trace.take().map(|trace| *trace) {
            let snapshot = self.port.snapshot();
            let (status, port, service) = (self.status, self.port.number(), &snapshot.service);
            tracer.end(span, duration, &Outcome { status, port, service, task: &task });
        }
    }
}
