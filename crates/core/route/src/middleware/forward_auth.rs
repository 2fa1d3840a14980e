//! Forward authentication: another server decides on each request.

use std::net::Ipv6Addr;

use serde::{Deserialize, Serialize};

use super::{is_encoded, texts_size_bytes};
use crate::{HTTP_PORT, HeaderName, OptionError, Pattern, Reason, shorten, url, values};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwardAuth {
    pub server: AuthServer,
    /// The headers of the client that the server gets; empty for all.
    pub request_headers: Vec<HeaderName>,
    /// The headers that replicas get from the server, and never from the client.
    pub response_headers: Vec<HeaderName>,
    /// Further ones, by their names in the form `X-Some-Name`.
    pub response_header_pattern: Option<Pattern>,
    /// The cookies of the server that an admitted client gets.
    pub cookies: Vec<String>,
    /// The server is asked with the method of the request, instead of GET.
    pub preserves_method: bool,
    /// The limit of the body of the server's response. The proxy's own limit applies too.
    #[serde(default)]
    pub body_limit_bytes: Option<usize>,
    /// The server gets the `X-Forwarded-*` headers that earlier middlewares set, instead of the proxy's own.
    #[serde(default)]
    pub trusts_custom_headers: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthServer {
    /// A service that has a route to this port.
    Service {
        /// The full name.
        name: String,
        port: u16,
        /// The host and port as they were written.
        authority: String,
        /// The path and the query.
        target: String,
    },
    /// A server that nodes reach from their own network.
    External { url: String },
}

impl ForwardAuth {
    pub fn new(server: AuthServer) -> Self {
        Self {
            server,
            request_headers: Vec::new(),
            response_headers: Vec::new(),
            response_header_pattern: None,
            cookies: Vec::new(),
            preserves_method: false,
            body_limit_bytes: None,
            trusts_custom_headers: false,
        }
    }

    pub(super) fn size_bytes(&self) -> usize {
        let server = match &self.server {
            AuthServer::Service { name, port: _, authority, target } => {
                texts_size_bytes([name, authority, target])
            }
            AuthServer::External { url } => url.len(),
        };
        let names = self.request_headers.iter().chain(&self.response_headers).map(HeaderName::as_str);
        let pattern = self.response_header_pattern.as_ref().map_or(0, Pattern::size_bytes);
        size_of::<Self>() + server + texts_size_bytes(names) + texts_size_bytes(&self.cookies) + pattern
    }
}

impl AuthServer {
    /// Parses a URL in the labels of a `stack`.
    ///
    /// The text alone determines the service. With a search among the existing ones, another service could take the place
    /// of one that was removed.
    pub fn parse(url: &str, stack: Option<&str>) -> Result<Self, Reason> {
        let Some((scheme @ ("http" | "https"), rest)) = url.split_once("://").filter(|_| is_encoded(url))
        else {
            return Err(OptionError::AuthUrl.into());
        };
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (host, port) = split_authority(authority).ok_or(OptionError::AuthUrl)?;
        let name = host.strip_prefix("tasks.").unwrap_or(host);
        if name.contains(['.', ':']) || host.eq_ignore_ascii_case("localhost") {
            return Ok(Self::External { url: url.to_owned() });
        }
        if scheme == "https" {
            return Err(OptionError::AuthServiceWithTls { name: shorten(name) }.into());
        }
        let stack = stack.filter(|_| !name.contains('_'));
        Ok(Self::Service {
            name: stack.map_or_else(|| name.to_owned(), |stack| format!("{stack}_{name}")),
            port: port.unwrap_or(HTTP_PORT),
            authority: authority.to_owned(),
            target: format!("/{}", target.strip_prefix('/').unwrap_or(target)),
        })
    }
}

/// Parses `HOST[:PORT]`.
pub(super) fn split_authority(text: &str) -> Option<(&str, Option<u16>)> {
    let (host, port) =
        match text.rsplit_once(':').filter(|(_, port)| port.bytes().all(|byte| byte.is_ascii_digit())) {
            Some((host, port)) => (host, Some(values::port(port).ok()?)),
            None => (text, None),
        };
    let is_valid = match host.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?.parse::<Ipv6Addr>().is_ok(),
        None => url::host(host).is_ok_and(|host| !host.is_wildcard()),
    };
    is_valid.then_some((host, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_names_one_service_or_an_external_server() {
        for (url, stack, expected) in [
            ("http://auth", None, "auth 80 /"),
            ("http://auth:9091?rd=https://a/", Some("shop"), "shop_auth 9091 /?rd=https://a/"),
            ("http://tasks.sso_auth/verify", Some("shop"), "sso_auth 80 /verify"),
            ("https://auth.test/verify", Some("shop"), "external"),
            ("http://[::1]:81", None, "external"),
            ("http://localhost", None, "external"),
            ("https://auth", None, "refused"),
            ("http://ann:secret@auth.test", None, "refused"),
            ("http://auth/a b", None, "refused"),
            ("http://auth:0", None, "refused"),
            ("auth:80", None, "refused"),
        ] {
            let found = match AuthServer::parse(url, stack) {
                Ok(AuthServer::Service { name, port, target, .. }) => format!("{name} {port} {target}"),
                Ok(AuthServer::External { .. }) => "external".to_owned(),
                Err(_) => "refused".to_owned(),
            };

            assert_eq!(found, expected, "{url}");
        }
    }
}
