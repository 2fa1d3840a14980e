//! The errors in the labels of routes. Text of users in them is shortened, and has no control characters.

use crate::htpasswd::UserError;
use crate::labels::CERTIFICATE_SECRETS_MAX;
use crate::options::OptionError;
use crate::traefik::{RuleError, TraefikError};
use crate::url::UrlError;
use crate::{Host, ROUTES_BYTES_MAX, ROUTES_MAX, shorten};

/// An error in a label.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid label {label}: {reason}{}", .further.iter().map(|error| format!("\n{error}")).collect::<String>())]
pub struct Error {
    pub label: String,
    pub reason: Reason,
    /// The errors in other labels, each on a line of the message.
    pub further: Vec<Error>,
}

impl Error {
    pub(crate) fn new(label: &str, reason: impl Into<Reason>) -> Self {
        Self { label: shorten(label), reason: reason.into(), further: Vec::new() }
    }
}

/// The reason why a label is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    #[error("{text:?} is not {expected}")]
    Value { text: String, expected: &'static str },
    #[error("the option is unknown: routes have {}{suggestion}", label::Group::Route.option_list())]
    UnknownOption { suggestion: label::Suggestion },
    #[error("the label {label} with the URL is missing")]
    MissingUrl { label: String },
    #[error("it is empty: use a URL such as https://shop.example.com")]
    Empty,
    #[error("a service can have {ROUTES_MAX} routes")]
    TooManyRoutes,
    #[error(
        "the options of all routes of a service can have {} MiB: use fewer URLs, users or prefixes",
        ROUTES_BYTES_MAX >> 20
    )]
    OptionsTooLarge,
    #[error("the service has the route {url} twice")]
    Duplicate { url: String },
    #[error("{0} has both a tls:// and an https:// route")]
    PassthroughAndHttps(Host),
    #[error("tls://{0} passes TLS through, and has only the options port and weight")]
    PassthroughWithOptions(Host),
    #[error(
        "use the names of up to {CERTIFICATE_SECRETS_MAX} secrets with the certificate chain and its key, separated by commas"
    )]
    CertificateSecrets,
    #[error(transparent)]
    Url(#[from] UrlError),
    #[error(transparent)]
    Option(#[from] OptionError),
    #[error(transparent)]
    User(#[from] UserError),
    #[error(transparent)]
    Traefik(#[from] TraefikError),
    #[error(transparent)]
    Rule(#[from] RuleError),
}
