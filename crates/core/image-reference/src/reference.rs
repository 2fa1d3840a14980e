//! Parsing and formatting of image references, by the grammar of `distribution/reference` and with Docker's defaults.
//!
//! `oci_spec::distribution::Reference` differs from Docker: it takes `Host/web` for a name on Docker Hub, accepts no
//! registries with IPv6 addresses, and has other error messages.

use std::fmt;
use std::str::FromStr;

use crate::digest::Digest;

const DEFAULT_REGISTRY: &str = "docker.io";
const DEFAULT_NAMESPACE: &str = "library/";
const DEFAULT_TAG: &str = "latest";
/// The maximum length of a name without its registry.
const NAME_LENGTH_MAX: usize = 255;
const TAG_LENGTH_MAX: usize = 128;

/// The name of an image: `registry/repository[:tag][@digest]`.
///
/// References are normalized: `nginx:1` and `docker.io/library/nginx:1` are equal. Parsing with [`FromStr`] also adds the
/// default tag, so that there is at least a tag or a digest.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Reference {
    registry: String,
    repository: String,
    tag: Option<String>,
    digest: Option<Digest>,
}

/// An error of parsing a reference, with Docker's message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("invalid reference format")]
    Format,
    #[error("invalid reference format: repository name ({0}) must be lowercase")]
    Uppercase(String),
    /// The name could be mistaken for an image id.
    #[error("invalid repository name ({0}), cannot specify 64-byte hexadecimal strings")]
    LooksLikeId(String),
    #[error("repository name must not be more than {NAME_LENGTH_MAX} characters")]
    TooLong,
    #[error("unsupported digest algorithm")]
    DigestAlgorithm,
}

impl Reference {
    /// Parses a reference without adding the default tag.
    pub fn parse_normalized(text: &str) -> Result<Self, Error> {
        if Digest::from_hex(text).is_some() {
            return Err(Error::LooksLikeId(text.to_owned()));
        }
        let (rest, digest) = match text.split_once('@') {
            Some((rest, digest)) => (rest, Some(parse_digest(digest)?)),
            None => (text, None),
        };
        let (registry, rest) = split_registry(rest);
        let (path, tag) = match rest.split_once(':') {
            Some((path, tag)) => (path, Some(tag)),
            None => (rest, None),
        };
        let repository = match (registry, path.contains('/')) {
            (DEFAULT_REGISTRY, false) => format!("{DEFAULT_NAMESPACE}{path}"),
            (_, _) => path.to_owned(),
        };
        check_name(registry, &repository)?;
        if tag.is_some_and(|tag| !is_tag(tag)) {
            return Err(Error::Format);
        }
        Ok(Self { registry: registry.to_owned(), repository, tag: tag.map(str::to_owned), digest })
    }

    /// Returns `true` if the reference has neither a tag nor a digest.
    pub fn is_name_only(&self) -> bool {
        self.tag.is_none() && self.digest.is_none()
    }

    /// Adds the tag `latest` if the reference has neither a tag nor a digest.
    pub fn with_default_tag(self) -> Self {
        if self.is_name_only() { Self { tag: Some(DEFAULT_TAG.to_owned()), ..self } } else { self }
    }

    /// Returns the host and port of the registry; `docker.io` if the reference had none.
    pub fn registry(&self) -> &str {
        &self.registry
    }

    /// Returns the path in the registry, such as `library/nginx`.
    pub fn repository(&self) -> &str {
        &self.repository
    }

    /// Returns the complete name without tag and digest, such as `docker.io/library/nginx`.
    pub fn name(&self) -> String {
        format!("{}/{}", self.registry, self.repository)
    }

    pub fn tag(&self) -> Option<&str> {
        self.tag.as_deref()
    }

    pub fn digest(&self) -> Option<Digest> {
        self.digest
    }

    /// Returns the short name without tag and digest, such as `nginx` or `localhost:5000/web`.
    pub fn familiar_name(&self) -> String {
        if self.registry != DEFAULT_REGISTRY {
            return format!("{}/{}", self.registry, self.repository);
        }
        match self.repository.strip_prefix(DEFAULT_NAMESPACE) {
            Some(short) if !short.contains('/') => short.to_owned(),
            Some(_) | None => self.repository.clone(),
        }
    }

    /// Returns the short form, such as `nginx:latest`.
    pub fn familiar(&self) -> String {
        format!("{}{}", self.familiar_name(), Suffix(self))
    }

