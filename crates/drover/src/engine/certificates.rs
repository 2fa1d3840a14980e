//! The certificates of routes.

use std::sync::Arc;
use std::time::Duration;

use acme::{CertificateController, HttpsConnector};
use http_client::Proxies;

use super::Engine;

/// The interval between checks whether this host has become a manager.
const MEMBERSHIP_CHECK: Duration = Duration::from_secs(1);

impl Engine {
    /// Orders and renews certificates whenever this host is the leader, forever.
    pub async fn order_certificates(&self, proxies: Proxies) -> std::convert::Infallible {
        let connector = Arc::new(HttpsConnector { proxies });
        loop {
            if let (Some(control), Some(dispatcher)) =
                (self.member.membership().control, self.member.dispatcher())
            {
                let (proposer, applied) = (control.proposer().clone(), dispatcher.applied_by_all_nodes());
                CertificateController::new(proposer, applied, connector.clone()).run().await;
            }
            tokio::time::sleep(MEMBERSHIP_CHECK).await;
        }
    }
}
