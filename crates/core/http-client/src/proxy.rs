//! Proxies, and the choice of one for a request.

use std::fmt;
use std::str::FromStr;

use reqwest::Url;

use crate::host::{is_loopback, split_port};
use crate::no_proxy::NoProxy;

/// The proxies of the daemon. By default there are none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Proxies {
    /// The proxy for `http` URLs.
    pub http: Option<ProxyUrl>,
    /// The proxy for `https` URLs.
    pub https: Option<ProxyUrl>,
    pub no_proxy: NoProxy,
}

impl Proxies {
    /// Returns the proxy for a URL. Loopback never has one: for the proxy, that would be another host.
    pub fn select(&self, url: &Url) -> Option<&ProxyUrl> {
        let (host, _) = split_port(url.host_str()?);
        if is_loopback(host) || self.no_proxy.contains(host, url.port_or_known_default()?) {
            return None;
        }
        if url.scheme() == "https" { self.https.as_ref() } else { self.http.as_ref() }
    }

    /// Returns the environment for a program that requests a URL with libcurl, and possibly others.
    pub fn variables(&self, url: &str) -> Vec<(&'static str, String)> {
        // libcurl knows neither ports nor `*.` in the list, and would send loopback to the proxy.
        let direct = Url::parse(url).ok().filter(|url| self.select(url).is_none());
        let host = direct.as_ref().and_then(Url::host_str).map_or("", |host| split_port(host).0);
        let no_proxy = match self.no_proxy.to_string().replace("*.", ".") {
            all if all.trim() == "*" => "*".to_owned(),
            list => format!("localhost,127.0.0.0/8,::1,{host},{list}"),
        };
        let proxies = [("http_proxy", &self.http), ("https_proxy", &self.https)].into_iter();
        let proxies =
            proxies.filter_map(|(name, proxy)| Some((name, proxy.as_ref()?.with_credentials().into())));
        proxies.chain([("no_proxy", no_proxy)]).collect()
    }
}

/// The URL of a proxy. It is formatted with masked credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct ProxyUrl(Url);

/// An error of parsing the URL of a proxy. It does not have the text, which may contain a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected a URL such as http://[USER:PASSWORD@]HOST:PORT, with the scheme http, https or socks5; write / ? # in a password as %2F %3F %23"
)]
pub struct InvalidProxy;

impl ProxyUrl {
    /// Returns the URL to connect to.
    pub fn with_credentials(&self) -> Url {
        let mut url = self.0.clone();
        // As in Go, the proxy resolves names.
        if url.scheme() == "socks5" {
            url.set_scheme("socks5h").expect("neither scheme is special");
        }
        url
    }
}

impl FromStr for ProxyUrl {
    type Err = InvalidProxy;

    fn from_str(text: &str) -> Result<Self, InvalidProxy> {
        let text = text.trim();
        let url = if text.contains("://") { Url::parse(text) } else { Url::parse(&format!("http://{text}")) };
        let url = url.map_err(|_malformed| InvalidProxy)?;
        let is_supported = matches!(url.scheme(), "http" | "https" | "socks5" | "socks5h");
        // An `@` after the host shows that a character of the password has ended the host.
        let rest = [Some(url.path()), url.query(), url.fragment()];
        let is_misread = rest.into_iter().flatten().any(|part| part.contains('@'));
        if is_supported && url.has_host() && !is_misread { Ok(Self(url)) } else { Err(InvalidProxy) }
    }
}

impl fmt::Display for ProxyUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let url = &self.0;
        // The user name may be a token, too.
        let has_credentials = !url.username().is_empty() || url.password().is_some();
        let credentials = if has_credentials { "xxxxx:xxxxx@" } else { "" };
        write!(f, "{}://{credentials}{}", url.scheme(), url.host_str().unwrap_or_default())?;
        url.port().map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

impl fmt::Debug for ProxyUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxy_depends_on_the_scheme_and_is_not_used_for_loopback() {
        let proxies = Proxies {
            http: "plain:1".parse().ok(),
            https: "secure:2".parse().ok(),
            no_proxy: NoProxy::parse("registry.lan:443"),
        };

        for (url, expected) in [
            ("http://registry.lan/", Some("http://plain:1")),
            ("https://registry.lan:5000/", Some("http://secure:2")),
            ("https://REGISTRY.lan/", None),
            ("http://localhost:5000/", None),
            ("https://127.9.9.9/", None),
            ("http://[::1]:5000/", None),
            ("http://localhost.example/", Some("http://plain:1")),
        ] {
            let selected = proxies.select(&url.parse().unwrap()).map(ToString::to_string);
            assert_eq!(selected.as_deref(), expected, "{url}");
        }
    }

    #[test]
    fn credentials_are_never_shown() {
        for (text, expected) in [
            ("http://me:secret@proxy:3128/", Ok("http://xxxxx:xxxxx@proxy:3128")),
            (" me:se@cret@proxy:3128 ", Ok("http://xxxxx:xxxxx@proxy:3128")),
            ("socks5://token@[fd00::1]:1080", Ok("socks5://xxxxx:xxxxx@[fd00::1]:1080")),
            ("http://me:123/secret@proxy:3128", Err(InvalidProxy)),
            ("ftp://proxy", Err(InvalidProxy)),
            ("http://", Err(InvalidProxy)),
        ] {
            let shown = text.parse::<ProxyUrl>().map(|url| format!("{url:?}"));
            assert_eq!(shown, expected.map(str::to_owned), "{text}");
        }
    }
}
