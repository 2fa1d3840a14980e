//! The secret that a browser needs, and the names by which it may reach the proxy.

use std::net::SocketAddr;

use http::{HeaderMap, HeaderValue, Uri, header};
use rand::Rng;
use rand::distr::Alphanumeric;

/// The length of the secret: 190 bits.
const TOKEN_LENGTH: usize = 32;

/// The access to one proxy.
#[derive(Debug, Clone)]
pub(crate) struct Session {
    address: SocketAddr,
    token: String,
}

/// The decision on a request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    Allowed,
    /// The request has the link's secret, which becomes a cookie.
    Redirect {
        cookie: HeaderValue,
    },
    Refused(&'static str),
}

impl Session {
    pub fn new(address: SocketAddr) -> Self {
        let token = rand::rng().sample_iter(Alphanumeric).take(TOKEN_LENGTH).map(char::from).collect();
        Self { address, token }
    }

    pub fn link(&self, path: &str) -> String {
        format!("http://{}{path}?token={}", self.address, self.token)
    }

    pub fn admit(&self, uri: &Uri, headers: &HeaderMap) -> Admission {
        let header = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        // A page of another site could make the browser resolve its own name to this address (DNS rebinding).
        if self.address.ip().is_loopback() && !self.is_own_name(header(header::HOST)) {
            return Admission::Refused("this name does not stand for the interface of Drover");
        }
        // Pages on other ports of this computer get the cookie too, and may open a WebSocket.
        let origin = header(header::ORIGIN);
        let is_own_origin =
            origin.split_once("://").is_some_and(|(_, origin)| origin == header(header::HOST));
        if headers.contains_key(header::UPGRADE) && !origin.is_empty() && !is_own_origin {
            return Admission::Refused("pages of other sites have no access");
        }
        let (name, token) = (self.cookie_name(), self.token.as_str());
        let has_token = |text: &str, name: &str, separator: char| {
            let values = text.split(separator).filter_map(|pair| pair.trim().split_once('='));
            values.into_iter().any(|(key, value)| key == name && value == token)
        };
        if has_token(header(header::COOKIE), &name, ';') {
            return Admission::Allowed;
        }
        if has_token(uri.query().unwrap_or_default(), "token", '&') {
            let cookie = format!("{name}={token}; Path=/; HttpOnly; SameSite=Strict");
            let cookie = HeaderValue::try_from(cookie).expect("a token has letters and digits");
            return Admission::Redirect { cookie };
        }
        Admission::Refused("open the link that `drover ui` has printed")
    }

    fn is_own_name(&self, host: &str) -> bool {
        host == self.address.to_string() || host == format!("localhost:{}", self.address.port())
    }

    /// Returns the name of the cookie. Browsers share cookies between the ports of a host.
    fn cookie_name(&self) -> String {
        format!("drover-ui-{}", self.address.port())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admit(session: &Session, path: &str, host: &str, cookie: &str) -> Admission {
        let mut headers = HeaderMap::new();
        headers.insert(header::HOST, host.parse().unwrap());
        headers.insert(header::COOKIE, cookie.parse().unwrap());
        session.admit(&path.parse().unwrap(), &headers)
    }

    #[test]
    fn requests_need_the_secret_and_the_right_name() {
        let session = Session::new(([127, 0, 0, 1], 4000).into());
        let link: Uri = session.link("/ui/").parse().unwrap();
        let path = link.path_and_query().unwrap().as_str();

        let Admission::Redirect { cookie } = admit(&session, path, "127.0.0.1:4000", "") else {
            panic!("the link is accepted");
        };

        let cookie = cookie.to_str().unwrap().split(';').next().unwrap();
        let cookies = format!("a=b; {cookie}");
        for host in ["127.0.0.1:4000", "localhost:4000"] {
            assert_eq!(admit(&session, "/services", host, &cookies), Admission::Allowed);
        }
        for (path, host, cookies) in [
            ("/ui/", "127.0.0.1:4000", ""),
            ("/ui/?token=", "127.0.0.1:4000", "drover-ui-4000="),
            ("/ui/", "evil.example:4000", cookies.as_str()),
            (path, "evil.example:4000", ""),
        ] {
            assert!(matches!(admit(&session, path, host, cookies), Admission::Refused(_)), "{path} {host}");
        }
    }

    #[test]
    fn websockets_of_other_pages_are_refused() {
        let session = Session::new(([127, 0, 0, 1], 4000).into());
        let is_allowed = |origin: &str| {
            let cookie = format!("{}={}", session.cookie_name(), session.token);
            let headers = [
                (header::HOST, "127.0.0.1:4000"),
                (header::COOKIE, &cookie),
                (header::UPGRADE, "websocket"),
                (header::ORIGIN, origin),
            ];
            let headers = headers.into_iter().map(|(name, value)| (name, value.parse().unwrap())).collect();
            session.admit(&Uri::from_static("/containers/web/attach/ws"), &headers) == Admission::Allowed
        };

        assert!(is_allowed("http://127.0.0.1:4000"));
        assert!(!is_allowed("http://127.0.0.1:8080"));
        assert!(!is_allowed("null"));
    }
}
