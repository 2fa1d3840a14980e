//! One route or published port of a service.

use std::fmt;

use model::PortSpec;
use route::{Budget, Host, Matcher, Middleware, Redirect, Rewrite, Route, Scheme};

/// A way in which clients outside of the cluster reach the replicas of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EntryPoint {
    pub address: Address,
    /// The port inside the containers.
    pub target_port: u16,
    /// What refuses some of its requests.
    pub restrictions: Vec<Middleware>,
    /// The names of the sets that are bound to its host.
    pub bound_sets: Vec<String>,
}

/// That to which the clients of an entry point connect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Address {
    /// Some or all hosts of a route, which has the policy that is in effect for them.
    Route {
        route: Box<Route>,
        host: Host,
    },
    Port(PortSpec),
}

/// Returns the option of a middleware that refuses some requests.
pub fn restriction_name(middleware: &Middleware) -> Option<&'static str> {
    Some(match middleware {
        Middleware::Allow(_) => "allow",
        Middleware::Deny(_) => "deny",
        Middleware::BasicAuth(_) => "basic_auth",
        Middleware::ForwardAuth(_) => "forward_auth",
        Middleware::RateLimit(_) => "rate_limit",
        Middleware::BodyLimit(_) => "body_limit",
        Middleware::Reference(_) => "use",
        Middleware::Redirect(_)
        | Middleware::Status(_)
        | Middleware::StripPrefix(_)
        | Middleware::Rewrite(_)
        | Middleware::RequestHeaders(_)
        | Middleware::ResponseHeaders(_)
        | Middleware::HttpsResponseHeaders(_)
        | Middleware::Cors(_)
        | Middleware::Hsts(_)
        | Middleware::Compress
        | Middleware::ResponseTimeout(_)
        | Middleware::StreamIdleTimeout(_)
        | Middleware::AllowDotSegments
        | Middleware::AccessLog => return None,
    })
}

/// Returns the restrictions in the policy and in the conditions of a route.
pub(super) fn restrictions(route: &Route) -> Vec<Middleware> {
    let clients = route.conditions.iter().filter_map(|condition| {
        let Matcher::Client(range) = condition.matcher else { return None };
        Some(if condition.is_negated {
            Middleware::Deny(vec![range])
        } else {
            Middleware::Allow(vec![range])
        })
    });
    let options = route.policy.middlewares.iter().filter(|it| restriction_name(it).is_some()).cloned();
    clients.chain(options).filter(|it| !it.allows_everyone()).collect()
}

impl EntryPoint {
    /// Returns none for a route that only redirects, and several if sets are bound to some of its hosts.
    pub(super) fn of_route(resolved: &Route) -> Vec<Self> {
        let on_host = |host: &Host| {
            let mut route = resolved.on_host(host);
            if route.scheme == Scheme::Tls {
                route.policy.middlewares.retain(Middleware::is_protection);
            }
            let sets = resolved.bound_sets.iter().filter(|set| set.covers(host));
            (!route.is_redirect()).then(|| Self {
                target_port: route.port,
                restrictions: restrictions(&route),
                bound_sets: sets.map(|set| set.name.clone()).collect(),
                address: Address::Route { route: Box::new(route), host: host.clone() },
            })
        };
        resolved.distinct_hosts().into_iter().filter_map(on_host).collect()
    }

    pub(super) fn of_port(port: PortSpec) -> Self {
        Self {
            target_port: port.target,
            restrictions: Vec::new(),
            bound_sets: Vec::new(),
            address: Address::Port(port),
        }
    }

    pub fn route(&self) -> Option<&Route> {
        match &self.address {
            Address::Route { route, .. } => Some(route.as_ref()),
            Address::Port(_) => None,
        }
    }

    /// Returns `true` if only some users or addresses have access.
    pub fn is_protected(&self) -> bool {
        self.restrictions.iter().any(Middleware::is_protection)
    }

    /// Returns `true` if it refuses all clients.
    pub fn is_closed(&self) -> bool {
        self.route()
            .is_some_and(|it| it.policy.is_closed() || it.scheme == Scheme::Tls && self.is_protected())
    }

    /// Returns the name or the pattern of its hosts.
    pub fn host(&self) -> &str {
        match &self.address {
            Address::Route { host, .. } => host.as_str(),
            Address::Port(_) => Host::ANY,
        }
    }

    /// Returns the shortest path of its requests.
    pub fn path(&self) -> &str {
        self.route().map(|it| it.path.path.as_str()).filter(|it| !it.is_empty()).unwrap_or("/")
    }

    /// Returns the path that replicas get for one of its requests; `None` if the proxy answers that itself.
    pub fn target_path(&self, host: &str, path: &str) -> Option<String> {
        let (mut path, mut budget) = (path.to_owned(), Budget::default());
        let Some(route) = self.route() else { return Some(path) };
        for middleware in &route.policy.middlewares {
            if let Middleware::StripPrefix(prefixes) = middleware {
                let rest = prefixes.iter().find_map(|it| path.strip_prefix(it.as_str())).unwrap_or(&path);
                path = if rest.is_empty() { String::new() } else { absolute(rest) };
            } else if let Middleware::Rewrite(rewrite) = middleware {
                let changed = match rewrite {
                    Rewrite::AddPrefix(prefix) => Some(format!("{prefix}{path}")),
                    Rewrite::Replace(other) => Some(other.clone()),
                    Rewrite::Regex(rule) => rule.apply(&absolute(&path), &mut budget).ok()?,
                };
                path = changed.map_or(path, |it| absolute(&it));
            } else if let Middleware::Redirect(Redirect::Regex { substitution, .. }) = middleware {
                let url = format!("{}://{host}{}", route.scheme.as_str(), absolute(&path));
                if substitution.apply(&url, &mut budget).ok()?.is_some_and(|other| other != url) {
                    return None;
                }
            }
        }
        Some(absolute(&path))
    }
}

fn absolute(path: &str) -> String {
    format!("/{}", path.strip_prefix('/').unwrap_or(path))
}

impl fmt::Display for EntryPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.address {
            Address::Route { route, host } => {
                write!(f, "{}://{host}{}", route.scheme.as_str(), route.path.path)
            }
            Address::Port(port) => write!(f, "the published port {port}"),
        }
    }
}
