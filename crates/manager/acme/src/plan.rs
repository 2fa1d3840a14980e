//! Decides which certificates are ordered, revoked and removed. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use control::{CertificateSource, CertificateSources};
use instant_acme::ChallengeType::{self, Dns01, Http01, TlsAlpn01};
use model::{AcmeSettings, Certificate, CertificateId, Revocation, Timestamp, Version};
use store::{Change, Key, View};

use crate::error::BACKOFF;
use crate::order_inputs::OrderInputs;
use crate::renewal_info::Suggestions;

#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// The most overdue first.
    pub due: Vec<Job>,
    pub unused: Vec<Arc<Certificate>>,
    /// The time of the next job or removal.
    pub wake_at: Option<Timestamp>,
}

#[derive(Debug)]
pub(crate) enum Job {
    Order(OrderRequest),
    Revoke {
        host: String,
        revocation: Box<Revocation>,
    },
    /// Removes the failure of an order that is no longer needed.
    ClearFailure {
        host: String,
    },
}

impl Job {
    pub fn host(&self) -> &String {
        let (Self::Order(OrderRequest { host, .. })
        | Self::Revoke { host, .. }
        | Self::ClearFailure { host }) = self;
        host
    }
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
            _ if self.settings.dns_secret(&self.host).is_some() => vec![Dns01],
            Some(model::ChallengeType::Http01) => vec![Http01],
            Some(model::ChallengeType::TlsAlpn01) => vec![TlsAlpn01],
            None if self.failure_count.is_multiple_of(2) => vec![Http01, TlsAlpn01],
            None => vec![TlsAlpn01, Http01],
        }
    }
}

pub(crate) fn plan(
    view: &View,
    now: Timestamp,
    in_progress: &BTreeSet<String>,
    inputs: &OrderInputs,
    suggestions: &Suggestions,
) -> Plan {
    // A rehearsal has the account, the certificates and the DNS credentials of production.
    let Some(settings) = view.acme_settings().filter(|_| !view.is_rehearsal()) else {
        return Plan::default();
    };
    let (settings, sources) = (Arc::new(settings.clone()), CertificateSources::new(view, now));
    let idle = || view.certificates().filter(|certificate| !in_progress.contains(&certificate.host));
    let mut jobs: Vec<(Timestamp, Job)> = idle().flat_map(|certificate| revocations(certificate)).collect();
    let mut ordered = BTreeSet::new();
    for host in sources.ordered().filter(|host| !in_progress.contains(*host)) {
        let Ok(configured) = settings.directory_for(host) else { continue };
        ordered.insert(host);
        let certificate = view.certificate(CertificateId::of_host(host));
        let directory = certificate.map_or(configured, |it| it.next_directory(configured, now));
        let changed = inputs.version(host);
        let time = certificate.map(|it| due_at(it, directory, changed, suggestions)).unwrap_or_default();
        let obsolete_at = certificate.and_then(|it| failure_ends_at(it, directory, changed));
        if let Some(obsolete_at) = obsolete_at.filter(|at| now.max(*at) < time) {
            jobs.push((obsolete_at, Job::ClearFailure { host: host.to_owned() }));
        }
        let failure_count = certificate.and_then(|it| it.failure.as_ref()).map_or(0, |failure| failure.count);
        let (host, directory) = (host.to_owned(), directory.to_owned());
        jobs.push((
            time,
            Job::Order(OrderRequest { host, directory, settings: settings.clone(), failure_count }),
        ));
    }
    jobs.sort_by_key(|(time, _)| *time);
    let others = idle().filter(|it| !ordered.contains(it.host.as_str()) && it.revocations.is_empty());
    let removals: Vec<_> =
        others.filter_map(|it| Some((remove_at(it, &sources, suggestions)?, it))).collect();
    let times = jobs.iter().map(|(time, _)| *time).chain(removals.iter().map(|(time, _)| *time));
    Plan {
        wake_at: times.filter(|time| *time > now).min(),
        due: jobs.into_iter().take_while(|(time, _)| *time <= now).map(|(_, job)| job).collect(),
        unused: removals.into_iter().filter(|(time, _)| *time <= now).map(|(_, it)| it.clone()).collect(),
    }
}

/// Returns the change that takes an unused certificate from the nodes, or deletes it once it cannot be revoked.
pub(crate) fn removal(unused: &Certificate, now: Timestamp) -> Option<Change> {
    match unused.retired(now) {
        Some(retired) if retired == *unused => None,
        Some(retired) => Some(Change::Put(retired.into())),
        None => Some(Change::Delete(Key::Certificate(unused.id), unused.meta.version)),
    }
}

