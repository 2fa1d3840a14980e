//! Sends the probes of an update, in the version of HTTP that their backend speaks.

use std::sync::Arc;
use std::time::Duration;

use http::header::{ACCEPT, USER_AGENT};
use http::{HeaderValue, Request};
use load_balancer::{Attempts, ResponseClass};
use route::Scheme;
use tokio::time::timeout;

use super::pending_request::PendingRequest;
use super::stream_timer::StreamTimer;
use crate::http::affinity::Affinity;
use crate::http::versions::hash;
use crate::update_probe::{Probe, ProbeTarget};
use crate::worker_state::WorkerState;

/// The time for the head of the response, and again for its body.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Sends a probe, and records its result.
pub(crate) async fn send_probe(probe: Box<Probe>, state: Arc<WorkerState>) {
    let Probe { target: ProbeTarget { port, scheme, host }, member, path, permit: _permit } = *probe;
    let source = hash(&[path.as_str().as_bytes()]);
    let (mut parts, ()) = Request::new(()).into_parts();
    parts.uri = path.into();
    // Many applications would otherwise only redirect to HTTPS.
    let scheme = if scheme == Scheme::Http { "http" } else { "https" };
    parts.headers.insert("x-forwarded-proto", HeaderValue::from_static(scheme));
    parts.headers.insert(USER_AGENT, HeaderValue::from_static("drover-probe"));
    parts.headers.insert(ACCEPT, HeaderValue::from_static("*/*"));
    let (mut attempts, affinity) = (Attempts::only(&member), Affinity::default());
    let request = PendingRequest::new(&parts, &host, None, &mut attempts, &affinity, None);
    let timer = StreamTimer::start(state.timeouts);
    let served = timeout(TIMEOUT, request.serve(&port, &state, &timer, TIMEOUT)).await;
    match served.ok().and_then(Result::ok) {
        Some((response, _backend)) => {
            let is_error = response.status().as_u16() >= 400;
            member.record_update_probe(
                source,
                if is_error { ResponseClass::Error } else { ResponseClass::Success },
            );
            // Servers log an error if the connection is closed during the body.
            let _ = timeout(TIMEOUT, crate::auth_client::read_body(response)).await;
        }
        None if member.is_draining() => {}
        None => member.record_update_probe(source, ResponseClass::Error),
    }
}