    /// Returns the reference with this digest instead of its tag: `nginx@sha256:…`.
    pub fn by_digest(&self, digest: Digest) -> Self {
        Self { tag: None, digest: Some(digest), ..self.clone() }
    }

    /// Returns the reference with this tag and without a digest.
    pub fn with_tag(&self, tag: &str) -> Result<Self, Error> {
        if !is_tag(tag) {
            return Err(Error::Format);
        }
        Ok(Self { tag: Some(tag.to_owned()), digest: None, ..self.clone() })
    }

    /// Returns `true` if both are in the same repository of the same registry.
    pub fn is_same_repository(&self, other: &Self) -> bool {
        self.registry == other.registry && self.repository == other.repository
    }
}

struct Suffix<'a>(&'a Reference);

impl fmt::Display for Suffix<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(tag) = &self.0.tag {
            write!(f, ":{tag}")?;
        }
        if let Some(digest) = &self.0.digest {
            write!(f, "@{digest}")?;
        }
        Ok(())
    }
}

/// Formats the complete reference: `docker.io/library/nginx:latest`.
impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}{}", self.registry, self.repository, Suffix(self))
    }
}

impl FromStr for Reference {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Self::parse_normalized(text).map(Self::with_default_tag)
    }
}

/// Returns a reference as Docker prints it: the short form, with a tag or a digest. Returns any other text unchanged.
pub fn familiar(text: &str) -> String {
    text.parse::<Reference>().map_or_else(|_| text.to_owned(), |reference| reference.familiar())
}

/// Returns `true` if an image is this name, or this name with a digest.
pub fn has_name(image: &str, name: &str) -> bool {
    let tag = image.split_once('@').map_or(image, |(tag, _digest)| tag);
    [image, tag].map(familiar).contains(&familiar(name))
}

/// Returns the short name of a reference, without tag and digest. Returns any other text unchanged.
pub fn familiar_name(text: &str) -> String {
    Reference::parse_normalized(text).map_or_else(|_| text.to_owned(), |reference| reference.familiar_name())
}

/// Returns the short form of a reference with a tag, without its digest. Returns any other text unchanged.
pub fn without_digest(text: &str) -> String {
    match Reference::parse_normalized(text) {
        Ok(reference) if reference.tag.is_some() => Reference { digest: None, ..reference }.familiar(),
        Ok(_) | Err(_) => text.to_owned(),
    }
}

/// Splits off the registry. The first component is one only if it cannot be a namespace of Docker Hub.
fn split_registry(text: &str) -> (&str, &str) {
    let is_registry = |first: &str| {
        first.contains(['.', ':'])
            || first == "localhost"
            || first.bytes().any(|byte| byte.is_ascii_uppercase())
    };
    match text.split_once('/') {
        Some(("index.docker.io", rest)) => (DEFAULT_REGISTRY, rest),
        Some((first, rest)) if is_registry(first) => (first, rest),
        Some(_) | None => (DEFAULT_REGISTRY, text),
    }
}

fn check_name(registry: &str, repository: &str) -> Result<(), Error> {
    if repository.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return Err(Error::Uppercase(repository.to_owned()));
    }
    if !is_registry(registry) || !repository.split('/').all(is_component) {
        return Err(Error::Format);
    }
    if repository.len() > NAME_LENGTH_MAX {
        return Err(Error::TooLong);
    }
    Ok(())
}

fn is_registry(text: &str) -> bool {
    let (host, port) = match text.strip_prefix('[') {
        Some(rest) => {
            let Some((address, rest)) = rest.split_once(']') else { return false };
            if address.parse::<std::net::Ipv6Addr>().is_err() {
                return false;
            }
            match rest.strip_prefix(':') {
                Some(port) => return is_port(port),
                None => return rest.is_empty(),
            }
        }
        None => match text.split_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (text, None),
        },
    };
    let is_label = |label: &str| {
        let bytes = label.as_bytes();
        let edges = bytes.first().zip(bytes.last());
        edges.is_some_and(|(first, last)| first.is_ascii_alphanumeric() && last.is_ascii_alphanumeric())
            && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'-')
    };
    host.split('.').all(is_label) && port.is_none_or(is_port)
}

fn is_port(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) && text.parse::<u16>().is_ok()
}

