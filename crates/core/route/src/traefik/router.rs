//! The labels `traefik.http.routers.NAME.OPTION`, and those of the services that routers name.

use std::collections::{BTreeMap, BTreeSet};

use super::chain::{self, Middlewares};
use super::rule::{Alternative, Rule};
use super::{Object, TraefikError, without_provider};
use crate::{Middleware, Policy, Reason, Redirect, Route, Scheme, shorten, values};

/// The service for routers that only redirect, and its response to all requests.
const NOOP_SERVICE: &str = "noop@internal";
const NOOP_STATUS: u16 = 418;

pub(super) struct Router {
    pub(super) rule_label: String,
    priority: i64,
    rule: Rule,
    /// Empty if they depend on the entry points in Traefik's static configuration.
    schemes: BTreeSet<Scheme>,
    port: Option<u16>,
    policy: Policy,
}

#[derive(Clone, Default)]
pub(super) struct Service {
    port: Option<u16>,
    sticky_cookie: Option<String>,
    status: Option<u16>,
}

impl Router {
    /// Returns `None` if the rule or the service is invalid.
    pub(super) fn read(
        mut object: Object<'_>,
        services: &BTreeMap<String, Service>,
        defined: &Middlewares,
    ) -> Option<Self> {
        let (reader, rule_label) = (object.reader, object.label("rule"));
        let rule_bytes = i64::try_from(object.peek("rule").map_or(0, str::len)).unwrap_or(i64::MAX);
        let priority =
            object.take("priority", values::go_integer).filter(|it| *it != 0).unwrap_or(rule_bytes);
        let rule = object.require("rule", |text| Rule::parse(text, &reader.memory_budget));
        let schemes = schemes(&mut object);
        let service = Service::find(object.take("service", Ok), services);
        let service = reader.check(&object.label("service"), service);
        let middlewares =
            object.take("middlewares", |text| chain::expand(&chain::references(text)?, defined, reader));
        object.finish();
        let Service { port, sticky_cookie, status } = service?;
        let middlewares = middlewares.into_iter().flatten().chain(status.map(Middleware::Status)).collect();
        Some(Self {
            rule_label,
            priority,
            rule: rule?,
            schemes,
            port,
            policy: Policy { middlewares, sticky_cookie },
        })
    }

    pub(super) fn has_default_scheme(&self) -> bool {
        self.schemes.is_empty()
    }

    pub(super) fn routes(&self, default_port: Option<u16>) -> impl Iterator<Item = Route> {
        let default = self.has_default_scheme().then_some(Scheme::Https);
        let schemes = self.schemes.iter().copied().chain(default);
        let urls = schemes.flat_map(|scheme| self.rule.alternatives().map(move |it| (scheme, it)));
        urls.map(move |(scheme, Alternative { host, path, conditions })| Route {
            scheme,
            host,
            path,
            port: self.port.or(default_port).unwrap_or(scheme.default_target_port()),
            weight: None,
            certificate_secrets: Vec::new(),
            bound_sets: Vec::new(),
            policy: self.policy_for(scheme),
            priority: Some(self.priority),
            conditions,
        })
    }

    /// Only a route for HTTP has the redirect to HTTPS.
    fn policy_for(&self, scheme: Scheme) -> Policy {
        let mut policy = self.policy.clone();
        policy.middlewares.retain(|it| {
            scheme == Scheme::Http || !matches!(it, Middleware::Redirect(Redirect::Https { .. }))
        });
        policy
    }
}

fn schemes(object: &mut Object<'_>) -> BTreeSet<Scheme> {
    let of_entry_points = object.take("entrypoints", |text| values::list(text).map(entry_point).collect());
    let tls_options = [
        object.take("tls", |text| Ok(text.is_empty() || values::boolean_word(text)?)) == Some(true),
        // The cluster has one resolver, which orders the certificates that routes need.
        object.take("tls.certresolver", Ok).is_some(),
        !object.take_all("tls.domains[", |_, _| Ok(())).is_empty(),
        object.accept("tls.options", &["default"]),
    ];
    if tls_options.contains(&true) { [Scheme::Https].into() } else { of_entry_points.unwrap_or_default() }
}

fn entry_point(name: &str) -> Result<Scheme, Reason> {
    match name.to_ascii_lowercase().as_str() {
        "web" | "http" => Ok(Scheme::Http),
        "websecure" | "web-secure" | "https" => Ok(Scheme::Https),
        _ => Err(TraefikError::EntryPoint { name: shorten(name) }.into()),
    }
}

impl Service {
    pub(super) fn read(mut object: Object<'_>) -> Self {
        let port = object.take("loadbalancer.server.port", values::port);
        object.accept("loadbalancer.server.scheme", &["http", "h2c"]);
        object.accept("loadbalancer.passhostheader", &["true"]);
        let attributes = [
            object.accept("loadbalancer.sticky.cookie.httponly", &["true"]),
            object.accept("loadbalancer.sticky.cookie.secure", &["true"]),
            object.accept("loadbalancer.sticky.cookie.samesite", &["lax"]),
        ];
        let implied = attributes.contains(&true).then(|| values::STICKY_COOKIE.to_owned());
        let unnamed = object.take("loadbalancer.sticky.cookie", values::sticky_cookie);
        let named = object.take("loadbalancer.sticky.cookie.name", values::sticky_cookie);
        object.finish();
        Self { port, sticky_cookie: named.or(unnamed).unwrap_or(implied), status: None }
    }

    fn find(name: Option<&str>, services: &BTreeMap<String, Self>) -> Result<Self, Reason> {
        match name {
            Some(NOOP_SERVICE) => Ok(Self { status: Some(NOOP_STATUS), ..Self::default() }),
            Some(name) => {
                let service = services.get(&without_provider(name).to_ascii_lowercase()).cloned();
                service.ok_or_else(|| TraefikError::UndefinedService { name: shorten(name) }.into())
            }
            None if services.len() > 1 => Err(TraefikError::AmbiguousService.into()),
            None => Ok(services.values().next().cloned().unwrap_or_default()),
        }
    }
}