fn revocations(certificate: &Certificate) -> impl Iterator<Item = (Timestamp, Job)> {
    certificate.revocations.iter().map(|revocation| {
        let time = revocation.failure.as_ref().map(|failure| failure.retry_at).unwrap_or_default();
        (time, Job::Revoke { host: certificate.host.clone(), revocation: revocation.clone().into() })
    })
}

/// Returns the time of the next order. `changed` is the latest version of the settings and routes that concern it.
fn due_at(
    certificate: &Certificate,
    directory: &str,
    changed: Version,
    suggestions: &Suggestions,
) -> Timestamp {
    let retry_at = retry_at(certificate, directory, changed);
    let is_wanted = certificate.is_renewal_requested
        || certificate.finalized.as_ref().is_some_and(|it| it.directory == directory);
    let kept = certificate
        .issued
        .as_ref()
        .filter(|it| !is_wanted && (it.directory == directory || !it.is_staging()));
    kept.map_or(retry_at, |issued| suggestions.renew_at(certificate.id, issued).max(retry_at))
}

/// Returns the earliest time for an order, if one is needed.
fn retry_at(certificate: &Certificate, directory: &str, changed: Version) -> Timestamp {
    let earliest = certificate.meta.updated_at.plus(BACKOFF[0]);
    match &certificate.failure {
        Some(failure) => match failure.rate_limited_by.as_deref() {
            Some(server) if server == directory => failure.retry_at,
            None if changed < certificate.meta.version => failure.retry_at,
            // After a change, the user may have removed the cause.
            Some(_) | None => earliest,
        },
        None if certificate.is_renewal_requested => Timestamp::default(),
        None => earliest,
    }
}

/// Returns the time after which the failure of a certificate delays no order, not even one from another server.
fn failure_ends_at(certificate: &Certificate, directory: &str, changed: Version) -> Option<Timestamp> {
    let failure = certificate.failure.as_ref()?;
    let limit_ends_at = failure.rate_limited_by.as_ref().map(|_| failure.retry_at);
    limit_ends_at.max(Some(retry_at(certificate, directory, changed)))
}

