//! The problems of the ACME client that belong to no route.

use model::{AcmeSettings, Certificate, CertificateId};
use problem::{Detected, Kind, Object, ObjectKind, Remedy, Severity};
use store::View;

/// Returns them, except for those among the problems of routes.
pub(crate) fn problems(view: &View, of_routes: &[Detected]) -> Vec<Detected> {
    let mut all: Vec<Detected> = view.certificates().filter_map(|it| failed_revocation(it)).collect();
    let Some(settings) = view.acme_settings() else { return all };
    all.extend(refused_contact(view, settings));
    let wildcards = settings.wildcards().filter(|name| settings.directory_for(name).is_ok());
    let failed =
        wildcards.filter_map(|name| failed_order(view, view.certificate(CertificateId::of_host(&name))?));
    all.extend(failed.filter(|new| of_routes.iter().all(|known| known.problem.id != new.problem.id)));
    all
}

pub(crate) fn order_remedy(view: &View, name: &str) -> Remedy {
    let failure = view.certificate(CertificateId::of_host(name)).and_then(|it| it.failure.as_ref());
    if failure.is_some_and(|failure| failure.rate_limited_by.is_some()) {
        return Remedy::advice("wait: the order is repeated when the ACME server allows it");
    }
    let text = "once the ACME server can validate the name, wait for the next order, or repeat it at once with `route renew`";
    Remedy::new(text, "failed orders count towards the rate limits of the ACME server")
}

fn object(certificate: &Certificate) -> Object {
    let url = format!("https://{}", certificate.host);
    Object::new(ObjectKind::Route, &url, &url)
}

fn failed_order(view: &View, certificate: &Certificate) -> Option<Detected> {
    let cause = format!("the order of its certificate has failed: {}", certificate.failure.as_ref()?.message);
    let remedy = order_remedy(view, &certificate.host);
    Some(Detected::new(Kind::CertificateOrderFailed, Severity::Warning, object(certificate), cause, remedy))
}

fn failed_revocation(certificate: &Certificate) -> Option<Detected> {
    let failure = certificate.revocations.iter().find_map(|revocation| revocation.failure.as_ref())?;
    let cause = format!("the revocation of a certificate has failed: {}", failure.message);
    let text = "wait for the next attempt, or ask the authority to revoke the certificate";
    let remedy = Remedy::new(text, "clients accept the certificate until then");
    Some(Detected::new(
        Kind::CertificateRevocationFailed,
        Severity::Warning,
        object(certificate),
        cause,
        remedy,
    ))
}

fn refused_contact(view: &View, settings: &AcmeSettings) -> Option<Detected> {
    let account = view.cluster()?.acme_account.as_ref()?.find(settings.directory.as_ref()?)?;
    let reason = account.contact_error.as_ref().filter(|_| account.email == settings.email)?;
    let cause = format!("the ACME server has refused the contact address: {reason}");
    let remedy = Remedy::advice("set another address with `swarm update --acme-email`");
    Some(Detected::new(Kind::AcmeContactRefused, Severity::Warning, Object::cluster(), cause, remedy))
}
