//! Orders and renews the certificates of routes from an ACME server (RFC 8555).
//!
//! [`CertificateController`] runs on every manager, and acts while that is the leader. Accounts, challenges, certificates
//! and failures are objects in the log, so that all nodes answer a challenge, and a new leader continues.
//!
//! It serves no challenge itself, which is the task of the ingress proxy, and supports neither DNS-01 nor external account
//! binding.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod account;
mod connector;
mod diagnosis;
mod error;
mod order;
mod plan;
mod transport;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use consensus::{Proposer, UpdateError};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use model::{Certificate, CertificateId};
use store::{Change, Key};
use tokio::sync::{Mutex, watch};

pub use crate::connector::{Connector, HttpClient, HttpError, HttpsConnector};
use crate::plan::{OrderRequest, Plan};

/// Many routes at once must not exceed the request rate that a server allows.
const CONCURRENT_ORDERS_MAX: usize = 4;
/// The pause between two plans, each of which reads all routes.
const DEBOUNCE: Duration = Duration::from_millis(200);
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
            tokio::select! {
                () = self.lead() => return,
                _ = statuses.wait_for(|status| !status.is_leader() || status.stopped.is_some()) => {}
            }
        }
    }

    async fn lead(&self) {
        // Otherwise the certificate that the previous leader has just stored could be ordered again.
        while self.proposer.read_linearizable().await.is_err() {
            tokio::time::sleep(STORE_BACKOFF).await;
        }
        let mut views = self.proposer.views();
        let (mut orders, mut hosts_in_progress) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            let now = self.proposer.now();
            views.mark_unchanged();
            // Unlike the watched view, this one has the result of an order that has just ended.
            let view = self.proposer.view();
            let Plan { due, unused, wake_at } = plan::plan(&view, now, &hosts_in_progress);
            for request in due.into_iter().take(CONCURRENT_ORDERS_MAX - orders.len()) {
                hosts_in_progress.insert(request.host.clone());
                orders.push(self.complete(request));
            }
            let deletions =
                unused.iter().map(|unused| Change::Delete(Key::Certificate(unused.id), unused.meta.version));
            if !unused.is_empty()
                && let Err(error) = self.proposer.propose_in_parts(deletions.collect()).await
            {
                tracing::debug!(%error, "cannot remove unused certificates yet");
            }
            let changed = async {
                tokio::time::sleep(DEBOUNCE).await;
                views.changed().await
            };
            tokio::select! {
                Some(host) = orders.next() => drop(hosts_in_progress.remove(&host)),
                changed = changed => if changed.is_err() { return },
                () = tokio::time::sleep(wake_at.map_or(SLEEP_MAX, |time| time.duration_since(now).min(SLEEP_MAX))) => {}
            }
        }
    }

    /// Places an order, stores its result, and returns its host.
    async fn complete(&self, request: OrderRequest) -> String {
        let host = request.host.as_str();
        let result = match order::place(self, &request).await {
            Ok(issued) => Ok(issued),
            Err(error) => {
                let message = diagnosis::explain(&error, host, &self.proposer.view(), &*self.connector).await;
                tracing::warn!(host, error = message, "cannot get a certificate");
                Err(error.to_failure(&request, message, self.proposer.now()))
            }
        };
        let store = |certificate: &mut Certificate| {
            certificate.key_authorization = None;
            certificate.failure = result.as_ref().err().cloned();
            certificate.issued = result.clone().ok().or(certificate.issued.take());
        };
        // A lost result would cause another order, and servers limit those.
        while let Err(error) = self.update_certificate(host, store).await {
            tracing::warn!(host, %error, "cannot store the result of an order, retrying");
            tokio::time::sleep(STORE_BACKOFF).await;
        }
        if result.is_ok() {
            tracing::info!(host, "received a certificate");
        }
        request.host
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
