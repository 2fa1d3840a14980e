//! The common labels of Traefik 2 and 3. All others are refused: one that is ignored may be the one that restricts
//! access.

mod rule;

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Error, Host, Labels, PathKind, PathMatch, Policy, Redirect, Route, Routes, Scheme, htpasswd, shorten,
    url, values,
};
use rule::Matcher;

const PREFIX: &str = "traefik.";
const UNSUPPORTED: &str = "Drover does not support this label of Traefik";

/// The objects that the labels of one service define, by their names in lower case.
#[derive(Default)]
struct Definitions {
    routers: BTreeMap<String, Router>,
    services: BTreeMap<String, Service>,
    middlewares: BTreeMap<String, Policy>,
}

#[derive(Default)]
struct Router {
    matchers: Vec<Matcher>,
    /// The schemes of its entry points.
    schemes: BTreeSet<Scheme>,
    has_tls: bool,
    service: Option<String>,
    middlewares: Vec<String>,
}

#[derive(Default)]
struct Service {
    port: Option<u16>,
    sticky_cookie: Option<String>,
}

/// Returns a label of Traefik without its prefix.
pub(crate) fn strip_prefix(label: &str) -> Option<&str> {
    let (prefix, rest) = label.split_at_checked(PREFIX.len())?;
    prefix.eq_ignore_ascii_case(PREFIX).then_some(rest)
}

/// Returns `true` if there are labels of Traefik, and `traefik.enable` is not `false`.
pub(crate) fn is_enabled(labels: &Labels) -> bool {
    let own = || labels.iter().filter_map(|(label, value)| Some((strip_prefix(label)?, value.trim())));
    let is_disabled = |(key, value): (&str, &str)| {
        key.eq_ignore_ascii_case("enable") && values::boolean(value) == Ok(false)
    };
    own().next().is_some() && !own().any(is_disabled)
}

pub(crate) fn parse(labels: &Labels, default_port: Option<u16>, routes: &mut Routes) -> Result<(), Error> {
    let mut definitions = Definitions::default();
    for (label, value) in labels {
        let Some(key) = strip_prefix(label) else { continue };
        definitions
            .set(&key.to_ascii_lowercase(), value.trim())
            .map_err(|reason| Error::new(label, reason))?;
    }
    if definitions.routers.is_empty() {
        let reason = "it is missing, and Drover has no default rule: add it, or traefik.enable=false";
        return Err(Error::new("traefik.http.routers.NAME.rule", reason));
    }
    for (name, router) in &definitions.routers {
        let label = |option: &str| format!("traefik.http.routers.{name}.{option}");
        if router.matchers.is_empty() {
            return Err(Error::new(&label("rule"), "it is missing"));
        }
        let service =
            definitions.service_of(router).map_err(|reason| Error::new(&label("service"), reason))?;
        let mut policy =
            definitions.policy_of(router).map_err(|reason| Error::new(&label("middlewares"), reason))?;
        policy.sticky_cookie = service.and_then(|service| service.sticky_cookie.clone());
        let port = service.and_then(|service| service.port).or(default_port);
        router.routes(port, &policy).try_for_each(|route| routes.add(&label("rule"), route))?;
    }
    Ok(())
}

impl Definitions {
    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        match key.splitn(4, '.').collect::<Vec<_>>()[..] {
            ["enable"] => values::boolean(value).map(drop),
            // These tell Traefik how to reach tasks, which the proxy does over the ingress network.
            ["docker" | "swarm", "network" | "lbswarm"] => Ok(()),
            ["http", "routers", name, option] => {
                self.routers.entry(name.into()).or_default().set(option, value)
            }
            ["http", "services", name, option] => {
                self.services.entry(name.into()).or_default().set(option, value)
            }
            ["http", "middlewares", name, option] => {
                set_middleware(self.middlewares.entry(name.into()).or_default(), option, value)
            }
            _ => Err(UNSUPPORTED.to_owned()),
        }
    }

    fn service_of(&self, router: &Router) -> Result<Option<&Service>, String> {
        match &router.service {
            Some(name) => self.services.get(name).map(Some).ok_or_else(|| undefined("service", name)),
            None if self.services.len() > 1 => {
                Err("it is missing, and the labels define several services".to_owned())
            }
            None => Ok(self.services.values().next()),
        }
    }

    fn policy_of(&self, router: &Router) -> Result<Policy, String> {
        let mut policy = Policy::default();
        for name in &router.middlewares {
            let middleware = self.middlewares.get(name).ok_or_else(|| undefined("middleware", name))?;
            if !policy.users.is_empty() && !middleware.users.is_empty()
                || !policy.strip_prefixes.is_empty() && !middleware.strip_prefixes.is_empty()
            {
                return Err("Drover supports one basicauth and one stripprefix for each router".to_owned());
            }
            policy.users.extend_from_slice(&middleware.users);
            policy.strip_prefixes.extend_from_slice(&middleware.strip_prefixes);
            policy.redirect = policy.redirect.or_else(|| middleware.redirect.clone());
            policy.compresses |= middleware.compresses;
        }
        Ok(policy)
    }
}

