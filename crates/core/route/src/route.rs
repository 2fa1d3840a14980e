//! A route and its parts. They are also sent to the proxy's process as JSON, so that the serialized names must stay.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{HTTP_PORT, HTTPS_PORT, Policy};

/// The requests that go to one port of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    pub scheme: Scheme,
    pub host: Host,
    pub path: PathMatch,
    /// The port inside the containers.
    pub port: u16,
    /// The share of requests, relative to other services with the same URL.
    pub weight: Option<u16>,
    /// The names of the secrets with the certificate chain and its key; empty for a certificate from ACME.
    pub certificate_secrets: Vec<String>,
    pub policy: Policy,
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
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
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
    /// They have the same URL, and not both have a weight.
    SameUrl,
    /// The proxy would have to terminate TLS for a host, and to pass it through.
    Passthrough,
}

impl Route {
    /// Returns the reason why another service cannot have the other route.
    pub fn conflict_with(&self, other: &Self) -> Option<Conflict> {
        if self.host != other.host {
            return None;
        }
        if self.scheme != other.scheme {
            return (self.scheme.port() == other.scheme.port()).then_some(Conflict::Passthrough);
        }
        let is_weighted = self.weight.is_some() && other.weight.is_some();
        (self.path.overlaps(&other.path) && !is_weighted).then_some(Conflict::SameUrl)
    }

    /// Returns `true` if the certificate of the route has to be ordered.
    pub fn needs_acme(&self) -> bool {
        self.scheme == Scheme::Https && self.certificate_secrets.is_empty() && !self.host.is_wildcard()
    }
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}{}", self.scheme.as_str(), self.host, self.path.path)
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

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns `true` for a pattern of several hosts.
    pub fn is_wildcard(&self) -> bool {
        self.0.starts_with('*')
    }

    /// Returns `true` if a host name matches both.
    pub fn overlaps(&self, other: &Self) -> bool {
        let includes = |pattern: &str, name: &str| {
            let parent = name.split_once('.').map(|(_, parent)| parent);
            pattern == name
                || pattern == Self::ANY
                || parent.is_some() && pattern.strip_prefix("*.") == parent
        };
        includes(&self.0, &other.0) || includes(&other.0, &self.0)
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl PathMatch {
    /// The match of all paths.
    pub const ALL: Self = Self { path: String::new(), kind: PathKind::Segments };

    /// Returns `true` if a path without percent-encoding matches.
    pub fn matches(&self, path: &[u8]) -> bool {
        let Some(rest) = path.strip_prefix(self.path.as_bytes()) else { return false };
        match self.kind {
            PathKind::Exact => rest.is_empty(),
            // Servlet containers take `/admin;a=b` for `/admin`.
            PathKind::Segments => self.path.is_empty() || matches!(rest.first(), None | Some(b'/' | b';')),
            PathKind::Prefix => true,
        }
    }

    /// Returns `true` if both are meant for the same requests.
    fn overlaps(&self, other: &Self) -> bool {
        self.path == other.path && (self.kind == PathKind::Exact) == (other.kind == PathKind::Exact)
    }
}
