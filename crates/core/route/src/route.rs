//! A route and its parts. They are also sent to the proxy's process as JSON, so that the serialized names must stay.

use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};

use crate::{BoundSet, Condition, HTTP_PORT, HTTPS_PORT, Policy};

/// The requests that go to one port of a service.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, derive_more::Display)]
#[display("{}://{host}{}", self.scheme.as_str(), self.path.path)]
pub struct Route {
    pub scheme: Scheme,
    #[serde(alias = "conditional_host", alias = "bound_host")]
    pub host: Host,
    pub path: PathMatch,
    /// The port inside the containers.
    pub port: u16,
    /// The share of requests, relative to other services with the same URL.
    pub weight: Option<u16>,
    /// The names of the secrets with the certificate chain and its key; empty for a certificate from ACME.
    pub certificate_secrets: Vec<String>,
    pub policy: Policy,
    /// The priority of Traefik's router, if the route is in Traefik's order: where the most specific route of a request has
    /// one, the matching route with the highest wins.
    #[serde(default)]
    pub priority: Option<i64>,
    /// What else must hold for a request. Only routes with a priority have any.
    #[serde(default)]
    pub conditions: Vec<Condition>,
    /// The sets that are bound to some of its hosts: see [`Route::on_host`]. Labels have none.
    #[serde(default)]
    pub bound_sets: Vec<BoundSet>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scheme {
    Http,
    /// The proxy terminates TLS.
    Https,
    /// TLS passthrough: the replica terminates TLS.
    Tls,
}

/// A host name in lower case, `*.NAME` for one further label, or `*` for any host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display)]
pub struct Host(pub(crate) String);

/// The paths of a route.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PathMatch {
    /// Without percent-encoding; empty for all paths.
    pub path: String,
    pub kind: PathKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PathKind {
    /// The path alone.
    Exact,
    /// The path and those below it: `/api` matches `/api/users`, but not `/apis`.
    Segments,
    /// All paths that begin with the text, as Traefik's `PathPrefix`.
    Prefix,
}

/// The reason why two services cannot have their routes at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conflict {
    /// They have the same URL and conditions, and neither weights nor different priorities.
    SameUrl,
    /// The proxy would have to terminate TLS for a host, and to pass it through.
    Passthrough,
}

impl Route {
    /// Returns `true` if both have the same URL and conditions.
    pub fn has_same_requests(&self, other: &Self) -> bool {
        (self.scheme, &self.host, &self.path, &self.conditions)
            == (other.scheme, &other.host, &other.path, &other.conditions)
    }

    /// Returns the reason why another service cannot have the other route.
    pub fn conflict_with(&self, other: &Self) -> Option<Conflict> {
        if self.host != other.host {
            return None;
        }
        if self.scheme != other.scheme {
            return (self.scheme.port() == other.scheme.port()).then_some(Conflict::Passthrough);
        }
        let is_weighted = self.weight.is_some() && other.weight.is_some();
        let is_ordered = self.priority.zip(other.priority).is_some_and(|(own, others)| own != others);
        let is_same = self.path.overlaps(&other.path) && self.conditions == other.conditions;
        (is_same && !is_weighted && !is_ordered).then_some(Conflict::SameUrl)
    }

    /// Returns `true` if this route can take a request that the other one would get without it.
    pub fn may_precede(&self, other: &Self) -> bool {
        if !self.host.overlaps(&other.host) {
            return false;
        }
        let shares_requests = match (self.scheme, other.scheme) {
            (Scheme::Http, Scheme::Tls) | (Scheme::Tls, Scheme::Http) => false,
            // Connections are passed through before a path is known.
            (Scheme::Tls, Scheme::Https | Scheme::Tls) | (Scheme::Https, Scheme::Tls) => true,
            // An HTTPS route also redirects the requests without TLS.
            (Scheme::Http | Scheme::Https, Scheme::Http | Scheme::Https) => self.path.intersects(&other.path),
        };
        let specificity = |route: &Self| {
            let has_path = self.scheme != Scheme::Tls && other.scheme != Scheme::Tls;
            let path = has_path.then_some((route.path.path.len(), route.path.kind == PathKind::Exact));
            (!route.host.is_wildcard(), route.host.as_str() != Host::ANY, path)
        };
        let is_first = match (self.priority, other.priority) {
            (Some(own), Some(others)) => own >= others,
            (None, _) | (_, None) => specificity(self) >= specificity(other),
        };
        shares_requests && is_first
    }

