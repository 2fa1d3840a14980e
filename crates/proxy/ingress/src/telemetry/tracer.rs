//! Traces of HTTP requests: a span for each request that is sampled, kept until they are taken.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use http::request::Parts;
use http::uri::Authority;
use http::{HeaderName, HeaderValue};
use serde::{Deserialize, Serialize};

use crate::telemetry::trace_context::{self, TRACEPARENT, TraceContext};

/// The number of spans that are kept; further ones replace the oldest.
const SPANS_MAX: usize = 8192;
/// The maximum length of a path or a host in a span.
const PATH_BYTES_MAX: usize = 256;
/// Sample ratios are stored as parts of this number.
const RATIO_UNITS: u32 = 1_000_000;

/// The span of a request, from its head to the end of the response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// 32 hexadecimal digits.
    pub trace_id: String,
    /// 16 hexadecimal digits.
    pub span_id: String,
    /// The span of the caller; empty if the request began the trace.
    pub parent_id: String,
    pub started_ns: u64,
    pub ended_ns: u64,
    pub method: String,
    /// The scheme of the client's connection. Like the host, it is empty in the spans of older builds.
    #[serde(default)]
    pub scheme: String,
    /// The requested host, without its port.
    #[serde(default)]
    pub host: String,
    /// The path without its query.
    pub path: String,
    pub status: u16,
    /// The published port, and the name of its service.
    pub port: u16,
    pub service: String,
    /// The task that answered; empty if none did.
    pub task: String,
}

/// The sampling of requests, and the spans that were not taken yet. Shared by all worker threads.
#[derive(Debug, Default)]
pub struct Tracer {
    /// The share of requests that begin a trace, in parts of [`RATIO_UNITS`]. 0 disables tracing.
    ratio: AtomicU32,
    spans: Mutex<VecDeque<Span>>,
}

/// How a traced request was answered.
#[derive(Debug)]
pub struct Outcome<'o> {
    pub status: u16,
    pub port: u16,
    pub service: &'o str,
    pub task: &'o str,
}

/// A request that is being traced.
#[derive(Debug)]
pub struct PendingSpan {
    context: TraceContext,
    parent_id: Option<u64>,
    method: String,
    scheme: &'static str,
    host: String,
    path: String,
}

impl Tracer {
    /// Sets the share of requests that begin a trace; 0 disables tracing.
    pub fn set_ratio(&self, ratio: f64) {
        let units = (ratio.clamp(0.0, 1.0) * f64::from(RATIO_UNITS)).ceil() as u32;
        self.ratio.store(units, Ordering::Relaxed);
    }

    /// Removes and returns the spans.
    pub fn take(&self) -> Vec<Span> {
        std::mem::take(&mut *self.spans()).into()
    }

    /// Begins the span of an HTTP/1 request if it is sampled, and makes it the parent of those of the backend.
    pub fn begin(&self, head: &mut Vec<u8>, scheme: &'static str) -> Option<PendingSpan> {
        let (context, parent_id) = self.sample(|| trace_context::find(head))?;
        let mut words = head.split(|byte| *byte == b' ');
        let [method, target] = [(); 2].map(|()| words.next().unwrap_or_default());
        let [method, target] = [method, target].map(|word| String::from_utf8_lossy(word).into_owned());
        let authority = trace_context::field(head, "host").unwrap_or_default().trim_ascii();
        let host = Authority::try_from(authority).as_ref().map(host).unwrap_or_default();
        trace_context::replace(head, context);
        Some(PendingSpan { context, parent_id, method, scheme, host, path: path(&target) })
    }

    /// Begins the span of an HTTP/2 request if it is sampled, and makes it the parent of those of the backend.
    pub fn begin_http2(
        &self,
        parts: &mut Parts,
        scheme: &'static str,
        authority: &Authority,
    ) -> Option<PendingSpan> {
        let name = HeaderName::from_static(TRACEPARENT);
        let (context, parent_id) = self.sample(|| parts.headers.get(&name).map(HeaderValue::as_bytes))?;
        parts.headers.insert(name, HeaderValue::from_str(&context.to_string()).ok()?);
        Some(PendingSpan {
            context,
            parent_id,
            method: parts.method.to_string(),
            scheme,
            host: host(authority),
            path: path(parts.uri.path()),
        })
    }

