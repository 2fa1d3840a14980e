//! Routes that need certificates.

use std::time::Duration;

use control::ErrorKind;
use model::{CertificateId, Labels};
use rand::Rng;

use super::acme_server;
use crate::cluster::Cluster;
use crate::convergence::require;
use crate::history;

/// Starts to create a service with a route for a new host name, which it returns. The user tries until it exists.
pub fn add(cluster: &mut Cluster) -> String {
    let service = format!("site{:x}", cluster.rng.random::<u32>());
    let name = format!("{service}.test");
    let mut spec = testkit::notation::service(&format!("{service} x0")).spec;
    spec.labels = Labels::from([(label::ROUTE.name.to_owned(), format!("https://{name}"))]).into();
    cluster.on_manager(|control| async move {
        while let Err(error) = control.create_service(spec.clone()).await
            && error.kind != ErrorKind::AlreadyExists
        {
            tracing::info!(error = error.message, "simulation: create {service}");
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    });
    name
}

/// Returns `true` if the service of a host name is stored.
pub fn exists(name: &str) -> bool {
    history::with(|history| history.latest_view()).service_by_name(name.trim_end_matches(".test")).is_some()
}

/// Checks that a name has a certificate, and that all nodes have received it.
pub fn check_certificate(name: &str) -> Result<(), String> {
    let view = history::with(|history| history.latest_view());
    let certificate = view.certificate(CertificateId::of_host(name)).ok_or(format!("{name} has no order"))?;
    let Some(issued) = &certificate.issued else {
        return Err(format!("{name} has no certificate: {:?}", certificate.failure));
    };
    for node in view.node_ids() {
        let pem = acme_server::assigned_certificate(node, name).and_then(|assigned| assigned.pem.clone());
        require!(pem.as_ref() == Some(&issued.pem), "node {node} lacks the certificate of {name}");
    }
    Ok(())
}
