//! Decides which certificates are ordered and removed. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{AcmeSettings, Certificate, CertificateId, ChallengeType, Timestamp, Version};
use store::View;

use crate::error::BACKOFF;

#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// The orders to place, the most overdue first.
    pub due: Vec<OrderRequest>,
    pub unused: Vec<Arc<Certificate>>,
    /// The time of the next order.
    pub wake_at: Option<Timestamp>,
}

#[derive(Debug, Clone)]
pub(crate) struct OrderRequest {
    pub host: String,
    pub directory: String,
    pub settings: Arc<AcmeSettings>,
    /// The number of orders that have failed in a row.
    pub failure_count: u32,
}

impl OrderRequest {
    /// Returns the challenges in the order of preference. They take turns, since a firewall may block one of the ports.
    pub fn challenges(&self) -> Vec<ChallengeType> {
        match self.settings.challenge {
            Some(only) => vec![only],
            None if self.failure_count.is_multiple_of(2) => {
                vec![ChallengeType::Http01, ChallengeType::TlsAlpn01]
            }
            None => vec![ChallengeType::TlsAlpn01, ChallengeType::Http01],
        }
    }
}

pub(crate) fn plan(view: &View, now: Timestamp, in_progress: &BTreeSet<String>) -> Plan {
    let Some(cluster) = view.cluster() else { return Plan::default() };
    let Some(settings) = cluster.spec.labels.extensions().acme.clone().map(Arc::new) else {
        return Plan::default();
    };
    let hosts = hosts(view);
    let mut requests = Vec::new();
    for (host, service_version) in hosts.iter().filter(|(host, _)| !in_progress.contains(*host)) {
        let Ok(directory) = settings.directory_for(host) else { continue };
        let certificate = view.certificate(CertificateId::of_host(host));
        let changed = cluster.meta.version.max(*service_version);
        let time = certificate.map(|certificate| due_at(certificate, directory, changed)).unwrap_or_default();
        let failure_count = certificate.and_then(|it| it.failure.as_ref()).map_or(0, |failure| failure.count);
        let (host, directory) = (host.clone(), directory.to_owned());
        requests.push((time, OrderRequest { host, directory, settings: settings.clone(), failure_count }));
    }
    requests.sort_by_key(|(time, _)| *time);
    let wake_at = requests.iter().map(|(time, _)| *time).find(|time| *time > now);
    let due = requests.into_iter().take_while(|(time, _)| *time <= now).map(|(_, request)| request).collect();
    let is_used = |host: &String| hosts.contains_key(host) || in_progress.contains(host);
    let unused = view
        .certificates()
        .filter(|certificate| !is_used(&certificate.host) && keep_until(certificate) < now);
    Plan { due, unused: unused.cloned().collect(), wake_at }
}

/// Returns the hosts that need a certificate, each with the latest version of its services.
fn hosts(view: &View) -> BTreeMap<String, Version> {
    let (mut hosts, mut provided) = (BTreeMap::new(), BTreeSet::new());
    for service in view.services() {
        for route in service.spec.routes().iter() {
            if route.needs_acme() {
                let version = hosts.entry(route.host.to_string()).or_default();
                *version = service.meta.version.max(*version);
            } else if !route.certificate_secrets.is_empty() {
                provided.insert(route.host.to_string());
            }
        }
    }
    hosts.retain(|host, _| !provided.contains(host));
    hosts
}

/// Returns the time of the next order. `changed` is the latest version of the settings and services that concern it.
fn due_at(certificate: &Certificate, directory: &str, changed: Version) -> Timestamp {
    let issued = certificate.issued.as_ref().filter(|issued| issued.directory == directory);
    let is_result_of_last_order = certificate.failure.is_none() && certificate.key_authorization.is_none();
    // With a clock that is ahead, a new certificate is due at once. That must not cause orders in a loop.
    let pause = issued
        .filter(|_| is_result_of_last_order)
        .map(|issued| issued.not_after.duration_since(issued.not_before) / 3);
    let earliest = certificate.meta.updated_at.plus(pause.unwrap_or_default().max(BACKOFF[0]));
    let retry_at = match &certificate.failure {
        Some(failure) if failure.rate_limited_by.as_deref() == Some(directory) => failure.retry_at,
        // After a change, the user may have removed the cause.
        Some(failure) if changed < certificate.meta.version => failure.retry_at,
        Some(_) | None => earliest,
    };
    issued.map_or(retry_at, |issued| issued.renew_at().max(retry_at))
}

