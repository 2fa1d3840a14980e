//! Orders, renews and revokes the certificates of routes from an ACME server (RFC 8555).
//!
//! [`CertificateController`] runs on every manager, and acts while that is the leader. Accounts, challenges, certificates
//! and failures are objects in the log, so that all nodes answer a challenge, and a new leader continues.
//!
//! It serves no challenge itself, which is the task of the ingress proxy or of a DNS provider.

mod account;
mod challenge;
mod connector;
mod diagnosis;
mod error;
mod order;
mod order_inputs;
mod plan;
mod renewal_info;
mod retry;
mod revocation;
mod transport;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use consensus::{Proposer, UpdateError};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use model::{Certificate, CertificateId, OrderFailure};
use store::Change;
use tokio::sync::{Mutex, watch};

pub use crate::connector::{Connector, HttpClient, HttpError, HttpsConnector};
use crate::error::Error;
use crate::order_inputs::OrderInputs;
use crate::plan::{Job, OrderRequest, Plan};
use crate::renewal_info::Suggestions;
use crate::transport::Transport;

/// Many routes at once must not exceed the request rate that a server allows.
const CONCURRENT_JOBS_MAX: usize = 4;
/// The pause between two plans, each of which reads all routes, and what each object adds to it.
const DEBOUNCE: Duration = Duration::from_millis(200);
const DEBOUNCE_PER_OBJECT: Duration = Duration::from_micros(400);
/// Timers stop while a host is suspended, and do not follow its clock.
const SLEEP_MAX: Duration = Duration::from_secs(60);
/// The pause after a result that could not be stored.
const STORE_BACKOFF: Duration = Duration::from_secs(2);

/// Keeps a valid certificate for each host of a route.
pub struct CertificateController {
    proposer: Proposer,
    /// The log index up to which all live nodes have applied their assignments.
    applied_by_all: watch::Receiver<u64>,
    connector: Arc<dyn Connector>,
    /// Keeps concurrent orders from each registering an account.
    account_lock: Mutex<()>,
}

impl CertificateController {
    pub fn new(
        proposer: Proposer,
        applied_by_all: watch::Receiver<u64>,
        connector: Arc<dyn Connector>,
    ) -> Self {
        Self { proposer, applied_by_all, connector, account_lock: Mutex::default() }
    }

    /// Runs until the manager stops.
    pub async fn run(self) {
        let mut statuses = self.proposer.statuses();
        loop {
            let is_leader = statuses.wait_for(|status| status.is_leader() || status.stopped.is_some()).await;
            if !is_leader.is_ok_and(|status| status.stopped.is_none()) {
                return;
            }
            let suggestions = watch::Sender::default();
            tokio::select! {
                () = self.lead(suggestions.subscribe()) => return,
                () = self.poll_renewal_info(&suggestions) => return,
                _ = statuses.wait_for(|status| !status.is_leader() || status.stopped.is_some()) => {}
            }
        }
    }

