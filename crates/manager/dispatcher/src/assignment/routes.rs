//! The routes and certificates, which all nodes receive.

use std::sync::Arc;

use model::FormatVersion;
use route::TrustedProxies;
use route_resolution::Resolution;
use store::{Feature, View};
use wire::assignment::{AssignedCertificate, AssignedRoutes, AssignmentItem, ItemKey};

/// Returns `true` if the release of a node knows these items.
pub(super) fn are_supported(version: Option<FormatVersion>) -> bool {
    version >= Some(Feature::Routes.format_version())
}

pub(super) fn keys(view: &View) -> impl Iterator<Item = ItemKey> {
    let services = view.services().filter(|service| service.spec.endpoint.route_format.is_some());
    let certificates = view.certificates().map(|certificate| ItemKey::Certificate(certificate.id));
    services.map(|service| ItemKey::Routes(service.id)).chain(certificates)
}

pub(super) fn routes(
    view: &View,
    service: &model::Service,
    version: Option<FormatVersion>,
) -> Option<AssignmentItem> {
    let mut labels = service.spec.route_labels()?;
    // An earlier release would refuse them, or serve them with less protection.
    if version < Some(labels.format_version()) {
        labels = labels.closed()?;
    }
    let secrets =
        view.route_secrets(&service.spec).map(|(name, secret)| (name.to_owned(), secret.spec.data.clone()));
    let service_name = service.spec.name.clone();
    Some(AssignmentItem::Routes(Arc::new(AssignedRoutes {
        service: service.id,
        service_name,
        labels,
        secrets: secrets.collect(),
        definitions: Resolution::of(view, &service.spec).encode(),
    })))
}

pub(super) fn trusted_proxies(view: &View) -> TrustedProxies {
    view.cluster().map(|cluster| cluster.spec.labels.extensions().trusted_proxies.clone()).unwrap_or_default()
}

pub(super) fn certificate(certificate: &model::Certificate) -> AssignmentItem {
    AssignmentItem::Certificate(Arc::new(AssignedCertificate {
        host: certificate.host.clone(),
        pem: certificate.issued.as_ref().map(|issued| issued.pem.clone()),
        key_authorization: certificate.key_authorization.clone(),
    }))
}
