//! Requests of users to renew and revoke certificates. They are stored, and the leader executes them.

use model::{AcmeRefusal, Certificate, CertificateId, Revocation, RevocationReason, Timestamp};
use route::Route;
use store::{Change, View};

use crate::certificate_source::WITHHELD;
use crate::{CertificateSource, CertificateSources, Control, Error, ErrorKind};

/// Each has a whole chain, and stays until its server accepts it.
const REVOCATIONS_MAX: usize = 10;

impl Control {
    /// Requests a new key and certificate for a host, and returns the name of that certificate, which may be a wildcard.
    pub async fn renew_certificate(&self, host: &str) -> Result<String, Error> {
        let mut name = String::new();
        let updated = self.proposer.update(|view| {
            let certificate = with_renewal(view, host, (self.clock)())?;
            name.clone_from(&certificate.host);
            Ok::<_, Error>(vec![Change::Put(certificate.into())])
        });
        updated.await?;
        Ok(name)
    }

    /// Requests the revocation of a certificate, and its replacement if it is still needed.
    pub async fn revoke_certificate(&self, name: &str, reason: RevocationReason) -> Result<(), Error> {
        let updated = self.proposer.update(|view| {
            Ok::<_, Error>(vec![Change::Put(with_revocation(view, name, reason, (self.clock)())?.into())])
        });
        updated.await.map(drop)
    }
}

fn with_renewal(view: &View, host: &str, now: Timestamp) -> Result<Certificate, Error> {
    let sources = CertificateSources::new(view, now);
    if let CertificateSource::Provided(_) = sources.source(host)
        && let Some(mut superseded) = sources.served(host).filter(|it| it.host == host).cloned()
    {
        // The leader retires it.
        superseded.request_renewal(now);
        return Ok(superseded);
    }
    let name = ordered_name(&sources, host)?;
    if sources.is_withheld(name) {
        return Err(invalid(format!("no certificate is ordered for {name}: {WITHHELD}")));
    }
    let directory = view.acme_settings().ok_or(AcmeRefusal::Disabled).and_then(|it| it.directory_for(name));
    let directory =
        directory.map_err(|reason| invalid(format!("no certificate is ordered for {name}: {reason}")))?;
    let stored = view.certificate(CertificateId::of_host(name));
    let mut certificate = stored.map_or_else(|| Certificate::new(name), |it| (**it).clone());
    if let Some(failure) = &certificate.failure
        && failure.retry_at > now
        && failure.rate_limited_by.as_deref() == Some(certificate.next_directory(directory, now))
    {
        let minutes = failure.retry_at.duration_since(now).as_secs().div_ceil(60).max(1);
        return Err(invalid(format!(
            "the next order for {name} has to wait {minutes} min: {}",
            failure.message
        )));
    }
    certificate.request_renewal(now);
    Ok(certificate)
}

fn with_revocation(
    view: &View,
    name: &str,
    reason: RevocationReason,
    now: Timestamp,
) -> Result<Certificate, Error> {
    let stored = view.certificate(CertificateId::of_host(name));
    let valid = stored.and_then(|it| it.issued.clone()).filter(|issued| issued.not_after > now);
    let replaced = stored
        .filter(|_| reason == RevocationReason::KeyCompromise)
        .and_then(|it| it.replaced.iter().find(|issued| issued.not_after > now));
    let Some((stored, issued)) = stored.zip(valid.or_else(|| replaced.cloned())) else {
        return Err(invalid(match ordered_name(&CertificateSources::new(view, now), name)? {
            shared if shared != name => {
                format!("{name} shares the certificate '{shared}': name that to revoke it")
            }
            _ => format!("{name} has no valid certificate"),
        }));
    };
    let mut certificate = (**stored).clone();
    certificate.revocations.retain(|revocation| revocation.issued != issued);
    if certificate.revocations.len() >= REVOCATIONS_MAX {
        return Err(invalid(format!(
            "{REVOCATIONS_MAX} revocations for {name} are pending: see `drover why`"
        )));
    }
    certificate.revocations.push(Revocation { issued, reason, failure: None });
    // The leaked key may be that of a certificate that was renewed since.
    if reason == RevocationReason::KeyCompromise {
        for issued in std::mem::take(&mut certificate.replaced) {
            if issued.not_after > now && certificate.revocations.iter().all(|it| it.issued != issued) {
                certificate.revocations.push(Revocation { issued, reason, failure: None });
            }
        }
    }
    certificate.request_renewal(now);
    Ok(certificate)
}

fn ordered_name<'a>(sources: &'a CertificateSources<'_>, host: &'a str) -> Result<&'a str, Error> {
    match sources.source(host) {
        _ if !sources.contains(host) => Err(Error::not_found("HTTPS route for the host", host)),
        CertificateSource::Ordered(name) => Ok(name),
        CertificateSource::Provided(pattern) => sources.served(host).map(|it| it.host.as_str()).filter(|name| sources.contains(name)).ok_or_else(|| invalid(format!(
            "the certificate of {host} is in secrets: change the option certificate of the route https://{pattern}"
        ))),
    }
}

/// Refuses a route whose wildcard certificate cannot be ordered.
pub(crate) fn check_wildcard(view: &View, route: &Route) -> Result<(), Error> {
    if !route.needs_wildcard_order() {
        return Ok(());
    }
    let host = &route.host;
    if view.acme_settings().and_then(|settings| settings.dns_secret(host.as_str())).is_none() {
        return Err(invalid(format!("{host} needs the option certificate: {}", AcmeRefusal::Wildcard)));
    }
    Ok(())
}

fn invalid(text: String) -> Error {
    Error::new(ErrorKind::Invalid, text)
}
