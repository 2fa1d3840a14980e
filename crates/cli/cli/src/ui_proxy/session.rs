//! The secret that a browser needs, and the names by which it may reach the proxy.
//!
//! The secret is the first segment of every path. A cookie would go to all ports of this computer (RFC 6265, 8.5).

use std::net::SocketAddr;

use http::{HeaderMap, Uri, header};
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
    /// The request goes to this path and query of the daemon.
    Allowed(Uri),
    Refused(&'static str),
}

impl Session {
    pub fn new(address: SocketAddr) -> Self {
        let token = rand::rng().sample_iter(Alphanumeric).take(TOKEN_LENGTH).map(char::from).collect();
        Self { address, token }
    }

    pub fn link(&self, path: &str) -> String {
        format!("http://{}/{}{path}", self.address, self.token)
    }

    pub fn admit(&self, uri: &Uri, headers: &HeaderMap) -> Admission {
        let header = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        // A page of another site could make the browser resolve its own name to this address (DNS rebinding).
        if self.address.ip().is_loopback() && !self.is_own_name(header(header::HOST)) {
            return Admission::Refused("this name does not stand for the interface of Drover");
        }
        // The daemon refuses other requests of such pages, but trusts a WebSocket on its Unix socket.
        let origin = header(header::ORIGIN);
        let is_own_origin =
            origin.split_once("://").is_some_and(|(_, origin)| origin == header(header::HOST));
        if headers.contains_key(header::UPGRADE) && !origin.is_empty() && !is_own_origin {
            return Admission::Refused("pages of other sites have no access");
        }
        self.strip_token(uri)
            .map_or(Admission::Refused("open the link that `drover ui` has printed"), Admission::Allowed)
    }

    /// Returns the path and query after the secret; `None` if the path does not begin with it.
    fn strip_token(&self, uri: &Uri) -> Option<Uri> {
        let (token, rest) =
            uri.path_and_query()?.as_str().strip_prefix('/')?.split_at_checked(TOKEN_LENGTH)?;
        // All bytes are compared, so that the time does not tell how many are right.
        let difference =
            token.bytes().zip(self.token.bytes()).fold(0, |all, (one, other)| all | (one ^ other));
        (difference == 0 && rest.starts_with('/')).then(|| rest.parse().ok())?
    }

    fn is_own_name(&self, host: &str) -> bool {
        host == self.address.to_string() || host == format!("localhost:{}", self.address.port())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admit(session: &Session, path: &str, headers: &[(header::HeaderName, &str)]) -> Admission {
        let headers = headers.iter().map(|(name, value)| (name.clone(), value.parse().unwrap())).collect();
        session.admit(&path.replace("SECRET", &session.token).parse().unwrap(), &headers)
    }

    #[test]
    fn requests_need_the_secret_and_the_right_name() {
        let session = Session::new(([127, 0, 0, 1], 4000).into());
        let cookie = format!("drover-ui-4000={}", session.token);
        let admit = |path, host| admit(&session, path, &[(header::HOST, host), (header::COOKIE, &cookie)]);
        let almost = format!("/{}-/ui/", &session.token[..TOKEN_LENGTH - 1]);

        for host in ["127.0.0.1:4000", "localhost:4000"] {
            assert_eq!(
                admit("/SECRET/services?a=b", host),
                Admission::Allowed(Uri::from_static("/services?a=b"))
            );
        }
        for path in
            ["/", "/ui/", "/ui/?token=SECRET", "//ui/", "/SECRET", "/SECRETx/ui/", "/ui/SECRET/", &almost]
        {
            assert!(matches!(admit(path, "127.0.0.1:4000"), Admission::Refused(_)), "{path}");
        }
        assert!(matches!(admit("/SECRET/ui/", "evil.example:4000"), Admission::Refused(_)));
    }

    #[test]
    fn websockets_of_other_pages_are_refused() {
        let session = Session::new(([127, 0, 0, 1], 4000).into());
        let is_allowed = |origin: &str| {
            let headers =
                [(header::HOST, "127.0.0.1:4000"), (header::UPGRADE, "websocket"), (header::ORIGIN, origin)];
            matches!(admit(&session, "/SECRET/containers/web/attach/ws", &headers), Admission::Allowed(_))
        };

        assert!(is_allowed("http://127.0.0.1:4000"));
        assert!(!is_allowed("http://127.0.0.1:8080"));
        assert!(!is_allowed("null"));
    }
}
