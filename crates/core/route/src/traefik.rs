//! The labels of Traefik 2 and 3. Those that Traefik reads and Drover does not are refused: one that is ignored may be the
//! one that restricts access.

mod chain;
mod headers;
mod matcher;
mod middleware;
mod reader;
mod router;
mod rule;
mod support;

use std::collections::BTreeMap;

use crate::{Error, Labels, Middleware, ROUTES_MAX, Reason, Route, Routes, shorten, stack_of, values};
pub use chain::MiddlewareLists;
use chain::Middlewares;
use reader::{MemoryBudget, Object, Reader};
use router::{Router, Service};
pub use rule::RuleError;

const PREFIX: &str = "traefik.";
const UNSUPPORTED: &str = "Drover does not support this label of Traefik";

/// An error in Traefik's labels.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TraefikError {
    #[error("{UNSUPPORTED}: {remedy}")]
    Unsupported { remedy: &'static str },
    #[error("Drover supports only the value {}", .supported.join(" or "))]
    OtherValue { supported: &'static [&'static str] },
    #[error("another label differs from it only in case: remove one of them")]
    RepeatedLabel,
    #[error("it is missing, and Drover has no default rule: add it, or traefik.enable=false")]
    NoRouter,
    #[error("it is missing")]
    Missing,
    #[error("it is missing, and the labels define several services")]
    AmbiguousService,
    #[error("the service {name} must be defined in the labels of this service")]
    UndefinedService { name: String },
    #[error(
        "Drover has the entry points web or http (port 80) and websecure or https (port 443), and not {name}"
    )]
    EntryPoint { name: String },
    #[error("the middleware also has the type {other}: give each type its own name")]
    SeveralTypes { other: &'static str },
    #[error("a chain contains itself, or has more than {} levels", chain::DEPTH_MAX)]
    DeepChain,
    #[error("a client would need more than a year to regain its burst: raise the rate, or lower the burst")]
    SlowRate,
}

