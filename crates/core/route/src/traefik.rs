//! The common labels of Traefik 2 and 3. All others are refused: one that is ignored may be the one that restricts
//! access.

mod rule;

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    BasicAuth, Error, Host, Labels, Middleware, PathKind, PathMatch, Policy, ROUTES_MAX, Reason, Redirect,
    Route, Routes, Scheme, User, htpasswd, shorten, url, values,
};
use rule::Matcher;
pub use rule::RuleError;

const PREFIX: &str = "traefik.";
const UNSUPPORTED: &str = "Drover does not support this label of Traefik";
const IF_LENIENT: &str = "until `drover swarm update --traefik-strict`";

/// An error in Traefik's labels.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TraefikError {
    #[error("{UNSUPPORTED}")]
    Unsupported,
    #[error("{UNSUPPORTED} {IF_LENIENT}")]
    StrictLabel,
    #[error("use true or false {IF_LENIENT}")]
    StrictBoolean,
    #[error("it is missing, and Drover has no default rule: add it, or traefik.enable=false")]
    NoRouter,
    #[error("it is missing")]
    MissingRule,
    #[error("it is missing, and the labels define several services")]
    AmbiguousService,
    #[error("Drover supports one basicauth and one stripprefix for each router")]
    RepeatedMiddleware,
    #[error(
        "Drover has the entry points web or http (port 80) and websecure or https (port 443), and not {name}"
    )]
    EntryPoint { name: String },
    #[error("the {kind} {name} must be defined in the labels of this service")]
    Undefined { kind: &'static str, name: String },
}

/// The way in which the labels are read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Lenient,
    Strict,
}

/// The objects that the labels of one service define, by their names in lower case.
#[derive(Default)]
struct Definitions {
    routers: BTreeMap<String, Router>,
    services: BTreeMap<String, Service>,
    middlewares: BTreeMap<String, Options>,
    /// The alternatives of all rules.
    matcher_count: usize,
}

#[derive(Default)]
struct Router {
    matchers: Vec<Matcher>,
    /// The length of the rule, which is its default priority.
    rule_bytes: usize,
    /// 0 for the default.
    priority: i64,
    /// The schemes of its entry points.
    schemes: BTreeSet<Scheme>,
    has_tls: bool,
    service: Option<String>,
    middlewares: Vec<String>,
}

