//! The routes and certificates, which all nodes receive.

use std::sync::Arc;

use model::{Availability, DrainMode, Node};
use route::{NodeHealth, TrustedProxies};
use route_resolution::Resolution;
use store::View;
use wire::assignment::{AssignedCertificate, AssignedRoutes, AssignmentItem, ItemKey};

pub(super) fn keys(view: &View) -> impl Iterator<Item = ItemKey> {
    let services = view.services().filter(|service| service.spec.endpoint.route_format.is_some());
    let certificates = view.certificates().map(|certificate| ItemKey::Certificate(certificate.id));
    services.map(|service| ItemKey::Routes(service.id)).chain(certificates)
}

pub(super) fn routes(view: &View, service: &model::Service) -> Option<AssignmentItem> {
    let labels = service.spec.route_labels()?;
    let secrets =
        view.route_secrets(&service.spec).map(|(name, secret)| (name.to_owned(), secret.spec.data.clone()));
    let service_name = service.spec.name.clone();
    Some(AssignmentItem::Routes(Arc::new(AssignedRoutes {
        service: service.id,
        service_name,
        labels,
        secrets: secrets.collect(),
        port_moves: view.port_moves(service),
        definitions: Resolution::of(view, &service.spec).encode(),
    })))
}

pub(super) fn trusted_proxies(view: &View) -> TrustedProxies {
    view.cluster().map(|cluster| cluster.spec.labels.extensions().trusted_proxies.clone()).unwrap_or_default()
}

pub(super) fn health(view: &View, node: &Node) -> NodeHealth {
    let is_drained = node.spec.availability == Availability::Drain;
    NodeHealth {
        port: view.cluster().and_then(|cluster| cluster.spec.labels.extensions().health_port),
        is_drained,
        // Managers are often drained for good, and still serve clients.
        ends_keep_alive: is_drained && node.drain_mode == DrainMode::Graceful,
    }
}

pub(super) fn certificate(certificate: &model::Certificate) -> AssignmentItem {
    AssignmentItem::Certificate(Arc::new(AssignedCertificate {
        host: certificate.host.clone(),
        pem: certificate.issued.as_ref().map(|issued| issued.pem.clone()),
        key_authorization: certificate.key_authorization.clone(),
    }))
}