/// What the labels of one service define.
struct Definitions {
    routers: Vec<Router>,
    middlewares: Middlewares,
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

/// Returns the labels without their prefix and in lower case, each with the label itself and its value.
fn keys(labels: &Labels) -> impl Iterator<Item = (String, &str, &str)> {
    labels
        .iter()
        .filter_map(|(label, value)| Some((strip_prefix(label)?.to_ascii_lowercase(), &**label, &**value)))
}

/// Returns the label that customarily assigns a service to one of several instances of Traefik, unless it names the
/// public one.
pub fn traefik_constraint(labels: &Labels) -> Option<String> {
    let is_public = |tag: &str| matches!(tag.trim(), "public" | "traefik-public" | "traefik_public");
    keys(labels)
        .find(|(key, _, value)| {
            matches!(key.as_str(), "constraint-label" | "tags") && !value.split(',').any(is_public)
        })
        .map(|(_, label, value)| format!("{label}={}", shorten(value)))
}

/// Returns warnings about the labels that are accepted without effect.
pub fn traefik_warnings(labels: &Labels) -> Vec<String> {
    const NAMES_MAX: usize = 20;
    let warning = |is_selected: fn(&str) -> bool, text: &str| {
        let selected = keys(labels).filter(|(key, ..)| is_selected(key));
        let names: Vec<String> = selected.take(NAMES_MAX).map(|(_, label, _)| shorten(label)).collect();
        (!names.is_empty()).then(|| format!("ignoring {}: {text}", names.join(", ")))
    };
    let warnings = [
        warning(
            support::is_ignored,
            "Traefik 3 has no such options, and Drover no constraints that select services",
        ),
        warning(
            support::is_certificate_domain,
            "each host gets its own certificate; for wildcards, see `drover swarm update --acme-dns`",
        ),
    ];
    warnings.into_iter().flatten().collect()
}

/// Returns the middlewares that a service defines, by their names. References remain only
/// to those that it does not define. Invalid labels define none.
pub fn traefik_middlewares(labels: &Labels) -> BTreeMap<String, Vec<Middleware>> {
    Definitions::of(labels).map(|definitions| definitions.middlewares).unwrap_or_default()
}

pub(crate) fn parse(labels: &Labels, default_port: Option<u16>, routes: &mut Routes) -> Result<(), Error> {
    let Definitions { routers, middlewares } = Definitions::of(labels)?;
    if routers.is_empty() && middlewares.is_empty() {
        return Err(Error::new("traefik.http.routers.NAME.rule", TraefikError::NoRouter));
    }
    let (implied, stated): (Vec<_>, Vec<_>) = routers.iter().partition(|router| router.has_default_scheme());
    let mut alternatives = 0;
    for routers in [stated, implied] {
        let stated_count = routes.list.len();
        for router in routers {
            for route in router.routes(default_port) {
                alternatives += 1;
                // A common pair: one router with `tls`, and one with the same rule for the requests without TLS.
                let is_replaced = routes.list[..stated_count].iter().any(|stated| replaces(stated, &route));
                let is_repeated = routes.list.contains(&route);
                if alternatives > ROUTES_MAX {
                    return Err(Error::new(&router.rule_label, Reason::TooManyRoutes));
                }
                if !is_replaced && !is_repeated {
                    routes.add(&router.rule_label, route)?;
                }
            }
        }
    }
    Ok(())
}

/// Returns `true` if a route has the requests of an `implied` one, and its protection and priority if it is protected.
fn replaces(stated: &Route, implied: &Route) -> bool {
    let is_as_protected = || {
        !implied.policy.is_protected()
            || !stated.policy.lacks_protection_of(&implied.policy) && stated.priority >= implied.priority
    };
    stated.has_same_requests(implied) && is_as_protected()
}

impl Definitions {
    fn of(labels: &Labels) -> Result<Self, Error> {
        let (reader, stack) = (Reader::new(), stack_of(labels));
        let Objects { routers, services, middlewares } = Objects::of(labels, &reader);
        let defined: Middlewares =
            middlewares.into_values().map(|it| (it.name().to_owned(), middleware::read(it, stack))).collect();
        let expand = |(name, steps): (&String, &Vec<Middleware>)| {
            let label = format!("traefik.http.middlewares.{name}.chain.middlewares");
            (name.clone(), reader.check(&label, chain::expand(steps, &defined, &reader)).unwrap_or_default())
        };
        let middlewares = defined.iter().map(expand).collect();
        let services = services.into_iter().map(|(name, it)| (name, Service::read(it))).collect();
        let routers =
            routers.into_values().filter_map(|it| Router::read(it, &services, &middlewares)).collect();
        reader.finish().map(|()| Self { routers, middlewares })
    }
}

/// The labels of one service, by the names of their objects in lower case.
#[derive(Default)]
struct Objects<'r> {
    routers: BTreeMap<String, Object<'r>>,
    services: BTreeMap<String, Object<'r>>,
    middlewares: BTreeMap<String, Object<'r>>,
}

impl<'r> Objects<'r> {
    fn of(labels: &'r Labels, reader: &'r Reader) -> Self {
        let mut objects = Self::default();
        for (key, label, value) in keys(labels) {
            let insert = |objects: &mut BTreeMap<String, Object<'r>>, name: &str, option: &str| {
                let prefix = &label[..label.len() - option.len()];
                let object = objects.entry(name.to_owned()).or_insert_with(|| Object::new(reader, prefix));
                object.insert(option, label, value);
            };
            match key.splitn(4, '.').collect::<Vec<_>>()[..] {
                ["enable"] => _ = reader.check(label, values::go_boolean(value.trim())),
                // These tell Traefik how to reach tasks, which the proxy does over the ingress network.
                ["docker" | "swarm", "network" | "lbswarm"] => {}
                ["http", "routers", name, option] => insert(&mut objects.routers, name, option),
                ["http", "services", name, option] => insert(&mut objects.services, name, option),
                ["http", "middlewares", name, option] => insert(&mut objects.middlewares, name, option),
                _ if support::is_ignored(&key) => {}
                _ => reader.refuse(label, support::refusal(&key)),
            }
        }
        objects
    }
}

/// Returns the name of an object without the provider of labels.
fn without_provider(text: &str) -> &str {
    text.strip_suffix("@docker").or_else(|| text.strip_suffix("@swarm")).unwrap_or(text)
}

#[cfg(test)]
mod tests;
