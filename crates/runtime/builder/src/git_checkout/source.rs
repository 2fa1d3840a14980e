//! URLs of repositories: `URL#REFERENCE:DIRECTORY`, or with options as in `URL?branch=main&subdir=docs`.

use std::str::FromStr;

use percent_encoding::percent_decode_str;

use crate::git_checkout::access::basic_authorization;
use crate::git_checkout::{Error, OptionError};

/// A repository, and what to check out of it.
#[derive(Clone, Default)]
pub struct Source {
    /// The address for git, without credentials.
    pub(crate) remote: String,
    pub(crate) scheme: String,
    pub(crate) host: String,
    /// The credentials of the URL, as the value of a header.
    pub(crate) authorization: Option<String>,
    pub(crate) reference: Option<String>,
    pub(crate) directory: Option<String>,
    /// The first digits of the expected commit.
    pub(crate) checksum: Option<String>,
    pub(crate) keeps_git_dir: Option<bool>,
    pub(crate) has_submodules: Option<bool>,
}

/// Returns `true` if Docker takes a text for a repository, and not for a path or the URL of a file.
pub fn is_repository(text: &str) -> bool {
    let address = text.split(['#', '?']).next().unwrap_or(text);
    match address.split_once("://") {
        Some(("http" | "https", _)) => address.ends_with(".git"),
        Some((scheme, _)) => matches!(scheme, "git" | "ssh"),
        None => address.split_once(':').is_some_and(|(login, path)| {
            !login.contains('/')
                && (login.starts_with("git@") || (login.contains('@') && path.ends_with(".git")))
        }),
    }
}

impl Source {
    /// Returns the address of the repository, without credentials.
    pub fn remote(&self) -> &str {
        &self.remote
    }

    /// Returns the host, with its port if the URL has one.
    pub fn host(&self) -> &str {
        &self.host
    }

    pub fn is_http(&self) -> bool {
        self.scheme.starts_with("http")
    }

    /// Sets an option by its name in a query. Fails if it already has another value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), Error> {
        let qualified =
            |prefix| reference(&format!("{prefix}{}", value.strip_prefix(prefix).unwrap_or(value)));
        let result = match name {
            "ref" => assign(&mut self.reference, reference(value)),
            "branch" => assign(&mut self.reference, qualified("refs/heads/")),
            "tag" => assign(&mut self.reference, qualified("refs/tags/")),
            "subdir" => assign(&mut self.directory, Ok(value.trim_matches('/').to_owned())),
            "checksum" | "commit" if is_hexadecimal(value) => {
                assign(&mut self.checksum, Ok(value.to_ascii_lowercase()))
            }
            "checksum" | "commit" => Err(OptionError::Checksum),
            "keep-git-dir" => assign(&mut self.keeps_git_dir, boolean(value)),
            "submodules" => assign(&mut self.has_submodules, boolean(value)),
            _ => Err(OptionError::Unknown),
        };
        result.map_err(|reason| Error::InvalidOption { name: name.to_owned(), reason })
    }

    fn from_address(address: &str) -> Result<Self, Error> {
        let (scheme, parts) = match address.split_once("://") {
            Some((scheme, rest)) => (scheme, rest.split_once('/')),
            None => ("ssh", address.split_once(':').filter(|(login, _)| login.contains('@'))),
        };
        let (authority, path) = parts.filter(|_| matches!(scheme, "http" | "https" | "git" | "ssh")).ok_or(
            Error::InvalidUrl("it is written like https://HOST/PATH.git, git://HOST/PATH or git@HOST:PATH"),
        )?;
        let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
        if host.is_empty()
            || !is_name(host, ".-_:[]")
            || path.starts_with(['-', ':'])
            || path.contains(char::is_control)
        {
            return Err(Error::InvalidUrl("its host or path has characters that are not allowed"));
        }
        let mut source = Self {
            remote: address.to_owned(),
            scheme: scheme.to_owned(),
            host: host.to_owned(),
            ..Self::default()
        };
        if source.is_http() {
            let (name, password) = user.split_once(':').unwrap_or((user, ""));
            source.authorization =
                (!user.is_empty()).then(|| basic_authorization(&decode(name), &decode(password)));
            source.remote = format!("{scheme}://{host}/{path}");
        } else if !is_name(user, ".-_@") {
            return Err(Error::InvalidUrl("its user is a plain name; only HTTP has passwords"));
        }
        Ok(source)
    }
}

