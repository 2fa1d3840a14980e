//! The certificates of routes.

use std::sync::Arc;
use std::time::Duration;

use acme::{CertificateController, ClientFactory};
use http_client::{Proxies, Tls};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::Engine;

/// The interval between checks whether this host has become a manager.
const MEMBERSHIP_CHECK: Duration = Duration::from_secs(1);

impl Engine {
    /// Orders and renews certificates whenever this host is the leader, forever.
    pub async fn order_certificates(&self, proxies: Proxies) -> std::convert::Infallible {
        let client_factory: ClientFactory = Arc::new(move |ca_pem| {
            let trusted = CertificateDer::pem_slice_iter(ca_pem.as_bytes()).flatten().collect();
            http_client::builder(&proxies, Tls { trusted, ..Tls::default() })
        });
        loop {
            if let (Some(control), Some(dispatcher)) =
                (self.member.membership().control, self.member.dispatcher())
            {
                let (proposer, applied) = (control.proposer().clone(), dispatcher.applied_by_all_nodes());
                CertificateController::new(proposer, applied, client_factory.clone()).run().await;
            }
            tokio::time::sleep(MEMBERSHIP_CHECK).await;
        }
    }
}
