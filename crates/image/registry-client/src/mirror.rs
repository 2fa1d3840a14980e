//! The addresses of registry mirrors.

use std::str::FromStr;

use reqwest::Url;

/// The URL of a mirror, below which `v2/` is its API.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub struct Mirror(Url);

/// An error of parsing the URL of a mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected a URL such as https://mirror.example.com, without credentials and query")]
pub struct ParseError;

impl Mirror {
    /// Returns `host[:port]`.
    pub(crate) fn host(&self) -> &str {
        self.0.authority()
    }
}

impl FromStr for Mirror {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let mut url = Url::parse(text).map_err(|_malformed| ParseError)?;
        let has_extras = url.authority().contains('@') || url.query().is_some() || url.fragment().is_some();
        if has_extras || !matches!(url.scheme(), "http" | "https") {
            return Err(ParseError);
        }
        let path = url.path().trim_end_matches('/');
        url.set_path(&format!("{}/", path.strip_suffix("/v2").unwrap_or(path)));
        Ok(Self(url))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_normalized_or_refused() {
        for (text, expected) in [
            ("https://Mirror.example", Some("https://mirror.example/")),
            ("http://10.0.0.1:5000/v2/", Some("http://10.0.0.1:5000/")),
            ("https://mirror.example/hub", Some("https://mirror.example/hub/")),
            ("mirror.example", None),
            ("mirror.example:5000", None),
            ("https://me:secret@mirror.example", None),
            ("https://mirror.example/?a=b", None),
        ] {
            let parsed = text.parse::<Mirror>().ok().map(|mirror| mirror.to_string());
            assert_eq!(parsed.as_deref(), expected, "{text}");
        }
    }
}
