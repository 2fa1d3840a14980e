//! The controller on a real log, with what Debian's Pebble lacks: outages, renewal information and profiles.

#![allow(clippy::unwrap_used)]

mod server;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use acme::CertificateController;
use model::{Certificate, CertificateId, RevocationReason, Timestamp};
use serde_json::{Value, json};
use store::{Change, View};
use test_manager::TestManager;
use tokio::task::JoinHandle;

use crate::server::{FIRST_ID, Server};

const PRODUCTION: &str = "https://ca.test/directory";
const STAGING: &str = "https://staging.test/directory";

struct Cluster {
    manager: TestManager,
    server: Server,
}

impl Cluster {
    /// Returns a cluster with a route for the host `a`.
    async fn new() -> Self {
        let cluster = Self { manager: TestManager::with_clock(now).await, server: Server::default() };
        cluster.set("directory", PRODUCTION).await;
        cluster.route("a").await;
        cluster
    }

    fn lead(&self) -> JoinHandle<()> {
        let (proposer, applied) = (self.manager.control.proposer().clone(), tokio::sync::watch::channel(0).1);
        tokio::spawn(CertificateController::new(proposer, applied, Arc::new(self.server.clone())).run())
    }

    async fn set(&self, setting: &str, value: &str) {
        // The controller stores its account in the same object.
        let updated = self.manager.control.proposer().update(|view| {
            let mut cluster = (**view.cluster().unwrap()).clone();
            cluster.spec.labels.insert(format!("drover.acme.{setting}"), value.into());
            Ok::<_, consensus::UpdateError>(vec![Change::Put(cluster.into())])
        });
        updated.await.unwrap();
    }

    async fn route(&self, host: &str) {
        let mut spec = testkit::notation::service(host).spec;
        spec.labels.insert("drover.route".into(), host.into());
        self.manager.control.create_service(spec).await.unwrap();
    }

    async fn wait(&self, host: &str, condition: impl Fn(&Certificate) -> bool) -> Certificate {
        let find = |view: &View| view.certificate(CertificateId::of_host(host)).map(|it| (**it).clone());
        let mut views = self.manager.control.proposer().views();
        // The condition runs under the lock of the views, so reading them again there could deadlock with a writer.
        let index = self.manager.view().index();
        let is_met = |view: &View| view.index() >= index && find(view).is_some_and(|it| condition(&it));
        let view = tokio::time::timeout(Duration::from_secs(60), views.wait_for(is_met)).await;
        find(&view.unwrap_or_else(|_| panic!("{:?}", find(&self.manager.view()))).unwrap()).unwrap()
    }

    /// Waits for the result of the first order, or of a requested one.
    async fn result(&self, host: &str) -> Certificate {
        self.wait(host, |it| it.failure.is_some() || it.issued.is_some() && !it.is_renewal_requested).await
    }

    fn fields(&self, resource: &str, field: &str) -> Value {
        self.server.requests(resource).iter().map(|payload| payload[field].clone()).collect()
    }
}

fn now() -> Timestamp {
    Timestamp(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos().try_into().unwrap())
}

#[tokio::test]
async fn failed_request_is_repeated_within_its_order() {
    let case = async |resource| {
        let cluster = Cluster::new().await;
        cluster.server.shed(resource, 0);

        cluster.lead();

        assert_eq!(cluster.result("a").await.failure, None, "{resource}");
        assert_eq!(cluster.server.requests("new-order").len(), 1);
    };
    futures_util::future::join_all(["finalize", "poll", "download"].map(case)).await;
}

#[tokio::test]
async fn retry_after_of_any_request_is_not_shortened() {
    for (resource, seconds) in [("directory", 600), ("nonce", 600), ("new-order", 600), ("poll", u64::MAX)] {
        let (cluster, start) = (Cluster::new().await, now());
        cluster.server.shed(resource, seconds);

        cluster.lead();

        let failure = cluster.result("a").await.failure.unwrap();
        assert!(
            failure.message.contains("503") && failure.retry_at.duration_since(start).as_secs() >= 600,
            "{failure:?}"
        );
        assert!(
            cluster.manager.control.renew_certificate("a").await.unwrap_err().message.contains("has to wait")
        );
    }
}

#[tokio::test]
async fn next_leader_fetches_the_certificate_of_a_finalized_order() {
    let cluster = Cluster::new().await;
    cluster.server.shed("download", 600);
    let leader = cluster.lead();
    let mut certificate = cluster.result("a").await;

    leader.abort();
    certificate.failure.as_mut().unwrap().retry_at = now();
    cluster.manager.put(vec![Change::Put(certificate.into())]).await;
    cluster.lead();

    assert_eq!(cluster.wait("a", |it| it.issued.is_some()).await.finalized, None);
    assert_eq!(cluster.server.requests("new-order").len(), 1);
}

