//! The URLs of routes and redirects.

use crate::{Host, PathKind, PathMatch, Scheme, shorten};

const PATH_BYTES_MAX: usize = 2048;

/// An error in a URL.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    #[error("{url} has an unknown scheme: use https://, http:// or tls://")]
    Scheme { url: String },
    #[error(
        "{url} has a port: routes are served on ports 80 and 443, and the option port names that of the container"
    )]
    Port { url: String },
    #[error("{url} has a path, which the proxy cannot see with TLS passthrough")]
    PassthroughPath { url: String },
    #[error("{host:?} is not a host name: use a name such as shop.example.com or *.example.com")]
    Host { host: String },
    #[error("{host:?} is not a host name: write names with other than ASCII letters in Punycode (xn--…)")]
    NonAsciiHost { host: String },
    #[error("the path {path:?} has more than {PATH_BYTES_MAX} bytes")]
    LongPath { path: String },
    #[error("the path {path:?} has a query, a pattern or percent-encoding: write a plain path such as /api")]
    PathSyntax { path: String },
    #[error("the path {path:?} must begin with /, and have no empty, . or .. segments")]
    PathSegments { path: String },
    #[error("{url:?} is not a URL in ASCII without a query, such as https://www.example.com")]
    Redirect { url: String },
}

/// Parses `[SCHEME://]HOST[/PATH]`; the default is HTTPS.
pub(crate) fn parse(url: &str) -> Result<(Scheme, Host, PathMatch), UrlError> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("https", url));
    let schemes = [Scheme::Http, Scheme::Https, Scheme::Tls];
    let Some(scheme) = schemes.into_iter().find(|known| known.as_str().eq_ignore_ascii_case(scheme)) else {
        return Err(UrlError::Scheme { url: shorten(url) });
    };
    let (authority, path_text) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let name = match authority.rsplit_once(':') {
        None => authority,
        Some((name, port)) if port.parse() == Ok(scheme.port()) => name,
        Some(_) => {
            return Err(UrlError::Port { url: shorten(url) });
        }
    };
    let path = path(path_text.strip_suffix("/*").unwrap_or(path_text), PathKind::Segments)?;
    if scheme == Scheme::Tls && path != PathMatch::ALL {
        return Err(UrlError::PassthroughPath { url: shorten(url) });
    }
    Ok((scheme, host(name)?, path))
}

pub(crate) fn host(text: &str) -> Result<Host, UrlError> {
    let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let is_name = name.len() <= 253 && name.strip_prefix("*.").unwrap_or(&name).split('.').all(is_label);
    if is_name || name == Host::ANY {
        return Ok(Host(name));
    }
    let host = shorten(text);
    Err(if name.is_ascii() { UrlError::Host { host } } else { UrlError::NonAsciiHost { host } })
}

pub(crate) fn path(text: &str, kind: PathKind) -> Result<PathMatch, UrlError> {
    if text.len() > PATH_BYTES_MAX {
        return Err(UrlError::LongPath { path: shorten(text) });
    }
    if text.contains(|c: char| c.is_control() || "?#*%\\{}".contains(c)) {
        return Err(UrlError::PathSyntax { path: shorten(text) });
    }
    let has_dots = text.split('/').any(|segment| matches!(segment, "." | ".."));
    if !text.is_empty() && !text.starts_with('/') || text.contains("//") || has_dots {
        return Err(UrlError::PathSegments { path: shorten(text) });
    }
    let path = if kind == PathKind::Segments { text.trim_end_matches('/') } else { text };
    Ok(match (kind, path) {
        (PathKind::Segments | PathKind::Prefix, "" | "/") => PathMatch::ALL,
        _ => PathMatch { path: path.to_owned(), kind },
    })
}

/// Parses the target of a redirect, and returns it without a final slash.
pub(crate) fn redirect_target(text: &str) -> Result<String, UrlError> {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://")).unwrap_or_default();
    let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"?#".contains(&byte);
    if rest.is_empty() || rest.starts_with('/') || rest.len() > PATH_BYTES_MAX || !rest.bytes().all(is_plain)
    {
        return Err(UrlError::Redirect { url: shorten(text) });
    }
    Ok(text.trim_end_matches('/').to_owned())
}