#[derive(Default)]
struct Options {
    redirect: Option<Redirect>,
    users: Vec<User>,
    strip_prefixes: Vec<String>,
    compresses: bool,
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

/// Returns the values of `traefik.enable`, whose name may be in any case.
fn enable_values(labels: &Labels) -> impl Iterator<Item = &str> {
    let is_enable = |label: &str| strip_prefix(label).is_some_and(|key| key.eq_ignore_ascii_case("enable"));
    labels.iter().filter(move |(label, _)| is_enable(label)).map(|(_, value)| value.trim())
}

/// Returns `true` if there are labels of Traefik, and `traefik.enable` is not `false`.
pub fn has_traefik_routes(labels: &Labels) -> bool {
    let is_false =
        |value: &str| values::go_boolean(value).or_else(|_| values::boolean_word(value)) == Ok(false);
    labels.keys().any(|label| strip_prefix(label).is_some()) && !enable_values(labels).any(is_false)
}

/// Returns `true` if there is the label `traefik.enable`.
pub fn has_traefik_enable(labels: &Labels) -> bool {
    enable_values(labels).next().is_some()
}

/// Returns `true` if a router of Traefik has middlewares, which may restrict access.
pub fn has_traefik_middlewares(labels: &Labels) -> bool {
    let mut options = labels.keys().filter_map(|label| strip_prefix(label)?.rsplit('.').next());
    options.any(|option| option.eq_ignore_ascii_case("middlewares"))
}

/// Returns for each route of [`LabelFormat::Traefik`](crate::LabelFormat::Traefik), in the same order, what it is in a
/// strict cluster. Invalid labels have none.
pub fn strict_traefik_routes(labels: &Labels) -> Vec<Route> {
    let mut routes = Routes::default();
    let Ok(definitions) = Definitions::of(labels, Mode::Lenient) else { return Vec::new() };
    let mut strict = Vec::new();
    for (name, router) in &definitions.routers {
        let added = definitions.routes(name, router, Mode::Lenient, None).and_then(|mut lenient| {
            lenient.try_for_each(|route| {
                let scheme = if router.has_default_scheme() { Scheme::Https } else { route.scheme };
                strict.push(Route { scheme, priority: Some(router.priority()), ..route.clone() });
                routes.add(name, route)
            })
        });
        if added.is_err() {
            return Vec::new();
        }
    }
    strict
}

pub(crate) fn parse(
    labels: &Labels,
    mode: Mode,
    default_port: Option<u16>,
    routes: &mut Routes,
) -> Result<(), Error> {
    let definitions = Definitions::of(labels, mode)?;
    if definitions.routers.is_empty() {
        return Err(Error::new("traefik.http.routers.NAME.rule", TraefikError::NoRouter));
    }
    let is_implied = |router: &Router| mode == Mode::Strict && router.has_default_scheme();
    let (implied, stated): (Vec<_>, Vec<_>) =
        definitions.routers.iter().partition(|(_, router)| is_implied(router));
    for (name, router) in stated {
        let label = router_label(name, "rule");
        definitions
            .routes(name, router, mode, default_port)?
            .try_for_each(|route| routes.add(&label, route))?;
    }
    let stated_count = routes.list.len();
    for (name, router) in implied {
        for route in definitions.routes(name, router, mode, default_port)? {
            // A common pair: one router with `tls`, and one with the same rule for the requests without TLS.
            if !routes.list[..stated_count].iter().any(|stated| replaces(stated, &route)) {
                routes.add(&router_label(name, "rule"), route)?;
            }
        }
    }
    Ok(())
}

/// Returns `true` if a route has the URL of an `implied` one, and its passwords and priority if it has passwords.
fn replaces(stated: &Route, implied: &Route) -> bool {
    let is_as_protected = || {
        !implied.policy.is_protected()
            || !stated.policy.lacks_protection_of(&implied.policy) && stated.priority >= implied.priority
    };
    (stated.scheme, &stated.host, &stated.path) == (implied.scheme, &implied.host, &implied.path)
        && is_as_protected()
}

fn router_label(name: &str, option: &str) -> String {
    format!("traefik.http.routers.{name}.{option}")
}

impl Mode {
    /// Nodes of format version 3 read the labels of a cluster that is not strict, and must accept them too.
    fn boolean(self, text: &str) -> Result<bool, Reason> {
        match (self, values::go_boolean(text)) {
            (Self::Strict, parsed) => parsed,
            (Self::Lenient, Ok(_)) => {
                values::boolean_word(text).map_err(|_| TraefikError::StrictBoolean.into())
            }
            (Self::Lenient, Err(_)) => values::boolean_word(text),
        }
    }
}

impl Definitions {
    fn of(labels: &Labels, mode: Mode) -> Result<Self, Error> {
        let mut definitions = Self::default();
        for (label, value) in labels {
            let Some(key) = strip_prefix(label) else { continue };
            definitions
                .set(&key.to_ascii_lowercase(), value, mode)
                .map_err(|reason| Error::new(label, reason))?;
        }
        Ok(definitions)
    }