#[tokio::test]
async fn certificate_is_replaced_when_its_issuer_asks_for_it() {
    let cluster = Cluster::new().await;
    cluster.server.state().is_first_due = true;

    cluster.lead();

    cluster.wait("a", |_| cluster.server.requests("download/1").len() == 1).await;
    assert_eq!(cluster.fields("new-order", "replaces"), json!([null, FIRST_ID]));
}

#[tokio::test]
async fn staging_server_gets_only_hosts_without_a_valid_certificate() {
    let cluster = Cluster::new().await;
    cluster.lead();
    let first = cluster.result("a").await.issued.unwrap();

    cluster.set("directory", STAGING).await;
    cluster.route("b").await;
    assert_eq!(cluster.result("b").await.issued.unwrap().directory, STAGING);
    cluster.server.refuse("new-order", "alreadyReplaced");
    cluster.manager.control.renew_certificate("a").await.unwrap();
    let renewed = cluster.result("a").await.issued.unwrap();
    cluster.set("directory", PRODUCTION).await;

    cluster.wait("b", |it| it.issued.as_ref().unwrap().directory == PRODUCTION).await;
    assert!(renewed.directory == PRODUCTION && renewed != first);
    assert_eq!(cluster.result("a").await.issued, Some(renewed));
    assert_eq!(cluster.server.requests("ca.test/new-account").len(), 1);
}

#[tokio::test]
async fn refused_contact_address_stops_no_order() {
    let cluster = Cluster::new().await;
    let error =
        || cluster.manager.view().cluster().unwrap().acme_account.clone().unwrap().contact_error.unwrap();
    cluster.server.refuse("new-account", "invalidContact");
    cluster.server.refuse("contact", "unsupportedContact");
    cluster.set("email", "first@a").await;

    cluster.lead();
    assert_eq!((cluster.result("a").await.failure, error().as_str()), (None, "invalidContact"));

    cluster.set("email", "second@a").await;
    cluster.route("b").await;
    assert_eq!((cluster.result("b").await.failure, error().as_str()), (None, "unsupportedContact"));
}

#[tokio::test]
async fn profile_is_sent_if_the_server_has_it() {
    let cluster = Cluster::new().await;
    cluster.set("profile", "short").await;
    cluster.lead();
    cluster.result("a").await;

    cluster.set("profile", "long").await;
    cluster.route("b").await;

    assert!(cluster.result("b").await.failure.unwrap().message.contains("offered: short"));
    assert_eq!(cluster.fields("new-order", "profile"), json!(["short"]));

    cluster.set("directory", STAGING).await;
    cluster.manager.control.renew_certificate("a").await.unwrap();

    assert_eq!(cluster.result("a").await.failure, None, "its issuer needs no profile of the staging server");
}

#[tokio::test]
async fn failed_revocation_is_repeated_for_the_same_certificate() {
    let cluster = Cluster::new().await;
    cluster.lead();
    let first = cluster.result("a").await.issued;
    cluster.server.shed("revoke", 0);
    cluster.server.refuse("revoke", "badRevocationReason");

    cluster.manager.control.revoke_certificate("a", RevocationReason::KeyCompromise).await.unwrap();

    cluster.wait("a", |it| it.issued != first && it.revocations.is_empty()).await;
    assert_eq!(cluster.fields("revoke", "reason"), json!([1, 1, null]));
    let certificates = cluster.fields("revoke", "certificate");
    assert_eq!(certificates[0], certificates[2]);
}

#[tokio::test]
async fn failure_is_removed_once_its_order_is_no_longer_needed() {
    let cluster = Cluster::new().await;
    cluster.set("directory", STAGING).await;
    cluster.lead();
    let first = cluster.result("a").await.issued;
    cluster.set("profile", "unknown").await;
    cluster.set("directory", PRODUCTION).await;
    cluster.wait("a", |it| it.failure.is_some()).await;

    cluster.set("directory", STAGING).await;

    assert_eq!(cluster.wait("a", |it| it.failure.is_none()).await.issued, first);
}

#[tokio::test]
async fn key_compromise_also_revokes_a_replaced_certificate() {
    let cluster = Cluster::new().await;
    cluster.lead();
    let first = cluster.result("a").await.issued;
    cluster.manager.control.renew_certificate("a").await.unwrap();
    let second = cluster.wait("a", |it| it.issued != first).await.issued;

    cluster.manager.control.revoke_certificate("a", RevocationReason::KeyCompromise).await.unwrap();

    cluster.wait("a", |it| it.issued != second && it.revocations.is_empty()).await;
    assert_eq!(cluster.fields("revoke", "reason"), json!([1, 1]));
    let certificates = cluster.fields("revoke", "certificate");
    assert_ne!(certificates[0], certificates[1]);
}
