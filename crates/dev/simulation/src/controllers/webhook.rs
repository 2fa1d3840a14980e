//! A receiver of notifications, which refuses its first request.

use std::sync::Arc;

use problem_monitor::notification::{DeliveryError, Notifier, Request, Transport};
use tonic::async_trait;

use crate::cluster::Cluster;
use crate::convergence::{self, require};
use crate::history;

const SERVICE: &str = "unplaced";

struct Receiver;

#[async_trait]
impl Transport for Receiver {
    async fn post(&self, _url: &str, request: Request) -> Result<(), DeliveryError> {
        history::with(|history| {
            history.webhook_requests.push(request.body);
            match history.webhook_requests.len() {
                1 => Err(DeliveryError::Request("connection reset".to_owned())),
                _ => Ok(()),
            }
        })
    }
}

pub fn notifier() -> Notifier {
    Notifier::new(Arc::new(Receiver))
}

/// Sets the webhook, and has a service that no node can run until its problem has been notified once.
pub fn check_notification(cluster: &mut Cluster) {
    cluster.on_manager(|control| async move {
        let mut spec = testkit::notation::service(&format!("{SERVICE} x1")).spec;
        spec.task
            .placement
            .get_or_insert_default()
            .constraints
            .push("node.labels.absent==1".parse().expect("it is a constraint"));
        control.create_service(spec).await.expect("a service can be created");
        let current = control.view().cluster().cloned().expect("the cluster exists");
        let mut spec = current.spec.clone();
        spec.labels.insert(label::WEBHOOK_URL.name.into(), "http://webhook.test".into());
        control
            .update_cluster(current.meta.version, spec, Default::default())
            .await
            .expect("nothing else changes the cluster");
    });
    cluster.run_until(super::RECOVERY_LIMIT, |_| {
        require!(notification_count() > 0, "the webhook has no notification of {SERVICE}");
        Ok(())
    });
    cluster.on_manager(|control| async move {
        control.remove_service(SERVICE).await.expect("the service exists");
    });
    convergence::wait(cluster, super::LIMIT, |_| {
        let view = history::with(|history| history.latest_view());
        require!(view.services().all(|service| service.spec.name != SERVICE), "{SERVICE} remains");
        Ok(())
    });
    assert_eq!(notification_count(), 1, "notifications of {SERVICE}");
}

fn notification_count() -> usize {
    history::with(|history| {
        history.webhook_requests.iter().skip(1).filter(|body| body.contains(SERVICE)).count()
    })
}
