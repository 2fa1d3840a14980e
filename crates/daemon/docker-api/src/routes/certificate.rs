//! The certificates that the cluster orders, an extension to Docker's API.

use engine_json::{CertificateRenewal, CertificateStatus};
use model::{CertificateId, RevocationReason};

use super::route_table::Routes;
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Inspect, "/drover/certificates/{name}", inspect)
        .post(Permission::Administer, "/drover/certificates/{name}/renew", renew)
        .post(Permission::Administer, "/drover/certificates/{name}/revoke", revoke)
}

async fn inspect(app: App, Name(name): Name) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    let certificate = view.certificate(CertificateId::of_host(&name)).filter(|it| !it.is_retired());
    let certificate = certificate.ok_or_else(|| control::Error::not_found("certificate", &name))?;
    let mut status = CertificateStatus::new(certificate, control.proposer().now());
    if let Some(Err(refusal)) = view.acme_settings().map(|settings| settings.directory_for(&name)) {
        status.order_error = refusal.to_string();
    }
    Ok(respond::ok(&status))
}

async fn renew(app: App, Name(host): Name) -> RouteResult {
    Ok(respond::ok(&CertificateRenewal { name: app.control()?.renew_certificate(&host).await? }))
}

async fn revoke(app: App, Name(name): Name, query: Query) -> RouteResult {
    let reason = if query.strict_flag("key_compromise")? {
        RevocationReason::KeyCompromise
    } else {
        RevocationReason::Unspecified
    };
    app.control()?.revoke_certificate(&name, reason).await?;
    Ok(respond::no_content())
}
