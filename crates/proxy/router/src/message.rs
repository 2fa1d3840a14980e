//! The heads of requests and responses, in any version of HTTP.

use std::net::IpAddr;

use http::{HeaderMap, HeaderName, HeaderValue};
use route::Scheme;

/// The head of a request.
pub struct Request<'r, F> {
    pub scheme: Scheme,
    pub client: IpAddr,
    /// The host as the client has sent it, possibly with a port.
    pub authority: &'r [u8],
    /// The path and the query.
    pub target: &'r [u8],
    pub is_head: bool,
    pub fields: &'r F,
}

impl<F> Request<'_, F> {
    /// Returns the host without its port.
    pub(crate) fn host(&self) -> &[u8] {
        let end = self.authority.iter().rposition(|byte| !byte.is_ascii_digit());
        match end {
            Some(colon) if self.authority[colon] == b':' => &self.authority[..colon],
            Some(_) | None => self.authority,
        }
    }
}

/// Header fields. Names match in any case.
pub trait Fields {
    fn values<'f>(&'f self, name: &'f str) -> impl Iterator<Item = &'f [u8]>;
    fn append(&mut self, name: &str, value: &[u8]);
    fn remove(&mut self, name: &str);

    fn first<'f>(&'f self, name: &'f str) -> Option<&'f [u8]> {
        self.values(name).next()
    }

    /// Returns the elements of the fields whose values are lists.
    fn elements<'f>(&'f self, name: &'f str, separator: u8) -> impl Iterator<Item = &'f [u8]> {
        self.values(name)
            .flat_map(move |value| value.split(move |byte| *byte == separator))
            .map(<[u8]>::trim_ascii)
    }

    fn content_length(&self) -> Option<u64> {
        str::from_utf8(self.first("content-length")?).ok()?.parse().ok()
    }
}

impl Fields for http1::Head<'_> {
    fn values<'f>(&'f self, name: &'f str) -> impl Iterator<Item = &'f [u8]> {
        http1::Head::values(self, name)
    }

    fn append(&mut self, name: &str, value: &[u8]) {
        http1::Head::append(self, name, value);
    }

    fn remove(&mut self, name: &str) {
        http1::Head::remove(self, name);
    }
}

impl Fields for HeaderMap {
    fn values<'f>(&'f self, name: &'f str) -> impl Iterator<Item = &'f [u8]> {
        self.get_all(name).into_iter().map(HeaderValue::as_bytes)
    }

    fn append(&mut self, name: &str, value: &[u8]) {
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::from_bytes(value)) {
            HeaderMap::append(self, name, value);
        }
    }

    fn remove(&mut self, name: &str) {
        HeaderMap::remove(self, name);
    }
}

/// Returns fields for tests.
#[cfg(test)]
pub(crate) fn fields(pairs: &[(&str, &str)]) -> HeaderMap {
    pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
}
