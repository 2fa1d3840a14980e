//! The heads of requests and responses, in any version of HTTP.

use std::net::IpAddr;

use http::request::Parts;
use http::uri::{Authority, PathAndQuery};
use http::{HeaderMap, HeaderName, HeaderValue};
use route::Scheme;

use crate::Reply;

/// The origin of a request.
#[derive(Debug, Clone, Copy)]
pub struct Client {
    pub scheme: Scheme,
    pub address: IpAddr,
}

/// The head of a request.
pub struct Request<'r, F> {
    pub scheme: Scheme,
    pub client: IpAddr,
    /// The host as the client has sent it, possibly with a port.
    pub authority: &'r [u8],
    /// The path and the query.
    pub target: &'r [u8],
    pub method: &'r [u8],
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

/// The head of a request that middlewares can change.
pub trait RequestHead {
    type Fields: Fields;

    fn request(&self, client: Client) -> Request<'_, Self::Fields>;
    fn fields_mut(&mut self) -> &mut Self::Fields;
    fn set_target(&mut self, target: &[u8]) -> Result<(), Reply>;
    fn set_authority(&mut self, authority: &str) -> Result<(), Reply>;
}

/// The head of an HTTP/2 request, whose host is not among its fields.
pub struct Http2Head<'h> {
    pub parts: &'h mut Parts,
    pub host: &'h mut Authority,
}

impl RequestHead for http1::Head<'_> {
    type Fields = Self;

    fn request(&self, Client { scheme, address }: Client) -> Request<'_, Self> {
        let authority = self.first("host").unwrap_or_default();
        Request {
            scheme,
            client: address,
            authority,
            target: self.target(),
            method: self.method(),
            fields: self,
        }
    }

    fn fields_mut(&mut self) -> &mut Self {
        self
    }

    fn set_target(&mut self, target: &[u8]) -> Result<(), Reply> {
        http1::Head::set_target(self, target);
        Ok(())
    }

    fn set_authority(&mut self, authority: &str) -> Result<(), Reply> {
        self.set("Host", authority.as_bytes());
        Ok(())
    }
}

impl RequestHead for Http2Head<'_> {
    type Fields = HeaderMap;

    fn request(&self, Client { scheme, address }: Client) -> Request<'_, HeaderMap> {
        Request {
            scheme,
            client: address,
            authority: self.host.as_str().as_bytes(),
            target: self.parts.uri.path_and_query().map_or("/", PathAndQuery::as_str).as_bytes(),
            method: self.parts.method.as_str().as_bytes(),
            fields: &self.parts.headers,
        }
    }

    fn fields_mut(&mut self) -> &mut HeaderMap {
        &mut self.parts.headers
    }

    fn set_target(&mut self, target: &[u8]) -> Result<(), Reply> {
        let target =
            PathAndQuery::try_from(target).map_err(|_| Reply::new(400, "invalid request target\n"))?;
        self.parts.uri = target.into();
        Ok(())
    }

    fn set_authority(&mut self, authority: &str) -> Result<(), Reply> {
        *self.host = authority.parse().map_err(|_| Reply::new(500, "the route sets an invalid host\n"))?;
        Ok(())
    }
}

/// Fields that keep their order, and the case of their names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FieldList(Vec<(String, Vec<u8>)>);

/// Header fields. Names match in any case.
pub trait Fields {
    fn values<'f>(&'f self, name: &'f str) -> impl Iterator<Item = &'f [u8]>;
    fn iter(&self) -> impl Iterator<Item = (&str, &[u8])>;
    /// Adds a field, unless its value has control characters.
    fn append(&mut self, name: &str, value: &[u8]);
    fn remove(&mut self, name: &str);
    /// Removes the fields whose names are not accepted.
    fn retain(&mut self, is_kept: impl FnMut(&str) -> bool);

    fn set(&mut self, name: &str, value: &[u8]) {
        self.remove(name);
        self.append(name, value);
    }

    fn append_all(&mut self, other: &impl Fields) {
        other.iter().for_each(|(name, value)| self.append(name, value));
    }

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
        if is_valid_value(value) {
            http1::Head::append(self, name, value);
        }
    }

    fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.fields()
    }

    fn retain(&mut self, is_kept: impl FnMut(&str) -> bool) {
        http1::Head::retain(self, is_kept);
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

    fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        HeaderMap::iter(self).map(|(name, value)| (name.as_str(), value.as_bytes()))
    }

    fn retain(&mut self, mut is_kept: impl FnMut(&str) -> bool) {
        let removed: Vec<HeaderName> = self.keys().filter(|name| !is_kept(name.as_str())).cloned().collect();
        removed.into_iter().for_each(|name| drop(HeaderMap::remove(self, name)));
    }
}

impl Fields for FieldList {
    fn values<'f>(&'f self, name: &'f str) -> impl Iterator<Item = &'f [u8]> {
        self.iter().filter(move |(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_slice()))
    }

    fn append(&mut self, name: &str, value: &[u8]) {
        if is_valid_value(value) {
            self.0.push((name.to_owned(), value.to_vec()));
        }
    }

    fn remove(&mut self, name: &str) {
        self.retain(|own| !own.eq_ignore_ascii_case(name));
    }

    fn retain(&mut self, mut is_kept: impl FnMut(&str) -> bool) {
        self.0.retain(|(name, _)| is_kept(name));
    }
}

fn is_valid_value(value: &[u8]) -> bool {
    value.iter().all(|byte| !byte.is_ascii_control() || *byte == b'\t')
}

/// Returns fields for tests.
#[cfg(test)]
pub(crate) fn fields(pairs: &[(&str, &str)]) -> HeaderMap {
    pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
}