    /// Returns `true` if the route needs a wildcard certificate from ACME.
    pub fn needs_wildcard_order(&self) -> bool {
        self.scheme == Scheme::Https && self.certificate_secrets.is_empty() && self.host.0.starts_with("*.")
    }
}

impl Serialize for Route {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self {
            scheme,
            host,
            path,
            port,
            weight,
            certificate_secrets,
            policy,
            priority,
            conditions,
            bound_sets,
        } = self;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("scheme", scheme)?;
        if !bound_sets.is_empty() {
            // A build that would skip the sets cannot read this.
            map.serialize_entry("bound_host", host)?;
            map.serialize_entry("bound_sets", bound_sets)?;
            map.serialize_entry("conditions", conditions)?;
        } else if conditions.is_empty() {
            map.serialize_entry("host", host)?;
        } else {
            // An older build would skip the conditions and serve the route to all. Without `host`, it cannot read it.
            map.serialize_entry("conditional_host", host)?;
            map.serialize_entry("conditions", conditions)?;
        }
        map.serialize_entry("path", path)?;
        map.serialize_entry("port", port)?;
        map.serialize_entry("weight", weight)?;
        map.serialize_entry("certificate_secrets", certificate_secrets)?;
        map.serialize_entry("policy", policy)?;
        if let Some(priority) = priority {
            map.serialize_entry("priority", priority)?;
        }
        map.end()
    }
}

impl Scheme {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
            Self::Tls => "tls",
        }
    }

    /// Returns the port to which clients connect.
    pub fn port(self) -> u16 {
        match self {
            Self::Http => HTTP_PORT,
            Self::Https | Self::Tls => HTTPS_PORT,
        }
    }

    /// Returns the ports on which nodes listen for it. HTTPS needs that of HTTP for redirects and challenges.
    pub fn listen_ports(self) -> &'static [u16] {
        match self {
            Self::Http => &[HTTP_PORT],
            Self::Https => &[HTTP_PORT, HTTPS_PORT],
            Self::Tls => &[HTTPS_PORT],
        }
    }

    /// Returns the port of a container that names none.
    pub(crate) fn default_target_port(self) -> u16 {
        match self {
            Self::Http | Self::Https => HTTP_PORT,
            Self::Tls => HTTPS_PORT,
        }
    }
}

impl Host {
    /// The pattern of all hosts.
    pub const ANY: &str = "*";

    /// Parses a name or a pattern, in any case and with or without a final dot.
    pub fn parse(text: &str) -> Option<Self> {
        crate::url::host(text).ok()
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns `true` for a pattern of several hosts.
    pub fn is_wildcard(&self) -> bool {
        self.0.starts_with('*')
    }

    /// Returns `true` if a host name matches both.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.includes(&other.0) || other.includes(&self.0)
    }

    /// Returns `true` if a name in lower case matches.
    pub fn includes(&self, name: &str) -> bool {
        let parent = name.split_once('.').map(|(_, parent)| parent);
        self.0 == name || self.0 == Self::ANY || parent.is_some() && self.0.strip_prefix("*.") == parent
    }
}

impl PathMatch {
    /// The match of all paths.
    pub const ALL: Self = Self { path: String::new(), kind: PathKind::Segments };

    /// Returns `true` if a path without percent-encoding matches.
    pub fn matches(&self, path: &[u8]) -> bool {
        // Servlet containers take `/admin;a=b` for `/admin`.
        let is_parameter = |rest: &[u8]| self.kind == PathKind::Segments && rest.starts_with(b";");
        path.strip_prefix(self.path.as_bytes()).is_some_and(|rest| self.allows(rest) || is_parameter(rest))
    }

    /// Returns `true` if a path matches in which this one is followed by `rest`.
    pub fn allows(&self, rest: &[u8]) -> bool {
        match self.kind {
            PathKind::Exact => rest.is_empty(),
            PathKind::Segments => self.path.is_empty() || matches!(rest.first(), None | Some(b'/')),
            PathKind::Prefix => true,
        }
    }

    /// Returns `true` if a path matches both, in upper or lower case.
    fn intersects(&self, other: &Self) -> bool {
        let includes = |outer: &Self, inner: &Self| {
            let outer = Self { path: outer.path.to_ascii_lowercase(), kind: outer.kind };
            outer.matches(inner.path.to_ascii_lowercase().as_bytes())
        };
        includes(self, other) || includes(other, self)
    }

    /// Returns `true` if both are meant for the same requests.
    fn overlaps(&self, other: &Self) -> bool {
        self.path == other.path && (self.kind == PathKind::Exact) == (other.kind == PathKind::Exact)
    }
}
