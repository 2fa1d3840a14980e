//! Protection from the pages of other sites, whose requests a web browser sends with the access of its user.

use std::net::IpAddr;

use axum::extract::Request;
use http::uri::Authority;
use http::{Method, header};

use crate::{ApiError, Status};

/// How clients reach a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    /// A Unix socket or a connection of a manager, which browsers cannot open.
    Private,
    Tcp,
    Tls,
}

/// Refuses requests that a page of another site causes. Links to this server are allowed.
pub(crate) fn check(request: &Request, transport: Transport) -> Result<(), ApiError> {
    let header = |name: &str| text(request, name);
    let is_other_site = matches!(header("sec-fetch-site"), "cross-site" | "same-site");
    let is_link = *request.method() == Method::GET && header("sec-fetch-mode") == "navigate";
    if is_other_site && !is_link {
        return Err(ApiError::new(Status::Forbidden, "pages of other sites have no access"));
    }
    // Most browsers send no `Sec-Fetch-Site` for a WebSocket, but all send `Origin`.
    let is_websocket = header("upgrade").eq_ignore_ascii_case("websocket");
    if is_websocket && transport != Transport::Private && request.headers().contains_key(header::ORIGIN) {
        return check_websocket_origin(request, transport);
    }
    Ok(())
}

fn check_websocket_origin(request: &Request, transport: Transport) -> Result<(), ApiError> {
    let header = |name: &str| text(request, name);
    let origin = header("origin").split_once("://").map(|(_, authority)| authority);
    let is_origin = |name| origin.is_some_and(|origin| origin.eq_ignore_ascii_case(header(name)));
    // A reverse proxy may have replaced the host. Pages cannot add headers to this request.
    if !is_origin("host") && !is_origin("x-forwarded-host") {
        let message =
            "pages of other sites have no access: the header Origin must name this server, or be absent";
        return Err(ApiError::new(Status::Forbidden, message));
    }
    // Without a certificate, another site can let its own name resolve to this host (DNS rebinding).
    let is_browser = header("user-agent").starts_with("Mozilla/");
    let is_attach = request.uri().path().ends_with("/attach/ws");
    if transport == Transport::Tcp && is_browser && is_attach && !is_address(header("host")) {
        let message = "without TLS, browsers can attach only through an IP address or localhost";
        return Err(ApiError::new(Status::Forbidden, message));
    }
    Ok(())
}

fn is_address(authority: &str) -> bool {
    authority.parse::<Authority>().is_ok_and(|authority| {
        authority.host() == "localhost" || authority.host().trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
    })
}

fn text<'a>(request: &'a Request, name: &str) -> &'a str {
    request.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    #[test]
    fn pages_of_other_sites_are_refused() {
        for (method, site, mode, expected) in [
            (Method::GET, "", "", true),
            (Method::POST, "same-origin", "cors", true),
            (Method::GET, "none", "navigate", true),
            (Method::GET, "cross-site", "navigate", true),
            (Method::POST, "cross-site", "navigate", false),
            (Method::POST, "cross-site", "no-cors", false),
            (Method::GET, "same-site", "websocket", false),
        ] {
            let request = Request::builder().method(method.clone()).uri("/");
            let request = request.header("Sec-Fetch-Site", site).header("Sec-Fetch-Mode", mode);

            let result = check(&request.body(Body::empty()).unwrap(), Transport::Private);

            assert_eq!(result.is_ok(), expected, "{method} {site} {mode}");
        }
    }

    #[test]
    fn websockets_of_other_origins_are_refused() {
        for (transport, host, origin, expected) in [
            (Transport::Tcp, "127.0.0.1:2375", "http://127.0.0.1:2375", true),
            (Transport::Tcp, "[::1]:2375", "http://[::1]:2375", true),
            (Transport::Tcp, "127.0.0.1:2375", "http://127.0.0.1:8080", false),
            (Transport::Tcp, "127.0.0.1:2375", "null", false),
            (Transport::Tcp, "other.example:2375", "http://other.example:2375", false),
            (Transport::Tls, "m1.example:2376", "https://m1.example:2376", true),
            (Transport::Tls, "m1.example:2376", "https://other.example", false),
            (Transport::Private, "docker", "http://localhost", true),
        ] {
            let request = Request::get("/containers/web/attach/ws").header("Upgrade", "WebSocket");
            let request =
                request.header("Host", host).header("Origin", origin).header("User-Agent", "Mozilla/5.0");

            let result = check(&request.body(Body::empty()).unwrap(), transport);

            assert_eq!(result.is_ok(), expected, "{transport:?} {host} {origin}");
        }
    }
}