/// Returns the time at which a certificate that is not renewed is removed.
fn remove_at(
    certificate: &Certificate,
    sources: &CertificateSources<'_>,
    suggestions: &Suggestions,
) -> Option<Timestamp> {
    let (host, issued) = (certificate.host.as_str(), certificate.issued.as_ref());
    let is_superseded = sources.source(host) != CertificateSource::Ordered(host) || sources.is_withheld(host);
    if sources.contains(host) && !is_superseded {
        return None;
    }
    if certificate.is_renewal_requested && issued.is_some() {
        return Some(Timestamp::default());
    }
    // It must not expire, since nodes prefer it to a wildcard.
    if is_superseded {
        let trusted = issued.filter(|issued| !issued.is_staging());
        return Some(trusted.map(|issued| suggestions.renew_at(certificate.id, issued)).unwrap_or_default());
    }
    // A stack that is deployed again needs no order.
    let rate_limit = certificate.failure.as_ref().filter(|failure| failure.rate_limited_by.is_some());
    let end = issued.map(|issued| issued.not_after).max(rate_limit.map(|failure| failure.retry_at));
    Some(end.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use model::{IssuedCertificate, LabelFormat, Meta, OrderFailure, SecretData};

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
                received_at: time(10),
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

    fn stored(host: &str, issuer: Option<&str>) -> Certificate {
        Certificate { issued: certificate(issuer, None).issued, ..Certificate::new(host) }
    }

    #[test]
    fn unused_certificate_is_retired_once_and_deleted_when_it_expires() {
        let (served, time) = (stored("a.org", Some(DIRECTORY)), Timestamp::from_seconds);
        let retired = served.retired(time(500)).unwrap();

        assert!(retired.is_retired() && !served.is_retired());
        assert!(matches!(removal(&served, time(500)), Some(Change::Put(_))));
        assert!(removal(&retired, time(899)).is_none());
        assert!(matches!(removal(&retired, time(900)), Some(Change::Delete(..))));
    }

    #[test]
    fn orders_wait_for_the_renewal_the_backoff_and_rate_limits() {
        let (own, other) = (Some(DIRECTORY), Some("https://other.test"));

        for (issuer, failure, changed, expected) in [
            (own, None, 9, 450),
            (other, None, 9, 450),
            (Some("https://staging.test"), None, 9, 15),
            (own, Some(None), 1, 700),
            (None, Some(None), 1, 700),
            (None, Some(None), 9, 15),
            (None, Some(own), 9, 700),
            (None, Some(other), 9, 15),
        ] {
            let time =
                due_at(&certificate(issuer, failure), DIRECTORY, Version(changed), &Suggestions::default());

            assert_eq!(time, Timestamp::from_seconds(expected), "{issuer:?} {failure:?} {changed}");
        }
    }

    #[test]
    fn certificate_that_is_due_when_it_arrives_is_not_ordered_again_at_once() {
        let mut certificate = certificate(Some(DIRECTORY), None);
        certificate.issued.as_mut().unwrap().received_at = Timestamp::from_seconds(5000);

        assert_eq!(
            due_at(&certificate, DIRECTORY, Version(9), &Suggestions::default()),
            Timestamp::from_seconds(5300)
        );
    }

    #[test]
    fn host_keeps_its_certificate_until_a_trusted_wildcard_can_take_its_place() {
        for (wildcard_issuer, now, due, unused) in [
            (None, 500, "*.a.org old.a.org", 0),
            (Some("https://staging.test"), 500, "*.a.org old.a.org", 0),
            (Some(DIRECTORY), 400, "", 0),
            (Some(DIRECTORY), 500, "*.a.org", 1),
        ] {
            let mut view = testkit::notation::parse("web");
            let mut cluster = (**view.cluster().unwrap()).clone();
            cluster.spec.labels.insert("drover.acme.dns".into(), "*.a.org=dns".into());
            let mut web = (**view.services().next().unwrap()).clone();
            web.spec.endpoint.route_format = Some(LabelFormat::Drover);
            web.spec.labels.insert("drover.route".into(), "old.a.org new.a.org".into());
            let objects = [
                cluster.into(),
                web.into(),
                stored("old.a.org", Some(DIRECTORY)).into(),
                stored("*.a.org", wildcard_issuer).into(),
            ];
            view.apply(view.index() + 1, Timestamp(0), objects.map(Change::Put)).unwrap();

            let plan = plan(
                &view,
                Timestamp::from_seconds(now),
                &BTreeSet::new(),
                &OrderInputs::default(),
                &Suggestions::default(),
            );

            let hosts: Vec<&str> = plan.due.iter().map(|job| job.host().as_str()).collect();
            assert_eq!(
                (hosts.join(" ").as_str(), plan.unused.len()),
                (due, unused),
                "{wildcard_issuer:?} {now}"
            );
        }
    }

    #[test]
    fn staging_certificate_gives_way_to_a_valid_wildcard_that_is_no_longer_ordered() {
        let mut view = testkit::notation::parse("web");
        let mut cluster = (**view.cluster().unwrap()).clone();
        cluster.spec.labels.insert("drover.acme.directory".into(), "https://staging.test".into());
        let mut web = (**view.services().next().unwrap()).clone();
        web.spec.endpoint.route_format = Some(LabelFormat::Drover);
        web.spec.labels.insert("drover.route".into(), "old.a.org new.a.org".into());
        let objects = [
            cluster.into(),
            web.into(),
            stored("old.a.org", Some("https://staging.test")).into(),
            stored("*.a.org", Some(DIRECTORY)).into(),
        ];
        view.apply(view.index() + 1, Timestamp(0), objects.map(Change::Put)).unwrap();

        let [valid, expired] = [100, 901].map(|now| {
            plan(
                &view,
                Timestamp::from_seconds(now),
                &BTreeSet::new(),
                &OrderInputs::default(),
                &Suggestions::default(),
            )
        });

        assert_eq!((valid.due.len(), expired.due.len()), (0, 2));
        assert_eq!(valid.unused.iter().map(|it| &it.host).collect::<Vec<_>>(), ["old.a.org"]);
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

        let [early, late] = [899, 901].map(|now| {
            plan(
                &view,
                Timestamp::from_seconds(now),
                &["b.org".to_owned()].into(),
                &OrderInputs::default(),
                &Suggestions::default(),
            )
        });

        assert_eq!(early.due.iter().map(Job::host).collect::<Vec<_>>(), ["a.org"]);
        assert_eq!((early.unused.len(), late.unused.len()), (0, 1));
    }

    #[test]
    fn rehearsal_orders_no_certificate() {
        for (notation, orders) in [("web", 1), ("cluster restored=60s | web", 0)] {
            let mut view = testkit::notation::parse(notation);
            let mut web = (**view.services().next().unwrap()).clone();
            web.spec.endpoint.route_format = Some(LabelFormat::Drover);
            web.spec.labels.insert("drover.route".into(), "https://a.org".into());
            view.apply(view.index() + 1, Timestamp(0), [Change::Put(web.into())]).unwrap();

            let plan = plan(
                &view,
                Timestamp::from_seconds(900),
                &BTreeSet::new(),
                &OrderInputs::default(),
                &Suggestions::default(),
            );

            assert_eq!(plan.due.len(), orders, "{notation}");
        }
    }
}
