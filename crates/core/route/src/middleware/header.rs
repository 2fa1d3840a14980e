//! The headers that a route sets or removes.

use serde::{Deserialize, Serialize};

use crate::{OptionError, Reason, shorten, values};

const HEADERS_MAX: usize = 100;

/// The name of a header that a route may change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeaderName(String);

/// A header that replaces all of its name. With an empty value, it only removes them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    name: HeaderName,
    value: String,
}

/// Returns `true` for the headers that control a connection or delimit a body. With other values, the proxy and its
/// peer would disagree on where a message ends.
pub fn is_connection_header(name: &str) -> bool {
    const NAMES: [&str; 9] = [
        "connection",
        "content-length",
        "expect",
        "keep-alive",
        "proxy-connection",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
    ];
    NAMES.iter().any(|known| name.eq_ignore_ascii_case(known))
}

/// Returns `true` for the values of `A:,B: c` and `A: b,C:`, which would keep a header that is meant to be removed.
fn has_joined_removal(value: &str) -> bool {
    let is_removal = |item: &str| item.trim().strip_suffix(':').is_some_and(values::is_name);
    value.trim_start().starts_with(',') || value.split(',').skip(1).any(is_removal)
}

impl HeaderName {
    pub fn new(text: &str) -> Result<Self, Reason> {
        if !values::is_name(text) {
            // A value, which may be a credential, follows a wrong separator.
            let end = text.find(['=', ' ']).map_or(text.len(), |separator| separator + 1);
            return Err(values::expected(&text[..end], "the name of a header"));
        }
        if is_connection_header(text) {
            return Err(OptionError::ConnectionHeader { name: shorten(text) }.into());
        }
        Ok(Self(text.to_owned()))
    }

    /// Parses one or more names separated by commas or spaces.
    pub fn parse_list(text: &str) -> Result<Vec<Self>, Reason> {
        values::bounded_list(values::words(text), HEADERS_MAX, Self::new)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Header {
    pub fn new(name: &str, value: &str) -> Result<Self, Reason> {
        let header = Self { name: HeaderName::new(name)?, value: value.trim().to_owned() };
        if header.value.contains(char::is_control) {
            return Err(OptionError::HeaderValue { name: shorten(name) }.into());
        }
        if header.is_host() && super::forward_auth::split_authority(&header.value).is_none() {
            return Err(values::expected(value, "a host with an optional port"));
        }
        Ok(header)
    }

    /// Parses lines of `NAME: VALUE`.
    pub(crate) fn parse_lines(text: &str) -> Result<Vec<Self>, Reason> {
        values::bounded_list(values::lines(text), HEADERS_MAX, |line| {
            let (name, value) = line.split_once(':').ok_or(OptionError::HeaderSyntax)?;
            if has_joined_removal(value) {
                return Err(OptionError::HeaderSyntax.into());
            }
            Self::new(name, value)
        })
    }

    pub fn name(&self) -> &str {
        self.name.as_str()
    }

    pub fn value(&self) -> &str {
        &self.value
    }

    pub fn is_host(&self) -> bool {
        self.name().eq_ignore_ascii_case("host")
    }
}