impl Router {
    fn set(&mut self, option: &str, value: &str) -> Result<(), String> {
        match option {
            "rule" => self.matchers = rule::parse(value)?,
            "entrypoints" => self.schemes = values::list(value).map(entry_point).collect::<Result<_, _>>()?,
            "tls" => self.has_tls |= value.is_empty() || values::boolean(value)?,
            // The cluster has one resolver.
            "tls.certresolver" => self.has_tls = true,
            "service" => self.service = Some(reference(value)),
            "middlewares" => self.middlewares = values::list(value).map(reference).collect(),
            _ => return Err(UNSUPPORTED.to_owned()),
        }
        Ok(())
    }

    fn routes(&self, port: Option<u16>, policy: &Policy) -> impl Iterator<Item = Route> {
        let schemes = match (self.has_tls, self.schemes.is_empty()) {
            (true, _) => [Scheme::Https].into(),
            (false, true) => [Scheme::Http].into(),
            (false, false) => self.schemes.clone(),
        };
        schemes.into_iter().flat_map(move |scheme| {
            let redirect = policy.redirect.clone().filter(|_| scheme == Scheme::Http);
            self.matchers.iter().map(move |Matcher { host, path }| Route {
                scheme,
                host: host.clone().unwrap_or_else(|| Host(Host::ANY.to_owned())),
                path: path.clone().unwrap_or(PathMatch::ALL),
                port: port.unwrap_or(scheme.default_target_port()),
                weight: None,
                certificate_secrets: Vec::new(),
                policy: Policy { redirect: redirect.clone(), ..policy.clone() },
            })
        })
    }
}

impl Service {
    fn set(&mut self, option: &str, value: &str) -> Result<(), String> {
        match (option, value) {
            ("loadbalancer.server.port", _) => self.port = Some(values::port(value)?),
            ("loadbalancer.server.scheme", "http" | "h2c") | ("loadbalancer.passhostheader", "true") => {}
            ("loadbalancer.sticky.cookie", _) if self.sticky_cookie.is_some() => {}
            ("loadbalancer.sticky.cookie" | "loadbalancer.sticky.cookie.name", _) => {
                self.sticky_cookie = values::sticky_cookie(value)?;
            }
            _ => return Err(UNSUPPORTED.to_owned()),
        }
        Ok(())
    }
}

fn set_middleware(policy: &mut Policy, option: &str, value: &str) -> Result<(), String> {
    match (option, value) {
        ("redirectscheme.scheme", "https") | ("redirectscheme.port", "443") => {
            policy.redirect.get_or_insert(Redirect::Https { is_permanent: false });
        }
        ("redirectscheme.permanent", _) => {
            policy.redirect = Some(Redirect::Https { is_permanent: values::boolean(value)? });
        }
        ("basicauth.users", _) => policy.users = htpasswd::parse(value)?,
        ("stripprefix.prefixes", _) => {
            let prefix = |text| url::path(text, PathKind::Prefix).map(|prefix| prefix.path);
            policy.strip_prefixes = values::list(value).map(prefix).collect::<Result<_, _>>()?;
        }
        ("compress", _) => policy.compresses = values::boolean(value)?,
        _ => return Err(UNSUPPORTED.to_owned()),
    }
    Ok(())
}

fn entry_point(name: &str) -> Result<Scheme, String> {
    match name.to_ascii_lowercase().as_str() {
        "web" | "http" => Ok(Scheme::Http),
        "websecure" | "web-secure" | "https" => Ok(Scheme::Https),
        _ => Err(format!(
            "Drover has the entry points web or http (port 80) and websecure or https (port 443), and not {}",
            shorten(name)
        )),
    }
}

/// Returns the name of an object without the provider of labels.
fn reference(text: &str) -> String {
    let name = text.strip_suffix("@docker").or_else(|| text.strip_suffix("@swarm"));
    name.unwrap_or(text).to_ascii_lowercase()
}

fn undefined(kind: &str, name: &str) -> String {
    format!("the {kind} {} must be defined in the labels of this service", shorten(name))
}