/// Returns the time until which an unused certificate is kept, so that a stack that is deployed again needs no order.
fn keep_until(certificate: &Certificate) -> Timestamp {
    let rate_limit = certificate.failure.as_ref().filter(|failure| failure.rate_limited_by.is_some());
    let end = certificate.issued.as_ref().map(|issued| issued.not_after);
    end.max(rate_limit.map(|failure| failure.retry_at)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use model::{IssuedCertificate, LabelFormat, Meta, OrderFailure, SecretData};
    use store::Change;

    use super::*;

    const DIRECTORY: &str = "https://ca.test";

    fn certificate(issuer: Option<&str>, failure: Option<Option<&str>>) -> Certificate {
        let time = Timestamp::from_seconds;
        Certificate {
            meta: Meta { version: Version(5), updated_at: time(10), ..Meta::default() },
            issued: issuer.map(|directory| IssuedCertificate {
                pem: SecretData::default(),
                directory: directory.to_owned(),
                not_before: time(0),
                not_after: time(900),
            }),
            failure: failure.map(|limit| OrderFailure {
                message: String::new(),
                count: 1,
                retry_at: time(700),
                rate_limited_by: limit.map(str::to_owned),
            }),
            ..Certificate::new("gone.test")
        }
    }

    #[test]
    fn orders_wait_for_the_renewal_the_backoff_and_rate_limits() {
        let (own, other) = (Some(DIRECTORY), Some("https://other.test"));

        for (issuer, failure, changed, expected) in [
            (own, None, 9, 600),
            (other, None, 9, 15),
            (own, Some(None), 1, 700),
            (None, Some(None), 1, 700),
            (None, Some(None), 9, 15),
            (None, Some(own), 9, 700),
            (None, Some(other), 9, 15),
        ] {
            let time = due_at(&certificate(issuer, failure), DIRECTORY, Version(changed));

            assert_eq!(time, Timestamp::from_seconds(expected), "{issuer:?} {failure:?} {changed}");
        }
    }

    #[test]
    fn certificate_that_is_due_when_it_arrives_is_not_ordered_again_at_once() {
        let mut certificate = certificate(Some(DIRECTORY), None);
        certificate.meta.updated_at = Timestamp::from_seconds(5000);

        assert_eq!(due_at(&certificate, DIRECTORY, Version(9)), Timestamp::from_seconds(5300));
    }

    #[test]
    fn each_public_host_without_a_secret_is_ordered_once_and_unused_certificates_expire() {
        let mut view = testkit::notation::parse("web");
        let mut web = (**view.services().next().unwrap()).clone();
        web.spec.endpoint.route_format = Some(LabelFormat::Drover);
        for (label, value) in [
            (
                "drover.route",
                "https://a.org https://a.org/x https://b.org https://c.org/x http://d.org https://e.test",
            ),
            ("drover.routes.own", "https://c.org"),
            ("drover.routes.own.certificate", "pem"),
        ] {
            web.spec.labels.insert(label.into(), value.into());
        }
        let gone = Certificate { meta: Meta::default(), ..certificate(Some(DIRECTORY), None) };
        view.apply(view.index() + 1, Timestamp(0), [web.into(), gone.into()].map(Change::Put)).unwrap();

        let [early, late] =
            [899, 901].map(|now| plan(&view, Timestamp::from_seconds(now), &["b.org".to_owned()].into()));

        assert_eq!(early.due.iter().map(|request| request.host.as_str()).collect::<Vec<_>>(), ["a.org"]);
        assert_eq!((early.unused.len(), late.unused.len()), (0, 1));
    }
}
