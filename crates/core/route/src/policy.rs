//! What the proxy does with the requests and responses of a route.

use std::num::NonZeroU32;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::User;

/// The options of an HTTP route. The default forwards requests as they are.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Policy {
    /// Requests are answered with a redirect, and not forwarded.
    pub redirect: Option<Redirect>,
    /// The first of these with which a path begins is removed from it.
    pub strip_prefixes: Vec<String>,
    /// The users of basic authentication; without any, there is none.
    pub users: Vec<User>,
    pub rate_limit: Option<RateLimit>,
    pub body_limit_bytes: Option<u64>,
    /// The name of the cookie that keeps a client with its replica.
    pub sticky_cookie: Option<String>,
    /// Responses are compressed with gzip.
    pub compresses: bool,
    /// The `max-age` of `Strict-Transport-Security`.
    pub hsts_seconds: Option<u64>,
}

impl Policy {
    /// Returns the memory that its lists take.
    pub(crate) fn size_bytes(&self) -> usize {
        let users = self.users.iter().map(|user| size_of::<User>() + user.name.len() + user.hash.len());
        let prefixes = self.strip_prefixes.iter().map(|prefix| size_of::<String>() + prefix.len());
        users.chain(prefixes).sum()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Redirect {
    /// To the same URL with HTTPS.
    Https { is_permanent: bool },
    /// Permanently to this URL, followed by the path below that of the route, and the query.
    Url(String),
}

/// The requests that one client may send to one node in a period. It may send all of them at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RateLimit {
    pub requests: NonZeroU32,
    pub period: Duration,
}