    fn set(&mut self, key: &str, text: &str, mode: Mode) -> Result<(), Reason> {
        let value = text.trim();
        match key.splitn(4, '.').collect::<Vec<_>>()[..] {
            ["enable"] => mode.boolean(value).map(drop),
            // These tell Traefik how to reach tasks, which the proxy does over the ingress network.
            ["docker" | "swarm", "network" | "lbswarm"] => Ok(()),
            ["http", "routers", name, "rule"] => {
                let router = self.routers.entry(name.into()).or_default();
                (router.matchers, router.rule_bytes) = (rule::parse(value)?, text.len());
                self.matcher_count += router.matchers.len();
                match self.matcher_count {
                    0..=ROUTES_MAX => Ok(()),
                    _ => Err(Reason::TooManyRoutes),
                }
            }
            ["http", "routers", name, option] => {
                self.routers.entry(name.into()).or_default().set(option, value, mode)
            }
            ["http", "services", name, option] => {
                self.services.entry(name.into()).or_default().set(option, value)
            }
            ["http", "middlewares", name, option] => {
                set_middleware(self.middlewares.entry(name.into()).or_default(), option, value, mode)
            }
            _ => Err(TraefikError::Unsupported.into()),
        }
    }

    fn routes<'r>(
        &self,
        name: &str,
        router: &'r Router,
        mode: Mode,
        default_port: Option<u16>,
    ) -> Result<impl Iterator<Item = Route> + use<'r>, Error> {
        let error = |option: &str, reason: Reason| Error::new(&router_label(name, option), reason);
        if router.matchers.is_empty() {
            return Err(error("rule", TraefikError::MissingRule.into()));
        }
        let service = self.service_of(router).map_err(|reason| error("service", reason))?;
        let mut policy = self.policy_of(router).map_err(|reason| error("middlewares", reason))?;
        policy.sticky_cookie = service.and_then(|service| service.sticky_cookie.clone());
        Ok(router.routes(mode, service.and_then(|service| service.port).or(default_port), policy))
    }

    fn service_of(&self, router: &Router) -> Result<Option<&Service>, Reason> {
        match &router.service {
            Some(name) => self.services.get(name).map(Some).ok_or_else(|| undefined("service", name)),
            None if self.services.len() > 1 => Err(TraefikError::AmbiguousService.into()),
            None => Ok(self.services.values().next()),
        }
    }

    fn policy_of(&self, router: &Router) -> Result<Policy, Reason> {
        let mut policy = Options::default();
        for name in &router.middlewares {
            let middleware = self.middlewares.get(name).ok_or_else(|| undefined("middleware", name))?;
            if !policy.users.is_empty() && !middleware.users.is_empty()
                || !policy.strip_prefixes.is_empty() && !middleware.strip_prefixes.is_empty()
            {
                return Err(TraefikError::RepeatedMiddleware.into());
            }
            policy.users.extend_from_slice(&middleware.users);
            policy.strip_prefixes.extend_from_slice(&middleware.strip_prefixes);
            policy.redirect = policy.redirect.or_else(|| middleware.redirect.clone());
            policy.compresses |= middleware.compresses;
        }
        let Options { redirect, users, strip_prefixes, compresses } = policy;
        let middlewares = [
            redirect.map(Middleware::Redirect),
            (!users.is_empty()).then(|| Middleware::BasicAuth(BasicAuth::new(users))),
            (!strip_prefixes.is_empty()).then_some(Middleware::StripPrefix(strip_prefixes)),
            compresses.then_some(Middleware::Compress),
        ];
        Ok(Policy { middlewares: middlewares.into_iter().flatten().collect(), sticky_cookie: None })
    }
}

impl Router {
    fn set(&mut self, option: &str, value: &str, mode: Mode) -> Result<(), Reason> {
        match option {
            "priority" if mode == Mode::Lenient => return Err(TraefikError::StrictLabel.into()),
            "priority" => self.priority = values::priority(value)?,
            "entrypoints" => self.schemes = values::list(value).map(entry_point).collect::<Result<_, _>>()?,
            "tls" => self.has_tls |= value.is_empty() || values::boolean_word(value)?,
            // The cluster has one resolver.
            "tls.certresolver" => self.has_tls = true,
            "service" => self.service = Some(reference(value)),
            "middlewares" => self.middlewares = values::list(value).map(reference).collect(),
            _ => return Err(TraefikError::Unsupported.into()),
        }
        Ok(())
    }

