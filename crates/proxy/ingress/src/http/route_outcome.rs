//! Counts each request that ends in the options of its route, and redirect loops. An admitted request is counted when it
//! is forwarded.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use http::{HeaderMap, Method, Response};
use load_balancer::{AUTHENTICATION_WAIT_MAX, RequestFault, Upstream};
use route::AuthServer;
use router::{AdmittedRequest, AuthError, AuthTransport, Client, Fields, Reply, RequestHead, Target};

use super::versions::hash;
use crate::port::Port;
use crate::worker_state::WorkerState;

/// A client that leaves earlier says nothing about the authentication server.
const WAIT_MIN: Duration = Duration::from_secs(1);

/// Records its outcome when it is dropped, which includes a client that leaves.
struct Admission<'a> {
    upstream: &'a Upstream,
    state: &'a WorkerState,
    has_authentication_failed: AtomicBool,
    /// Set if it has been counted as an error while it waited.
    is_counted: AtomicBool,
    reply_status: Option<u16>,
    target_hash: u32,
}

/// A request to an authentication server.
struct Check<'a> {
    has_failed: &'a AtomicBool,
    started_at: Instant,
}

/// Applies the options of a route to a request.
pub(super) async fn admit(
    target: &Arc<Target<Port>>,
    head: &mut impl RequestHead,
    client: Client,
    state: &WorkerState,
) -> Result<AdmittedRequest<Port>, Reply> {
    let upstream = &target.upstream.upstream;
    let request = head.request(client);
    let url_hashes = [request.authority, request.target].map(|part| hash(&[part]));
    let mut admission = Admission {
        upstream,
        state,
        has_authentication_failed: AtomicBool::new(false),
        is_counted: AtomicBool::new(false),
        reply_status: None,
        target_hash: url_hashes[1],
    };
    let admitted = target.admit(head, client, &admission).await;
    admission.reply_status = admitted.as_ref().err().map(|reply| reply.status);
    drop(admission);
    let mut admitted = admitted?;
    admitted.url_hashes = url_hashes;
    Ok(admitted)
}

/// Counts a response that redirects to the URL of its request.
pub(super) fn record_redirect_loop(route: &AdmittedRequest<Port>, status: u16, fields: &impl Fields) {
    if !(300..400).contains(&status) {
        return;
    }
    let Some(location) = fields.first("location") else { return };
    let [own_authority, own_target] = route.url_hashes;
    let scheme: &[u8] = if route.is_https() { b"https://" } else { b"http://" };
    let is_same_url = match location.strip_prefix(scheme) {
        Some(rest) => {
            let (authority, target) = rest.split_at(rest.iter().position(|it| *it == b'/').unwrap_or(0));
            hash(&[authority]) == own_authority && hash(&[target]) == own_target
        }
        None => hash(&[location]) == own_target,
    };
    if is_same_url {
        route.target.upstream.upstream.record_refusal(own_target, RequestFault::ClientError(status));
    }
}

/// Waits for an answer, and calls `report` as soon as that has taken longer than `limit`.
async fn report_if_late<F: Future + Unpin>(
    mut answer: F,
    limit: Duration,
    report: impl FnOnce(),
) -> F::Output {
    if let Ok(output) = tokio::time::timeout(limit, &mut answer).await {
        return output;
    }
    report();
    answer.await
}

impl Admission<'_> {
    fn count_error(&self) {
        if !self.is_counted.swap(true, Relaxed) {
            self.upstream.record_local_reply(Some(RequestFault::Authentication));
        }
    }
}

impl AuthTransport for Admission<'_> {
    async fn send(
        &self,
        server: &AuthServer,
        method: Method,
        fields: HeaderMap,
    ) -> Result<Response<Vec<u8>>, AuthError> {
        let unanswered = Check { has_failed: &self.has_authentication_failed, started_at: Instant::now() };
        let asking = pin!(AuthTransport::send(self.state, server, method, fields));
        let answer = report_if_late(asking, AUTHENTICATION_WAIT_MAX, || self.count_error()).await;
        drop(unanswered);
        // 501 and 505 answer the unknown methods and versions that scanners send.
        let has_decided =
            answer.as_ref().is_ok_and(|it| matches!(it.status().as_u16(), 200..=499 | 501 | 505));
        self.has_authentication_failed.store(!has_decided, Relaxed);
        answer
    }
}

impl Drop for Check<'_> {
    fn drop(&mut self) {
        self.has_failed.store(self.started_at.elapsed() >= WAIT_MIN, Relaxed);
    }
}

impl Drop for Admission<'_> {
    fn drop(&mut self) {
        if self.has_authentication_failed.load(Relaxed) {
            self.count_error();
        } else if let Some(status @ (400 | 402..=499)) = self.reply_status {
            // Redirects, password prompts and fixed 5xx of a route are intended.
            self.upstream.record_refusal(self.target_hash, RequestFault::RouteReply(status));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn late_answer_is_reported_before_it_arrives_and_is_still_used() {
        let (sender, answer) = tokio::sync::oneshot::channel();

        assert_eq!(report_if_late(answer, Duration::ZERO, || sender.send(1).unwrap()).await, Ok(1));
        assert_eq!(report_if_late(std::future::ready(2), WAIT_MIN, || panic!("it is not late")).await, 2);
    }
}
