//! The steps of a [`Policy`](crate::Policy).

mod address_range;
mod forward_auth;
mod header;

use std::num::NonZeroU32;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{Pattern, Reason, Substitution, User, values};
pub use address_range::AddressRange;
pub use forward_auth::{AuthServer, ForwardAuth};
pub use header::{Header, HeaderName, is_connection_header};

/// A step that may change or answer a request, and change its response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Middleware {
    /// Stands for middlewares that are defined elsewhere. Until they replace it, the route is closed.
    Reference(Reference),
    /// Refuses all other clients.
    Allow(Vec<AddressRange>),
    Deny(Vec<AddressRange>),
    RateLimit(RateLimit),
    Redirect(Redirect),
    /// Answers all requests with this status.
    Status(u16),
    BasicAuth(BasicAuth),
    ForwardAuth(Box<ForwardAuth>),
    /// The maximum size of a request body in bytes.
    BodyLimit(u64),
    /// The first of these with which a path begins is removed from it.
    StripPrefix(Vec<String>),
    Rewrite(Rewrite),
    RequestHeaders(Vec<Header>),
    ResponseHeaders(Vec<Header>),
    /// The same, but only for requests with HTTPS.
    HttpsResponseHeaders(Vec<Header>),
    Cors(Box<Cors>),
    /// The `max-age` of `Strict-Transport-Security`, for responses without that header.
    Hsts(u64),
    /// Responses are compressed with gzip.
    Compress,
    /// The time that a replica has to begin its response; zero for no limit. The last one applies.
    ResponseTimeout(Duration),
    /// The same for the time without a byte in either direction.
    StreamIdleTimeout(Duration),
    /// Paths may have `.` and `..` segments.
    AllowDotSegments,
    AccessLog,
}

/// The name of middlewares that the labels of a route do not define.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Reference {
    /// An option set of the cluster.
    Set(String),
    /// A middleware in the Traefik labels of another service.
    Middleware(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Redirect {
    /// To the same URL with HTTPS, unless the request has that.
    Https { is_permanent: bool },
    /// Permanently to this URL, followed by the path below that of the route, and the query.
    Url(String),
    /// To the result of a substitution in the whole URL, if that differs.
    Regex { substitution: Substitution, is_permanent: bool },
}

/// The requests that one client may send to one node in a period. It may send all of them at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RateLimit {
    pub requests: NonZeroU32,
    pub period: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BasicAuth {
    pub users: Vec<User>,
    pub realm: Option<String>,
    /// The header in which replicas get the name of the user.
    pub user_header: Option<HeaderName>,
    /// Replicas do not get `Authorization`.
    pub removes_header: bool,
}

/// A change of the path as it was sent. The query is kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rewrite {
    AddPrefix(String),
    Replace(String),
    Regex(Substitution),
}

/// Cross-origin resource sharing. The proxy answers preflight requests itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cors {
    /// Origins, or `*` for all.
    pub origins: Vec<String>,
    pub origin_patterns: Vec<Pattern>,
    pub allows_credentials: bool,
    pub methods: Vec<String>,
    pub headers: Vec<String>,
    pub exposed_headers: Vec<String>,
    pub max_age_seconds: Option<i64>,
    /// `Origin` is added to `Vary`.
    pub adds_vary: bool,
}

impl Middleware {
    /// Returns `true` if it decides who has access, or may stand for one that does.
    pub fn is_protection(&self) -> bool {
        matches!(
            self,
            Self::Reference(_) | Self::Allow(_) | Self::Deny(_) | Self::BasicAuth(_) | Self::ForwardAuth(_)
        )
    }

    /// Returns `true` for a list of allowed addresses that has all of IPv4 or of IPv6.
    pub fn allows_everyone(&self) -> bool {
        matches!(self, Self::Allow(ranges) if AddressRange::covers_address_family(ranges))
    }

    /// Returns the memory that it takes.
    pub fn size_bytes(&self) -> usize {
        let owned = match self {
            Self::Reference(Reference::Set(text) | Reference::Middleware(text))
            | Self::Redirect(Redirect::Url(text))
            | Self::Rewrite(Rewrite::AddPrefix(text) | Rewrite::Replace(text)) => text.len(),
            Self::Allow(ranges) | Self::Deny(ranges) => size_of_val(ranges.as_slice()),
            Self::Redirect(Redirect::Regex { substitution, is_permanent: _ })
            | Self::Rewrite(Rewrite::Regex(substitution)) => substitution.size_bytes(),
            Self::BasicAuth(auth) => {
                let users = auth.users.iter().flat_map(|user| [&user.name, &user.hash]);
                texts_size_bytes(users.chain(&auth.realm))
            }
            Self::ForwardAuth(auth) => auth.size_bytes(),
            Self::StripPrefix(prefixes) => texts_size_bytes(prefixes),
            Self::RequestHeaders(_) | Self::ResponseHeaders(_) | Self::HttpsResponseHeaders(_) => {
                self.header_bytes()
            }
            Self::Cors(cors) => {
                self.header_bytes() + cors.origin_patterns.iter().map(Pattern::size_bytes).sum::<usize>()
            }
            Self::Redirect(Redirect::Https { .. })
            | Self::RateLimit(_)
            | Self::BodyLimit(_)
            | Self::Status(_)
            | Self::Hsts(_)
            | Self::Compress
            | Self::ResponseTimeout(_)
            | Self::StreamIdleTimeout(_)
            | Self::AllowDotSegments
            | Self::AccessLog => 0,
        };
        size_of::<Self>() + owned
    }

    /// Returns the memory of the headers that it sets.
    pub(crate) fn header_bytes(&self) -> usize {
        if let Self::RequestHeaders(headers)
        | Self::ResponseHeaders(headers)
        | Self::HttpsResponseHeaders(headers) = self
        {
            texts_size_bytes(headers.iter().flat_map(|header| [header.name(), header.value()]))
        } else if let Self::Cors(cors) = self {
            texts_size_bytes(
                [&cors.origins, &cors.methods, &cors.headers, &cors.exposed_headers].into_iter().flatten(),
            )
        } else {
            0
        }
    }
}

impl BasicAuth {
    pub fn new(users: Vec<User>) -> Self {
        Self { users, realm: None, user_header: None, removes_header: false }
    }
}

impl Rewrite {
    pub fn add_prefix(prefix: &str) -> Result<Self, Reason> {
        Ok(Self::AddPrefix(encoded_path(prefix)?.to_owned()))
    }

    pub fn replace(path: &str) -> Result<Self, Reason> {
        Ok(Self::Replace(encoded_path(path)?.to_owned()))
    }

    pub fn regex(pattern: &str, replacement: &str) -> Result<Self, Reason> {
        Substitution::new(pattern, encoded_path(replacement)?).map(Self::Regex)
    }
}

pub(crate) fn encoded_path(text: &str) -> Result<&str, Reason> {
    match is_encoded(text) && !text.contains('?') {
        true => Ok(text),
        false => Err(values::expected(text, "a percent-encoded path of up to 2048 bytes, without a query")),
    }
}

/// Returns `true` if a text can be a part of a request target in all versions of HTTP.
fn is_encoded(text: &str) -> bool {
    text.len() <= 2048 && text.bytes().all(|byte| byte.is_ascii_graphic() && !b"\"#<>`".contains(&byte))
}

fn texts_size_bytes(texts: impl IntoIterator<Item = impl AsRef<str>>) -> usize {
    texts.into_iter().map(|text| size_of::<String>() + text.as_ref().len()).sum()
}
