//! Routes: which requests to ports 80 and 443 go to a service, and what happens to them on the way. Users write them
//! as labels of the service, so that any client can set them.
//!
//! * [`LabelFormat::detect`] tells whether labels have routes, and [`LabelFormat::parse`] returns them as [`Route`]s.
//! * The [`Policy`] of a route is an ordered list of [`Middleware`]s.
//! * [`Route::conflict_with`] and [`Route::may_precede`] compare the routes of two services.
//!
//! It does no I/O, and matches no requests: that is done by the crate `router`.

mod bound_set;
mod condition;
mod error;
mod htpasswd;
mod labels;
mod middleware;
mod node_health;
mod options;
mod pattern;
mod policy;
mod route;
mod traefik;
mod trusted_proxies;
mod url;
mod values;

use std::collections::BTreeMap;

pub use bound_set::BoundSet;
pub use condition::{Condition, Matcher, ValueMatch};
pub use error::{Error, Reason};
pub use htpasswd::{HashScheme, User, UserError};
pub use labels::{STACK_LABEL, certificate_secret_names, rename_certificate_secrets, split_urls, stack_of};
pub use middleware::{
    AddressRange, AuthServer, BasicAuth, Cors, ForwardAuth, Header, HeaderName, Middleware, RateLimit,
    Redirect, Reference, Rewrite, is_connection_header,
};
pub use node_health::NodeHealth;
pub use options::{OptionError, list_separator, parse_option_set};
pub use pattern::{Budget, BudgetExceeded, Pattern, Substitution};
pub use policy::{MIDDLEWARES_MAX, Policy};
pub use route::{Conflict, Host, PathKind, PathMatch, Route, Scheme};
pub use traefik::{
    MiddlewareLists, RuleError, TraefikError, has_traefik_enable, has_traefik_middlewares,
    has_traefik_routes, traefik_constraint, traefik_middlewares, traefik_warnings,
};
pub use trusted_proxies::{ProxyHeader, TrustedProxies};
pub use url::UrlError;

/// The port of `http` routes, of redirects to HTTPS, and of the HTTP-01 challenge.
pub const HTTP_PORT: u16 = 80;
/// The port of `https` and `tls` routes.
pub const HTTPS_PORT: u16 = 443;
/// The limit of routes of one service.
const ROUTES_MAX: usize = 1000;
/// The limit of the memory for the routes of one service. Each has its own copy of the options.
const ROUTES_BYTES_MAX: usize = 16 << 20;

type Labels = BTreeMap<String, String>;

/// The labels in which a service has its routes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LabelFormat {
    /// `drover.route` and `drover.routes.NAME`.
    Drover,
    /// `traefik.http.…`.
    Traefik,
}

impl LabelFormat {
    /// Returns the format of the routes in these labels, if there are any. Drover's own labels come first. Whether
    /// those of Traefik count depends on the cluster.
    pub fn detect(labels: &Labels) -> Option<Self> {
        if labels.keys().any(|label| Self::Drover.includes(label)) {
            return Some(Self::Drover);
        }
        has_traefik_routes(labels).then_some(Self::Traefik)
    }

    /// Returns `true` if a label belongs to this format.
    pub fn includes(self, label: &str) -> bool {
        match self {
            Self::Drover => label::split_route(label).is_some(),
            Self::Traefik => traefik::strip_prefix(label).is_some(),
        }
    }

    /// Returns the routes in the labels. Those that name no port of the container get `default_port`, or else the
    /// port of their scheme.
    pub fn parse(self, labels: &Labels, default_port: Option<u16>) -> Result<Vec<Route>, Error> {
        let mut routes = Routes::default();
        match self {
            Self::Drover => labels::parse(labels, default_port, &mut routes)?,
            Self::Traefik => traefik::parse(labels, default_port, &mut routes)?,
        }
        Ok(routes.list)
    }
}

/// The routes of a service, while they are parsed.
#[derive(Default)]
struct Routes {
    list: Vec<Route>,

    size_bytes: usize,
}

impl Routes {
    fn add(&mut self, label: &str, route: Route) -> Result<(), Error> {
        if self.list.len() == ROUTES_MAX {
            return Err(Error::new(label, Reason::TooManyRoutes));
        }
        route.policy.check_limits().map_err(|reason| Error::new(label, reason))?;
        self.size_bytes += route.path.path.len() + route.policy.size_bytes();
        self.size_bytes += route.conditions.iter().map(Condition::size_bytes).sum::<usize>();
        if self.size_bytes > ROUTES_BYTES_MAX {
            return Err(Error::new(label, Reason::OptionsTooLarge));
        }
        if self.list.iter().any(|other| other.has_same_requests(&route) && other.priority == route.priority) {
            return Err(Error::new(label, Reason::Duplicate { url: route.to_string() }));
        }
        if self.list.iter().any(|other| other.conflict_with(&route) == Some(Conflict::Passthrough)) {
            return Err(Error::new(label, Reason::PassthroughAndHttps(route.host)));
        }
        self.list.push(route);
        Ok(())
    }
}

/// Returns text of a user as it is shown in a message.
fn shorten(text: &str) -> String {
    const CHARS_MAX: usize = 120;
    let shown = text.chars().take(CHARS_MAX).map(|c| if c.is_control() { '\u{fffd}' } else { c });
    shown.chain(text.chars().nth(CHARS_MAX).map(|_| '…')).collect()
}

#[cfg(test)]
mod tests;
