//! The URLs of routes and redirects.

use crate::{Host, PathKind, PathMatch, Scheme, shorten};

const PATH_BYTES_MAX: usize = 2048;

/// Parses `[SCHEME://]HOST[/PATH]`; the default is HTTPS.
pub(crate) fn parse(url: &str) -> Result<(Scheme, Host, PathMatch), String> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("https", url));
    let schemes = [Scheme::Http, Scheme::Https, Scheme::Tls];
    let Some(scheme) = schemes.into_iter().find(|known| known.as_str().eq_ignore_ascii_case(scheme)) else {
        return Err(format!("{} has an unknown scheme: use https://, http:// or tls://", shorten(url)));
    };
    let (authority, path_text) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let name = match authority.rsplit_once(':') {
        None => authority,
        Some((name, port)) if port.parse() == Ok(scheme.port()) => name,
        Some(_) => {
            return Err(format!(
                "{} has a port: routes are served on ports 80 and 443, and the option port names that of the container",
                shorten(url)
            ));
        }
    };
    let path = path(path_text.strip_suffix("/*").unwrap_or(path_text), PathKind::Segments)?;
    if scheme == Scheme::Tls && path != PathMatch::ALL {
        return Err(format!("{} has a path, which the proxy cannot see with TLS passthrough", shorten(url)));
    }
    Ok((scheme, host(name)?, path))
}

pub(crate) fn host(text: &str) -> Result<Host, String> {
    let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let is_name = name.len() <= 253 && name.strip_prefix("*.").unwrap_or(&name).split('.').all(is_label);
    if is_name || name == Host::ANY {
        return Ok(Host(name));
    }
    let remedy = match name.is_ascii() {
        true => "use a name such as shop.example.com or *.example.com",
        false => "write names with other than ASCII letters in Punycode (xn--…)",
    };
    Err(format!("{:?} is not a host name: {remedy}", shorten(text)))
}

pub(crate) fn path(text: &str, kind: PathKind) -> Result<PathMatch, String> {
    let refuse = |reason: &str| Err(format!("the path {:?} {reason}", shorten(text)));
    if text.len() > PATH_BYTES_MAX {
        return refuse(&format!("has more than {PATH_BYTES_MAX} bytes"));
    }
    if text.contains(|c: char| c.is_control() || "?#*%\\{}".contains(c)) {
        return refuse("has a query, a pattern or percent-encoding: write a plain path such as /api");
    }
    let has_dots = text.split('/').any(|segment| matches!(segment, "." | ".."));
    if !text.is_empty() && !text.starts_with('/') || text.contains("//") || has_dots {
        return refuse("must begin with /, and have no empty, . or .. segments");
    }
    let path = if kind == PathKind::Segments { text.trim_end_matches('/') } else { text };
    Ok(match (kind, path) {
        (PathKind::Segments | PathKind::Prefix, "" | "/") => PathMatch::ALL,
        _ => PathMatch { path: path.to_owned(), kind },
    })
}

/// Parses the target of a redirect, and returns it without a final slash.
pub(crate) fn redirect_target(text: &str) -> Result<String, String> {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://")).unwrap_or_default();
    let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"?#".contains(&byte);
    if rest.is_empty() || rest.starts_with('/') || rest.len() > PATH_BYTES_MAX || !rest.bytes().all(is_plain)
    {
        return Err(format!(
            "{:?} is not a URL in ASCII without a query, such as https://www.example.com",
            shorten(text)
        ));
    }
    Ok(text.trim_end_matches('/').to_owned())
}
