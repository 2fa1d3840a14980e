//! `--volume`.

use crate::{Result, refuse};

use super::ClientEnvironment;

/// A volume or a bind mount, as `--volume` specifies it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Bind {
    /// An anonymous volume at a path of the container.
    Anonymous(String),
    /// `source:target[:options]`; a source that is a path is absolute.
    Named(String),
}

/// Parses `[SOURCE:]TARGET[:OPTIONS]`.
pub(crate) fn parse(text: &str, environment: ClientEnvironment<'_>) -> Result<Bind> {
    if text.is_empty() {
        return refuse("invalid empty volume spec");
    }
    let Some((source, rest)) = text.split_once(':').filter(|_| text.len() > 2) else {
        return Ok(Bind::Anonymous(text.to_owned()));
    };
    let parts: Vec<&str> = text.split(':').collect();
    if parts.iter().any(|part| part.is_empty()) {
        return refuse(format!("invalid spec: {text}: empty section between colons"));
    }
    if parts.len() > 3 {
        return refuse(format!("invalid spec: {text}: too many colons"));
    }
    Ok(Bind::Named(format!("{}:{rest}", environment.absolute(source))))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn invalid_values_are_reported() {
        let environment = ClientEnvironment { variable: &|_| None, directory: Path::new("/here") };

        for (text, expected_error) in [
            ("", "invalid empty volume spec"),
            ("/a:", "invalid spec: /a:: empty section between colons"),
            (":/a", "invalid spec: :/a: empty section between colons"),
            ("/a:/b:c:d", "invalid spec: /a:/b:c:d: too many colons"),
        ] {
            assert_eq!(parse(text, environment).unwrap_err().to_string(), expected_error);
        }
        assert_eq!(parse("/a", environment), Ok(Bind::Anonymous("/a".into())));
        assert_eq!(parse("./x:/b:ro", environment), Ok(Bind::Named("/here/x:/b:ro".into())));
    }
}