    /// Returns `true` if the scheme depends on the entry points in Traefik's static configuration.
    fn has_default_scheme(&self) -> bool {
        !self.has_tls && self.schemes.is_empty()
    }

    fn priority(&self) -> i64 {
        match self.priority {
            0 => i64::try_from(self.rule_bytes).unwrap_or(i64::MAX),
            priority => priority,
        }
    }

    fn routes(&self, mode: Mode, port: Option<u16>, policy: Policy) -> impl Iterator<Item = Route> {
        let schemes = match (self.has_tls, self.schemes.is_empty(), mode) {
            (true, _, _) | (false, true, Mode::Strict) => [Scheme::Https].into(),
            (false, true, Mode::Lenient) => [Scheme::Http].into(),
            (false, false, _) => self.schemes.clone(),
        };
        let urls = schemes.into_iter().flat_map(|scheme| self.matchers.iter().map(move |it| (scheme, it)));
        urls.map(move |(scheme, Matcher { host, path })| Route {
            scheme,
            host: host.clone().unwrap_or_else(|| Host(Host::ANY.to_owned())),
            path: path.clone().unwrap_or(PathMatch::ALL),
            port: port.unwrap_or(scheme.default_target_port()),
            weight: None,
            certificate_secrets: Vec::new(),
            policy: policy.clone(),
            priority: (mode == Mode::Strict).then(|| self.priority()),
            conditions: Vec::new(),
        })
    }
}

impl Service {
    fn set(&mut self, option: &str, value: &str) -> Result<(), Reason> {
        match (option, value) {
            ("loadbalancer.server.port", _) => self.port = Some(values::port(value)?),
            ("loadbalancer.server.scheme", "http" | "h2c") | ("loadbalancer.passhostheader", "true") => {}
            ("loadbalancer.sticky.cookie", _) if self.sticky_cookie.is_some() => {}
            ("loadbalancer.sticky.cookie" | "loadbalancer.sticky.cookie.name", _) => {
                self.sticky_cookie = values::sticky_cookie(value)?;
            }
            _ => return Err(TraefikError::Unsupported.into()),
        }
        Ok(())
    }
}

fn set_middleware(policy: &mut Options, option: &str, value: &str, mode: Mode) -> Result<(), Reason> {
    match (option, value) {
        ("redirectscheme.scheme", "https") | ("redirectscheme.port", "443") => {
            policy.redirect.get_or_insert(Redirect::Https { is_permanent: false });
        }
        ("redirectscheme.permanent", _) => {
            policy.redirect = Some(Redirect::Https { is_permanent: mode.boolean(value)? });
        }
        ("basicauth.users", _) => policy.users = htpasswd::parse(value)?,
        ("stripprefix.prefixes", _) => {
            let prefix = |text| url::path(text, PathKind::Prefix).map(|prefix| prefix.path);
            policy.strip_prefixes = values::list(value).map(prefix).collect::<Result<_, _>>()?;
        }
        ("compress", _) => policy.compresses = values::boolean_word(value)?,
        _ => return Err(TraefikError::Unsupported.into()),
    }
    Ok(())
}

fn entry_point(name: &str) -> Result<Scheme, Reason> {
    match name.to_ascii_lowercase().as_str() {
        "web" | "http" => Ok(Scheme::Http),
        "websecure" | "web-secure" | "https" => Ok(Scheme::Https),
        _ => Err(TraefikError::EntryPoint { name: shorten(name) }.into()),
    }
}

/// Returns the name of an object without the provider of labels.
fn reference(text: &str) -> String {
    let name = text.strip_suffix("@docker").or_else(|| text.strip_suffix("@swarm"));
    name.unwrap_or(text).to_ascii_lowercase()
}

fn undefined(kind: &'static str, name: &str) -> Reason {
    TraefikError::Undefined { kind, name: shorten(name) }.into()
}
