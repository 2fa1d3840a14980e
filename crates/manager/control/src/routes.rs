//! Checks of the routes of a service against the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{LabelFormat, Protocol, Service, ServiceSpec, Timestamp};
use route::{Conflict, HTTP_PORT, HTTPS_PORT, Host, Route};
use server_certificate::Summary;
use store::View;
use tokio::sync::MutexGuard;

use crate::{Control, Error, ErrorKind, traefik};

impl Control {
    /// Waits for other changes of routes on this manager, if a spec may claim a URL or a port of routes.
    ///
    /// The log detects conflicts only between writes of one object. Routes that two managers accept at the same moment
    /// are reported by [`route_statuses`](crate::route_statuses).
    pub(crate) async fn lock_routes(
        &self,
        spec: &ServiceSpec,
        previous: Option<&ServiceSpec>,
    ) -> Option<MutexGuard<'_, ()>> {
        let is_unchanged = previous.is_some_and(|previous| {
            // A forced update may change the format.
            (&previous.labels, &previous.endpoint.ports, previous.task.force_update)
                == (&spec.labels, &spec.endpoint.ports, spec.task.force_update)
        });
        let may_claim = LabelFormat::detect(&spec.labels).is_some() || publishes_route_port(spec);
        if may_claim && !is_unchanged { Some(self.route_lock.lock().await) } else { None }
    }

    /// Refuses routes that cannot be served, and ports that routes need.
    pub(crate) fn check_routes(
        &self,
        view: &View,
        spec: &ServiceSpec,
        previous: Option<&Service>,
    ) -> Result<(), Error> {
        traefik::check_mixture(view, spec, previous.map(|service| &service.spec))?;
        if publishes_route_port(spec) {
            other_specs(view.services(), spec)
                .chain([spec])
                .try_for_each(|routed| check_ports(&routed.name, &routed.routes(), spec))?;
        }
        // An expired certificate must not prevent other changes of its service.
        if previous.and_then(|previous| previous.spec.route_labels()) == spec.route_labels() {
            return Ok(());
        }
        let routes = spec.routes();
        let mut by_host: BTreeMap<&Host, Vec<&Route>> = BTreeMap::new();
        routes.iter().for_each(|route| by_host.entry(&route.host).or_default().push(route));
        for other in other_specs(view.services_publishing(&[HTTP_PORT, HTTPS_PORT]), spec) {
            check_ports(&spec.name, &routes, other)?;
        }
        for other in other_specs(view.services_with_routes_on(by_host.keys().copied()), spec) {
            check_conflicts(&by_host, other)?;
        }
        routes.iter().try_for_each(|route| crate::certificate::check_wildcard(view, route))?;
        let with_secrets = routes.iter().filter(|route| !route.certificate_secrets.is_empty());
        // A dry run has no secrets that are yet to be created.
        let is_missing = |name: &String| self.is_dry_run && view.route_secret(spec, name).is_none();
        for route in with_secrets.filter(|route| !route.certificate_secrets.iter().any(is_missing)) {
            let checked = read_certificate(view, spec, route)
                .and_then(|read| check_certificate(&read, route, (self.clock)()));
            checked.map_err(|reason| {
                let secrets = route.certificate_secrets.join(",");
                Error::new(
                    ErrorKind::Invalid,
                    format!("invalid certificate {secrets} of the route {route}: {reason}"),
                )
            })?;
        }
        Ok(())
    }
}

fn other_specs<'v>(
    services: impl IntoIterator<Item = &'v Arc<Service>>,
    own: &ServiceSpec,
) -> impl Iterator<Item = &'v ServiceSpec> {
    services.into_iter().flat_map(|other| other.active_specs()).filter(|other| other.name != own.name)
}

fn publishes_route_port(spec: &ServiceSpec) -> bool {
    publishes(spec, HTTP_PORT) || publishes(spec, HTTPS_PORT)
}

fn publishes(spec: &ServiceSpec, number: u16) -> bool {
    spec.endpoint.ports.iter().any(|port| (port.published, port.protocol) == (number, Protocol::Tcp))
}

/// Refuses routes of the service `name` that need a port of the `publisher`.
fn check_ports(name: &str, routes: &[Route], publisher: &ServiceSpec) -> Result<(), Error> {
    for port in [HTTP_PORT, HTTPS_PORT].into_iter().filter(|port| publishes(publisher, *port)) {
        if let Some(route) = routes.iter().find(|route| route.scheme.listen_ports().contains(&port)) {
            let text = format!(
                "port {port} cannot be published by service '{}' and serve the route {route} of service '{name}': \
                 replace the published port by a route, such as http://* for all other hosts",
                publisher.name
            );
            return Err(Error::new(ErrorKind::Invalid, text));
        }
    }
    Ok(())
}

fn check_conflicts(by_host: &BTreeMap<&Host, Vec<&Route>>, other: &ServiceSpec) -> Result<(), Error> {
    let conflict = other.routes().iter().find_map(|existing| {
        by_host.get(&existing.host)?.iter().find_map(|route| describe_conflict(route, existing, &other.name))
    });
    conflict.map_or(Ok(()), |text| Err(Error::new(ErrorKind::Invalid, text)))
}

/// Returns the reason why a route cannot be served beside the `existing` one of the service `name`.
pub(crate) fn describe_conflict(route: &Route, existing: &Route, name: &str) -> Option<String> {
    Some(match route.conflict_with(existing)? {
        Conflict::SameUrl => format!(
            "route {route} is already in use by service '{name}': to replace a service of the same stack, deploy with \
             --prune; to split its requests, give both the option weight"
        ),
        Conflict::Passthrough => format!(
            "route {route} conflicts with {existing} of service '{name}': TLS of a host is either terminated or \
             passed through"
        ),
    })
}

/// The reason why the secrets of a route cannot serve as its certificate.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CertificateError {
    #[error("secret {0} not found")]
    NoSuchSecret(String),
    #[error(transparent)]
    Invalid(server_certificate::Error),
    #[error("it has no subject alternative names, which clients require")]
    NoNames,
    #[error("it is for {}, not for {host}", .names.join(", "))]
    OtherHost { names: Vec<String>, host: String },
    #[error("it has expired")]
    Expired,
}

/// Reads the certificate in the secrets of a route.
pub(crate) fn read_certificate(
    view: &View,
    spec: &ServiceSpec,
    route: &Route,
) -> Result<Arc<Summary>, CertificateError> {
    let data = |name: &String| match view.route_secret(spec, name) {
        Some(secret) => Ok(secret.spec.data.0.as_slice()),
        None => Err(CertificateError::NoSuchSecret(name.clone())),
    };
    let files: Vec<&[u8]> = route.certificate_secrets.iter().map(data).collect::<Result<_, _>>()?;
    Summary::from_pem(files).map_err(CertificateError::Invalid)
}

fn check_certificate(certificate: &Summary, route: &Route, now: Timestamp) -> Result<(), CertificateError> {
    let host = route.host.as_str();
    if host != Host::ANY && !certificate.covers(host) {
        return Err(match certificate.names.as_slice() {
            [] => CertificateError::NoNames,
            names => CertificateError::OtherHost { names: names.to_vec(), host: host.to_owned() },
        });
    }
    if Timestamp::from_seconds(certificate.not_after) < now {
        return Err(CertificateError::Expired);
    }
    Ok(())
}