    /// Returns the context of a new span and its parent; `None` if the request is not sampled. Callers decide for their
    /// traces.
    fn sample<'h>(&self, header: impl FnOnce() -> Option<&'h [u8]>) -> Option<(TraceContext, Option<u64>)> {
        let ratio = self.ratio.load(Ordering::Relaxed);
        if ratio == 0 {
            return None;
        }
        let parent = header().and_then(TraceContext::parse);
        let is_sampled =
            parent.map_or_else(|| rand::random_range(0..RATIO_UNITS) < ratio, |parent| parent.is_sampled);
        // Zero is no valid id.
        let trace_id = parent.map_or_else(|| rand::random::<u128>() | 1, |parent| parent.trace_id);
        let context = TraceContext { trace_id, span_id: rand::random::<u64>() | 1, is_sampled: true };
        is_sampled.then(|| (context, parent.map(|parent| parent.span_id)))
    }

    /// Records the end of a request.
    pub fn end(&self, span: PendingSpan, duration: Duration, outcome: &Outcome<'_>) {
        let Outcome { status, port, service, task } = *outcome;
        let PendingSpan { context, parent_id, method, scheme, host, path } = span;
        let ended_ns = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos() as u64;
        let span = Span {
            trace_id: format!("{:032x}", context.trace_id),
            span_id: format!("{:016x}", context.span_id),
            parent_id: parent_id.map(|id| format!("{id:016x}")).unwrap_or_default(),
            started_ns: ended_ns.saturating_sub(duration.as_nanos() as u64),
            ended_ns,
            method,
            scheme: scheme.to_owned(),
            host,
            path,
            status,
            port,
            service: service.to_owned(),
            task: task.to_owned(),
        };
        let mut spans = self.spans();
        if spans.len() == SPANS_MAX {
            spans.pop_front();
        }
        spans.push_back(span);
    }

    fn spans(&self) -> MutexGuard<'_, VecDeque<Span>> {
        self.spans.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn host(authority: &Authority) -> String {
    authority.host().chars().take(PATH_BYTES_MAX).collect()
}

/// Returns the path of a request target. Queries may contain secrets.
fn path(target: &str) -> String {
    let path = target.split('?').next().unwrap_or_default();
    path.chars().take(PATH_BYTES_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    fn head(fields: &str) -> Vec<u8> {
        format!("GET /a?token=x HTTP/1.1\r\nHost: a:8443\r\n{fields}\r\n").into_bytes()
    }

    #[test]
    fn spans_continue_the_trace_of_the_caller() {
        let tracer = Tracer::default();
        tracer.set_ratio(0.000_001);
        let mut forwarded = head(&format!("traceparent: {PARENT}\r\n"));

        let span = tracer.begin(&mut forwarded, "https").unwrap();
        let outcome = Outcome { status: 200, port: 80, service: "web", task: "t1" };
        tracer.end(span, Duration::from_millis(5), &outcome);

        let [span] = tracer.take().try_into().unwrap();
        assert_eq!(span.trace_id, "0af7651916cd43dd8448eb211c80319c");
        assert_eq!(span.parent_id, "b7ad6b7169203331");
        assert_eq!((span.method.as_str(), span.path.as_str()), ("GET", "/a"));
        assert_eq!((span.scheme.as_str(), span.host.as_str()), ("https", "a"));
        assert_eq!(span.ended_ns - span.started_ns, 5_000_000);
        let context = trace_context::find(&forwarded).and_then(TraceContext::parse).unwrap();
        assert_eq!(format!("{:016x}", context.span_id), span.span_id);
        assert!(tracer.take().is_empty());
    }

    #[test]
    fn requests_that_are_not_sampled_stay_unchanged() {
        let (disabled, enabled) = (Tracer::default(), Tracer::default());
        enabled.set_ratio(1.0);
        let unsampled = head(&format!("traceparent: {}\r\n", PARENT.replace("-01", "-00")));

        for (tracer, original) in [(&disabled, head("")), (&enabled, unsampled)] {
            let mut forwarded = original.clone();
            assert!(tracer.begin(&mut forwarded, "https").is_none());
            assert_eq!(forwarded, original);
        }
        assert!(enabled.begin(&mut head(""), "http").is_some_and(|span| span.parent_id.is_none()));
    }

    #[test]
    fn oldest_spans_above_the_limit_are_dropped() {
        let tracer = Tracer::default();
        tracer.set_ratio(1.0);

        for port in 0..=8192 {
            let span = tracer.begin(&mut head(""), "http").unwrap();
            tracer.end(span, Duration::ZERO, &Outcome { status: 200, port, service: "web", task: "t1" });
        }

        assert!(tracer.take().iter().map(|span| span.port).eq(1..=8192));
    }
}