    async fn lead(&self, mut suggestions: watch::Receiver<Suggestions>) {
        // Otherwise the certificate that the previous leader has just stored could be ordered again.
        while self.proposer.read_linearizable().await.is_err() {
            tokio::time::sleep(STORE_BACKOFF).await;
        }
        let mut inputs = OrderInputs::default();
        let mut views = self.proposer.views();
        let (mut jobs, mut hosts_in_progress) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            let now = self.proposer.now();
            views.mark_unchanged();
            // Unlike the watched view, this one has the result of an order that has just ended.
            let view = self.proposer.view();
            inputs.observe(&view);
            let Plan { due, unused, wake_at } =
                plan::plan(&view, now, &hosts_in_progress, &inputs, &suggestions.borrow_and_update());
            let startable = due.into_iter().filter(|job| hosts_in_progress.insert(job.host().clone()));
            for job in startable.take(CONCURRENT_JOBS_MAX - jobs.len()) {
                jobs.push(self.execute(job));
            }
            let removals: Vec<Change> = unused.iter().filter_map(|it| plan::removal(it, now)).collect();
            if !removals.is_empty()
                && let Err(error) = self.proposer.propose_in_parts(removals).await
            {
                tracing::debug!(%error, "cannot remove unused certificates yet");
            }
            let pause = debounce(view.service_count());
            let changed = async {
                tokio::time::sleep(pause).await;
                tokio::select! {
                    changed = views.changed() => changed,
                    changed = suggestions.changed() => changed,
                }
            };
            tokio::select! {
                Some(host) = jobs.next() => drop(hosts_in_progress.remove(&host)),
                changed = changed => if changed.is_err() { return },
                () = tokio::time::sleep(wake_at.map_or(SLEEP_MAX, |time| time.duration_since(now).min(SLEEP_MAX))) => {}
            }
        }
    }

    /// Returns the host of the job, once its result is stored.
    async fn execute(&self, job: Job) -> String {
        match &job {
            Job::Order(request) => self.order(request).await,
            Job::Revoke { host, revocation } => self.revoke(host, revocation).await,
            Job::ClearFailure { host } => self.store_result(host, |it| it.failure = None).await,
        }
        job.host().clone()
    }

    async fn order(&self, request: &OrderRequest) {
        let host = request.host.as_str();
        let result = match order::place(self, request).await {
            Ok(issued) => Ok(issued),
            Err(error) => {
                let message = diagnosis::explain(&error, host, &self.proposer.view(), &*self.connector).await;
                tracing::warn!(host, error = message, "cannot get a certificate");
                let failure =
                    error.to_failure(&request.directory, request.failure_count, self.proposer.now());
                Err(OrderFailure { message, ..failure })
            }
        };
        let store = |certificate: &mut Certificate| {
            certificate.key_authorization = None;
            certificate.failure = result.as_ref().err().cloned();
            if let Ok(issued) = &result {
                certificate.keep_for_revocation(issued);
                certificate.issued = Some(issued.clone());
                certificate.finalized = None;
                certificate.is_renewal_requested = false;
            }
        };
        self.store_result(host, store).await;
        if result.is_ok() {
            tracing::info!(host, "received a certificate");
        }
    }

    /// Tries until it succeeds: a lost result would repeat the job, and servers limit those.
    async fn store_result(&self, host: &str, change: impl Fn(&mut Certificate)) {
        while let Err(error) = self.update_certificate(host, &change).await {
            tracing::warn!(host, %error, "cannot store the answer of the ACME server, retrying");
            tokio::time::sleep(STORE_BACKOFF).await;
        }
    }

    fn certificate(&self, host: &str) -> Option<Arc<Certificate>> {
        self.proposer.view().certificate(CertificateId::of_host(host)).cloned()
    }

    fn transport(&self) -> Result<Transport, Error> {
        let view = self.proposer.view();
        Transport::new(&*self.connector, view.acme_settings().map_or("", |settings| &settings.ca_pem))
    }

    /// Changes or creates the object of a host, and returns the log index of the change.
    async fn update_certificate(
        &self,
        host: &str,
        change: impl Fn(&mut Certificate),
    ) -> Result<u64, UpdateError> {
        let id = CertificateId::of_host(host);
        let updated = self.proposer.update(|view| {
            let mut certificate =
                view.certificate(id).map_or_else(|| Certificate::new(host), |found| (**found).clone());
            change(&mut certificate);
            Ok::<_, UpdateError>(vec![Change::Put(certificate.into())])
        });
        Ok(updated.await?.certificate(id).map_or(0, |certificate| certificate.meta.version.0))
    }
}

/// Returns the pause after a pass over objects, which keeps its share of the CPU constant in a large cluster.
fn debounce(object_count: usize) -> Duration {
    DEBOUNCE + DEBOUNCE_PER_OBJECT * u32::try_from(object_count).unwrap_or(u32::MAX)
}