impl FromStr for Source {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let (text, fragment) = text.split_once('#').unwrap_or((text, ""));
        let (address, query) = text.split_once('?').unwrap_or((text, ""));
        let mut source = Self::from_address(address)?;
        let (reference, directory) = fragment.split_once(':').unwrap_or((fragment, ""));
        let fragment =
            [("ref", reference), ("subdir", directory)].into_iter().filter(|(_, value)| !value.is_empty());
        let query = query.split_terminator('&').map(|option| option.split_once('=').unwrap_or((option, "")));
        for (name, value) in fragment.chain(query) {
            source.set(name, &decode(value))?;
        }
        Ok(source)
    }
}

pub(crate) fn is_hexadecimal(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns `true` for a text of letters, digits and some punctuation that no program takes for an option.
fn is_name(text: &str, punctuation: &str) -> bool {
    !text.trim_start_matches('[').starts_with('-')
        && text.chars().all(|letter| letter.is_alphanumeric() || punctuation.contains(letter))
}

/// Refuses what git would read as an option, a pattern, a refspec or an expression.
pub(crate) fn reference(text: &str) -> Result<String, OptionError> {
    let is_valid = !text.is_empty() && is_name(text, "/.-_+@=,#%&!()") && !text.contains("..");
    if is_valid { Ok(text.to_owned()) } else { Err(OptionError::Reference) }
}

fn boolean(text: &str) -> Result<bool, OptionError> {
    match text.to_ascii_lowercase().as_str() {
        "" | "1" | "true" => Ok(true),
        "0" | "false" => Ok(false),
        _ => Err(OptionError::Boolean),
    }
}

fn assign<T: PartialEq>(field: &mut Option<T>, value: Result<T, OptionError>) -> Result<(), OptionError> {
    let value = value?;
    if field.as_ref().is_some_and(|earlier| *earlier != value) {
        return Err(OptionError::Conflict);
    }
    *field = Some(value);
    Ok(())
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn urls_name_a_reference_and_a_directory() {
        for (text, expected) in [
            ("https://u:p@h:1/a.git#v1:/x/y", "https://h:1/a.git v1 x/y"),
            ("git@h:a/b#:x", "git@h:a/b  x"),
            ("me@h:a.git#pull/1/head", "me@h:a.git pull/1/head "),
            ("http://[::1]/a.git?branch=a%2Fb&subdir=x&submodules", "http://[::1]/a.git refs/heads/a/b x"),
        ] {
            let Source { remote, reference, directory, .. } = text.parse().unwrap();

            assert!(is_repository(text), "{text}");
            assert_eq!(
                [remote, reference.unwrap_or_default(), directory.unwrap_or_default()].join(" "),
                expected
            );
        }
        assert!(!is_repository("git@.service"));
    }

    #[test]
    fn options_and_other_transports_are_refused() {
        for text in [
            "file:///a.git",
            "/a.git",
            "ext::a@b",
            "a@b::c",
            "ssh://-oX/a",
            "ssh://%2doX/a",
            "-oX@h:a.git",
            "git@h:-a",
            "ssh://u:p@h/a",
            "git://h/a#--upload-pack=x",
            "git://h/a?ref=a:b",
            "git://h/a#*",
            "git://h/a?tag=a#b",
            "git://h/a?brnach=a",
            "git://h/a?checksum=sha256:0",
        ] {
            assert!(text.parse::<Source>().is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn any_url_is_refused_or_has_neither_options_nor_passwords(
            text in "(https://u:SECRET@|ssh://u:SECRET@|git://|git@|-)[-ah:@]{0,3}[/:]([-a/:#?&=é ]|%2d|ref=){0,8}"
        ) {
            match text.parse::<Source>() {
                Ok(Source { remote, host, reference, .. }) => {
                    for word in [remote, host, reference.unwrap_or_default()] {
                        prop_assert!(!word.starts_with('-') && !word.contains("SECRET"), "{}", word);
                    }
                }
                Err(error) => prop_assert!(!error.to_string().contains("SECRET")),
            }
        }
    }
}
