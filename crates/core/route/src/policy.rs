//! What the proxy does with the requests and responses of a route.

mod encoding;

use serde::{Deserialize, Serialize};

use crate::{AuthServer, Middleware, OptionError, Reason, Redirect, Reference, Route, Scheme};

/// The limit of middlewares of one route.
pub const MIDDLEWARES_MAX: usize = 64;
/// The limit of the headers that one route sets.
pub(crate) const HEADER_BYTES_MAX: usize = 16 << 10;

/// The options of an HTTP route. The default forwards requests as they are.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self", deny_unknown_fields)]
pub struct Policy {
    /// A request passes them in this order. Its response passes the same ones in reverse.
    pub middlewares: Vec<Middleware>,
    /// The name of the cookie that keeps a client with its replica.
    pub sticky_cookie: Option<String>,
}

impl Policy {
    pub fn references(&self) -> impl Iterator<Item = &Reference> {
        self.middlewares
            .iter()
            .filter_map(|it| if let Middleware::Reference(name) = it { Some(name) } else { None })
    }

    /// Returns `true` if the proxy refuses all requests, because it does not know all middlewares.
    pub fn is_closed(&self) -> bool {
        self.references().next().is_some()
    }

    pub fn auth_servers(&self) -> impl Iterator<Item = &AuthServer> {
        self.middlewares
            .iter()
            .filter_map(|it| if let Middleware::ForwardAuth(auth) = it { Some(&auth.server) } else { None })
    }

    /// Returns `true` if only some users or addresses have access.
    pub fn is_protected(&self) -> bool {
        self.middlewares.iter().any(Middleware::is_protection)
    }

    pub fn lacks_protection_of(&self, other: &Self) -> bool {
        other.middlewares.iter().any(|it| it.is_protection() && !self.middlewares.contains(it))
    }

    /// Returns `true` if paths may have `.` and `..` segments. Authentication servers have rules for paths, which such a
    /// path could evade.
    pub fn allows_dot_segments(&self) -> bool {
        self.middlewares.contains(&Middleware::AllowDotSegments) && self.auth_servers().next().is_none()
    }

    /// Returns `true` if forward authentication overrides `dot_segments`, which happens if one of them is from a set.
    pub fn ignores_dot_segments_option(&self) -> bool {
        self.middlewares.contains(&Middleware::AllowDotSegments) && !self.allows_dot_segments()
    }

    pub fn logs_access(&self) -> bool {
        self.middlewares.iter().any(|it| matches!(it, Middleware::AccessLog))
    }

    pub fn body_limit_bytes(&self) -> Option<u64> {
        self.middlewares
            .iter()
            .filter_map(|it| if let Middleware::BodyLimit(bytes) = it { Some(*bytes) } else { None })
            .min()
    }

    /// Refuses a policy that would cost too much for each request.
    pub fn check_limits(&self) -> Result<(), Reason> {
        if self.middlewares.len() > MIDDLEWARES_MAX {
            return Err(OptionError::TooManyMiddlewares.into());
        }
        if self.middlewares.iter().map(Middleware::header_bytes).sum::<usize>() > HEADER_BYTES_MAX {
            return Err(OptionError::HeadersTooLarge.into());
        }
        Ok(())
    }

    /// Returns the memory that its middlewares take.
    pub fn size_bytes(&self) -> usize {
        self.middlewares.iter().map(Middleware::size_bytes).sum()
    }
}

impl Route {
    /// Returns `true` if the proxy answers all requests of the route itself, and so needs no replica.
    pub fn is_redirect(&self) -> bool {
        self.policy.middlewares.iter().any(|it| {
            matches!(
                (it, self.scheme),
                (Middleware::Redirect(Redirect::Url(_)) | Middleware::Status(_), _)
                    | (Middleware::Redirect(Redirect::Https { .. }), Scheme::Http)
            )
        })
    }
}
