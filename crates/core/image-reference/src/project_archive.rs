//! The reserved names under which the files of a project are stored as images.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{Digest, Reference};

/// No registry can have this name (RFC 6761).
const REGISTRY: &str = "project.invalid";

/// The start of the image configuration of every archive. It has no architecture.
const CONFIG_PREFIX: &str = r#"{"projectArchive":""#;

/// A file or directory of a project, owned by a stack: `project.invalid/STACK@sha256:…`.
///
/// The digest is the id of an image with one or two layers. It covers the stack, and does not reveal the digests of these.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProjectArchive {
    reference: Reference,
    digest: Digest,
}

impl ProjectArchive {
    /// The name of the top-level entry with the files.
    pub const CONTENT: &str = "content";
    /// An upper bound for the size of the image configuration.
    pub const CONFIG_BYTES_MAX: u64 = 1024;

    /// Returns the archive of a stack with this id.
    pub fn new(stack: &str, digest: Digest) -> Self {
        Self { reference: repository(stack).by_digest(digest), digest }
    }

    /// Returns the archive of a stack whose tar file has this digest.
    pub fn of_layer(stack: &str, layer: Digest) -> Self {
        Self::of_layers(stack, &[layer])
    }

    /// Returns the archive of a stack with these layers, from the lowest to the topmost.
    pub fn of_layers(stack: &str, layers: &[Digest]) -> Self {
        Self::new(stack, Digest::of(config(&repository(stack), layers).as_bytes()))
    }

    /// Returns `None` for any other name.
    pub fn parse(text: &str) -> Option<Self> {
        Self::from_reference(&text.starts_with(REGISTRY).then(|| text.parse().ok())??)
    }

    /// Returns `None` for any other reference.
    pub fn from_reference(reference: &Reference) -> Option<Self> {
        let digest = reference.digest().filter(|_| reference.is_reserved())?;
        Some(Self { reference: reference.by_digest(digest), digest })
    }

    /// Returns the archive of which a document is the image configuration.
    pub fn from_config(document: &[u8]) -> Option<Self> {
        let rest = std::str::from_utf8(document.strip_prefix(CONFIG_PREFIX.as_bytes())?).ok()?;
        Self::parse(&format!("{}@{}", rest.split_once('"')?.0, Digest::of(document)))
    }

    /// Returns the image configuration, or `None` if the archive has other layers.
    pub fn config(&self, layers: &[Digest]) -> Option<Vec<u8>> {
        Some(config(&self.reference, layers).into_bytes()).filter(|config| Digest::of(config) == self.digest)
    }

    /// Returns the id of the image.
    pub fn digest(&self) -> Digest {
        self.digest
    }

    pub fn reference(&self) -> &Reference {
        &self.reference
    }

    /// Returns `true` if this stack owns the archive.
    pub fn belongs_to(&self, stack: &str) -> bool {
        self.reference.is_same_repository(&repository(stack))
    }
}

impl Reference {
    /// Returns `true` if only a [`ProjectArchive`] can have this name.
    pub fn is_reserved(&self) -> bool {
        self.registry() == REGISTRY
    }
}

/// A stack whose name is not valid in a reference is represented by the digest of that name.
fn repository(stack: &str) -> Reference {
    let parse = |path: &str| Reference::parse_normalized(&format!("{REGISTRY}/{path}"));
    parse(stack).ok().filter(|name| name.is_name_only() && !stack.contains('/')).unwrap_or_else(|| {
        parse(&format!("sha256/{}", Digest::of(stack.as_bytes()).hex())).expect("hex digits are a valid name")
    })
}

/// Specs contain the digest of this text, so it must never change.
fn config(repository: &Reference, layers: &[Digest]) -> String {
    let name = repository.name();
    let ids = Vec::from_iter(layers.iter().map(|layer| format!(r#""{layer}""#))).join(",");
    format!(r#"{CONFIG_PREFIX}{name}","os":"linux","rootfs":{{"type":"layers","diff_ids":[{ids}]}}}}"#)
}

impl fmt::Display for ProjectArchive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.reference, f)
    }
}

impl Serialize for ProjectArchive {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ProjectArchive {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(deserializer)?)
            .ok_or_else(|| serde::de::Error::custom("invalid name of a project archive"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn archive_belongs_to_one_stack_whatever_its_name() {
        let (stacks, layer) = (["shop", "Shop", "shop_", "shop:1", "a/b", ""], Digest::of(b"tar"));
        for stack in stacks {
            let archive = ProjectArchive::of_layer(stack, layer);

            assert_eq!(stacks.into_iter().filter(|it| archive.belongs_to(it)).collect::<Vec<_>>(), [stack]);
            assert_eq!(ProjectArchive::parse(&archive.to_string()).as_ref(), Some(&archive));
            assert_eq!(ProjectArchive::new("other", archive.digest()).config(&[layer]), None);
            assert_eq!(ProjectArchive::from_config(&archive.config(&[layer]).unwrap()), Some(archive));
        }
    }
}
