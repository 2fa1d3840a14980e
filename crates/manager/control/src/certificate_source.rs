//! Decides which certificate each host needs. Nodes take the first that exists: that of the host, of its wildcard, or
//! of `*`. Pure.

use std::collections::{BTreeMap, BTreeSet};

use model::{Certificate, CertificateId, IssuedCertificate, STACK_LABEL, Service, Timestamp};
use route::{Host, Route, Scheme};
use store::View;

use crate::routes::read_certificate;

/// Explains [`CertificateSources::is_withheld`] to users.
pub(crate) const WITHHELD: &str = "one from a staging server would replace a valid certificate";

/// The certificate of a host, by the host or pattern that it belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CertificateSource<'a> {
    /// It is in the secrets of a route.
    Provided(&'a str),
    /// It is ordered, if the ACME settings allow that.
    Ordered(&'a str),
}

/// The hosts of all HTTPS routes, and the wildcards of the ACME settings.
pub struct CertificateSources<'v> {
    view: &'v View,
    now: Timestamp,
    /// Those without secrets.
    wanted: BTreeSet<String>,
    provided: BTreeSet<String>,
    /// Those for which a provided certificate is valid, each with the pattern of that certificate.
    covered: BTreeMap<String, String>,
    /// The wildcards that include a name of the valid certificate of `*`.
    overlapping_wildcards: BTreeSet<String>,
}

impl<'v> CertificateSources<'v> {
    pub fn new(view: &'v View, now: Timestamp) -> Self {
        let wildcards = view.acme_settings().into_iter().flat_map(|settings| settings.wildcards());
        let mut wanted: BTreeSet<String> = wildcards.collect();
        let services = view.services().filter(|service| service.spec.endpoint.route_format.is_some());
        let parsed: Vec<_> = services.map(|service| (&**service, service.spec.routes())).collect();
        let routes = parsed.iter().flat_map(|(service, routes)| routes.iter().map(|route| (*service, route)));
        let (without_secrets, with_secrets): (Vec<_>, Vec<_>) = routes
            .filter(|(_, route)| route.scheme == Scheme::Https)
            .partition(|(_, route)| route.certificate_secrets.is_empty());
        wanted.extend(without_secrets.iter().map(|(_, route)| route.host.to_string()));
        let provided: BTreeMap<_, _> = with_secrets.into_iter().map(|it| (it.1.host.as_str(), it)).collect();
        let covered = covered_hosts(view, now, &without_secrets, &provided);
        let overlapping_wildcards = provided
            .get(Host::ANY)
            .and_then(|(service, route)| read_certificate(view, &service.spec, route).ok())
            .filter(|certificate| Timestamp::from_seconds(certificate.not_after) > now)
            .map(|certificate| certificate.names.iter().map(|name| wildcard_of(name)).collect())
            .unwrap_or_default();
        let provided = provided.into_keys().map(str::to_owned).collect();
        Self { view, now, wanted, provided, covered, overlapping_wildcards }
    }

    pub fn contains(&self, host: &str) -> bool {
        self.wanted.contains(host) || self.provided.contains(host)
    }

    pub fn source<'a>(&'a self, host: &'a str) -> CertificateSource<'a> {
        if let Some(pattern) = self.provided_for(host) {
            return CertificateSource::Provided(pattern);
        }
        let wildcard = self.wanted.get(&wildcard_of(host)).map(String::as_str);
        CertificateSource::Ordered(wildcard.filter(|wildcard| self.can_share(host, wildcard)).unwrap_or(host))
    }

    /// Returns the names that need their own order.
    pub fn ordered(&self) -> impl Iterator<Item = &str> {
        let all = self.wanted.iter().map(String::as_str);
        all.filter(|name| self.source(name) == CertificateSource::Ordered(name) && !self.is_withheld(name))
    }

    /// Returns `true` if a name would get a certificate of a staging server that nodes prefer to a valid one.
    pub fn is_withheld(&self, name: &str) -> bool {
        let is_trusted = |name: &str| self.valid(name).is_some_and(|it| !it.is_staging());
        let Some(Ok(directory)) = self.view.acme_settings().map(|it| it.directory_for(name)) else {
            return false;
        };
        let next = IssuedCertificate { directory: directory.to_owned(), ..Default::default() };
        next.is_staging()
            && !is_trusted(name)
            && (self.overlapping_wildcards.contains(name) || is_trusted(&wildcard_of(name)))
    }

    /// Returns the ordered certificate that nodes serve for a host at present, which need not be that of its source.
    pub(crate) fn served(&self, host: &str) -> Option<&'v Certificate> {
        [host, &wildcard_of(host)]
            .into_iter()
            .take_while(|name| !self.provided.contains(*name))
            .filter_map(|name| self.view.certificate(CertificateId::of_host(name)))
            .find(|certificate| certificate.issued.is_some())
            .map(|certificate| &**certificate)
    }

    fn provided_for(&self, host: &str) -> Option<&String> {
        self.provided.get(host).or_else(|| self.covered.get(host))
    }

    /// A host renews its own certificate until the wildcard has one that clients accept.
    fn can_share(&self, host: &str, wildcard: &str) -> bool {
        let is_ordered = |name| {
            self.provided_for(name).is_none()
                && !self.is_withheld(name)
                && self.view.acme_settings().is_some_and(|it| it.directory_for(name).is_ok())
        };
        match (self.valid(host), self.valid(wildcard)) {
            (Some(_), shared) => is_ordered(wildcard) && shared.is_some_and(|it| !it.is_staging()),
            (None, shared) => is_ordered(wildcard) || shared.is_some() && !is_ordered(host),
        }
    }

    fn valid(&self, name: &str) -> Option<&IssuedCertificate> {
        let issued = self.view.certificate(CertificateId::of_host(name))?.issued.as_ref();
        issued.filter(|issued| issued.not_after > self.now)
    }
}

fn covered_hosts(
    view: &View,
    now: Timestamp,
    routes: &[(&Service, &Route)],
    provided: &BTreeMap<&str, (&Service, &Route)>,
) -> BTreeMap<String, String> {
    let mut parsed = BTreeMap::new();
    let cover = |(service, route): &(&Service, &Route)| {
        let host = route.host.as_str();
        // A route for all other hosts reserves none of them, so it must not stop the orders of other stacks.
        let may_cover = |(owner, _): &&(&Service, &Route)| {
            let stack = owner.spec.labels.get(STACK_LABEL);
            stack.is_none() || stack == service.spec.labels.get(STACK_LABEL)
        };
        let (owner, pattern) =
            provided.get(wildcard_of(host).as_str()).or_else(|| provided.get(Host::ANY).filter(may_cover))?;
        let read = || read_certificate(view, &owner.spec, pattern).ok();
        let certificate = parsed.entry(&pattern.host).or_insert_with(read).as_ref()?;
        let is_valid = certificate.covers(host) && Timestamp::from_seconds(certificate.not_after) > now;
        is_valid.then(|| (host.to_owned(), pattern.host.to_string()))
    };
    routes.iter().filter_map(cover).collect()
}

/// Returns the wildcard that includes a host; an empty text for a name without a dot.
fn wildcard_of(host: &str) -> String {
    host.split_once('.').map(|(_, parent)| format!("*.{parent}")).unwrap_or_default()
}