/// Returns `true` for lower-case letters and digits, separated by `.`, `_`, `__` or any number of `-`.
fn is_component(text: &str) -> bool {
    let is_word = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let bytes = text.as_bytes();
    let edges = bytes.first().zip(bytes.last());
    if !edges.is_some_and(|(first, last)| is_word(*first) && is_word(*last)) {
        return false;
    }
    let mut separators = bytes.split(|byte| is_word(*byte)).filter(|run| !run.is_empty());
    separators.all(|run| matches!(run, b"." | b"_" | b"__") || run.iter().all(|byte| *byte == b'-'))
}

fn is_tag(text: &str) -> bool {
    let is_word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    let bytes = text.as_bytes();
    bytes.len() <= TAG_LENGTH_MAX
        && bytes.first().is_some_and(|first| is_word(*first))
        && bytes.iter().all(|byte| is_word(*byte) || matches!(byte, b'.' | b'-'))
}

fn parse_digest(text: &str) -> Result<Digest, Error> {
    text.parse().map_err(|error| match error {
        crate::digest::ParseError::Malformed(_) => Error::Format,
        crate::digest::ParseError::Unsupported(_) => Error::DigestAlgorithm,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn check(text: &str, complete: &str, familiar: &str) {
        let parsed: Reference = text.parse().unwrap_or_else(|error| panic!("{text}: {error}"));

        assert_eq!(parsed.to_string(), complete, "{text}");
        assert_eq!(parsed.familiar(), familiar, "{text}");
        assert_eq!(complete.parse(), Ok(parsed), "{text}");
    }

    #[test]
    fn short_names_are_normalized_and_shortened_again() {
        let digest = format!("sha256:{}", "ab".repeat(32));
        let pinned = format!("docker.io/library/nginx:1@{digest}");
        let untagged = format!("docker.io/library/nginx@{digest}");
        check("nginx", "docker.io/library/nginx:latest", "nginx:latest");
        check("nginx:1.25-alpine", "docker.io/library/nginx:1.25-alpine", "nginx:1.25-alpine");
        check("drover/whoami", "docker.io/drover/whoami:latest", "drover/whoami:latest");
        check("index.docker.io/nginx", "docker.io/library/nginx:latest", "nginx:latest");
        check("docker.io/nginx", "docker.io/library/nginx:latest", "nginx:latest");
        check("localhost/web", "localhost/web:latest", "localhost/web:latest");
        check("localhost:5000/a/b:v1", "localhost:5000/a/b:v1", "localhost:5000/a/b:v1");
        check("127.0.0.1:5000/web", "127.0.0.1:5000/web:latest", "127.0.0.1:5000/web:latest");
        check("[::1]:5000/web", "[::1]:5000/web:latest", "[::1]:5000/web:latest");
        check("Registry.Example/web", "Registry.Example/web:latest", "Registry.Example/web:latest");
        check("registry/web", "docker.io/registry/web:latest", "registry/web:latest");
        check("registry.example:80", "docker.io/library/registry.example:80", "registry.example:80");
        check("a__b/c---d.e_f", "docker.io/a__b/c---d.e_f:latest", "a__b/c---d.e_f:latest");
        check("docker.io/library/a/b", "docker.io/library/a/b:latest", "library/a/b:latest");
        check(&format!("nginx:1@{digest}"), &pinned, &format!("nginx:1@{digest}"));
        check(&format!("nginx@{digest}"), &untagged, &format!("nginx@{digest}"));
    }

    fn refuse(text: &str, expected: Error) {
        assert_eq!(text.parse::<Reference>(), Err(expected), "{text}");
    }

    #[test]
    fn invalid_references_are_refused_with_docker_messages() {
        for text in [
            "",
            ":",
            "@",
            "nginx:",
            "nginx@",
            "/nginx",
            "nginx/",
            "a//b",
            "-a",
            "a-",
            "a___b",
            "a..b",
            "a._b",
            "nginx:-x",
            "nginx:a b",
            "ngi nx",
            "nginx@sha256:12",
            "https://x/y",
            "x.y:port/z",
            "x.y:99999/z",
            "-x.y/z",
            "[::1/web",
            "[nope]/web",
            "a:b:c",
            "nginx:tag/more",
            "ümlaut",
        ] {
            refuse(text, Error::Format);
        }
        refuse(&format!("nginx:{}", "t".repeat(129)), Error::Format);
        refuse("Nginx", Error::Uppercase("library/Nginx".into()));
        refuse("localhost:5000/Web", Error::Uppercase("Web".into()));
        refuse(&"ab".repeat(32), Error::LooksLikeId("ab".repeat(32)));
        refuse("https://x/Y", Error::Uppercase("/x/Y".into()));
        refuse(&format!("registry.example/{}", "b".repeat(256)), Error::TooLong);
        refuse("nginx@blake3:00", Error::DigestAlgorithm);
        assert_eq!(
            "Nginx".parse::<Reference>().unwrap_err().to_string(),
            "invalid reference format: repository name (library/Nginx) must be lowercase"
        );
    }

    #[test]
    fn default_tag_is_only_for_bare_names() {
        let digest = format!("sha256:{}", "ab".repeat(32));
        for (text, is_name_only, name) in [
            ("nginx", true, "docker.io/library/nginx"),
            ("localhost:5000/web", true, "localhost:5000/web"),
            ("nginx:1", false, "docker.io/library/nginx"),
            (&format!("nginx@{digest}"), false, "docker.io/library/nginx"),
        ] {
            let reference = Reference::parse_normalized(text).unwrap();

            assert_eq!((reference.is_name_only(), reference.name().as_str()), (is_name_only, name), "{text}");
            assert_eq!(reference.familiar(), text);
        }
    }

    #[test]
    fn texts_are_shortened_for_lists() {
        let digest = format!("sha256:{}", "ab".repeat(32));

        assert_eq!(familiar("docker.io/library/nginx"), "nginx:latest");
        assert_eq!(familiar("<none>"), "<none>");
        assert_eq!(familiar_name("localhost:5000/web"), "localhost:5000/web");
        assert_eq!(familiar_name("localhost:5000/web:1"), "localhost:5000/web");
        assert_eq!(familiar_name("<none>"), "<none>");
        assert_eq!(without_digest(&format!("localhost:5000/web:1@{digest}")), "localhost:5000/web:1");
        assert_eq!(without_digest("docker.io/library/nginx:1"), "nginx:1");
        for text in ["nginx", "nginx:1", "<none>", &format!("nginx@{digest}")] {
            assert_eq!(without_digest(text), text);
        }
    }

    /// The productions of the grammar in the documentation of `distribution/reference`, with bounded repetitions. A
    /// domain has a dot here, because `host/web` is a name on Docker Hub.
    const DOMAIN: &str =
        r"([a-zA-Z0-9]|[a-zA-Z0-9][a-zA-Z0-9-]{0,5}[a-zA-Z0-9])(\.[a-z0-9]{1,5}){1,3}(:[1-9][0-9]{0,3})?";
    const PATH: &str =
        r"[a-z0-9]{1,5}(([_.]|__|-{1,4})[a-z0-9]{1,3}){0,3}(/[a-z0-9]{1,5}([_.][a-z0-9]{1,3}){0,2}){0,3}";
    const TAG: &str = r"[a-zA-Z0-9_][a-zA-Z0-9_.-]{0,127}";

    proptest! {
        #[test]
        fn input_generated_from_the_grammar_is_parsed(
            domain in DOMAIN, path in PATH, tag in proptest::option::of(TAG), digest in proptest::option::of("[0-9a-f]{64}")
        ) {
            let mut text = format!("{domain}/{path}");
            text.extend(tag.iter().map(|tag| format!(":{tag}")));
            text.extend(digest.iter().map(|digest| format!("@sha256:{digest}")));

            let reference = Reference::parse_normalized(&text).unwrap();

            prop_assert_eq!(reference.registry(), domain);
            prop_assert_eq!(reference.repository(), path);
            prop_assert_eq!(reference.tag(), tag.as_deref());
            prop_assert_eq!(reference.digest().map(|digest| digest.hex()), digest);
            prop_assert_eq!(reference.to_string(), text);
        }

        #[test]
        fn any_text_is_parsed_or_refused_without_panic(text in "\\PC{0,80}") {
            let _ = text.parse::<Reference>();
        }

        #[test]
        fn parsed_reference_round_trips(text in "([A-Za-z0-9.-]{1,8}(:[0-9]{1,4})?/)?[a-z0-9._/-]{1,20}(:[a-z.]{1,4})?") {
            if let Ok(parsed) = text.parse::<Reference>() {
                prop_assert_eq!(parsed.to_string().parse::<Reference>(), Ok(parsed.clone()));
                prop_assert_eq!(parsed.familiar().parse::<Reference>(), Ok(parsed));
            }
        }
    }
}
