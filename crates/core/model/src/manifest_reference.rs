//! The image registry of the cluster: manifests in repositories, and tags.

use image_reference::{Digest, RepositoryName, Tag};

use crate::{ManifestReferenceId, Meta};

/// A name for a manifest in a repository: its digest, or a tag. The manifest itself is on the nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManifestReference {
    /// [`ManifestReferenceId::of_manifest`] or [`ManifestReferenceId::of_tag`], so that two objects never have the same
    /// name. Written by: `control`.
    pub id: ManifestReferenceId,
    pub meta: Meta,
    /// Written by: `control`.
    pub repository: RepositoryName,
    /// The manifest. Written by: `control`.
    pub digest: Digest,
    /// Written by: `control`.
    pub kind: ManifestReferenceKind,
}

/// The kind of a [`ManifestReference`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ManifestReferenceKind {
    /// The manifest by its digest.
    Manifest {
        /// The media type with which it was pushed.
        media_type: String,
        /// The manifest to which it refers, for example as its signature.
        subject: Option<Digest>,
        hints: ManifestHints,
    },
    Tag(Tag),
}

/// Optional facts about a manifest. Without them, the manifest is only kept longer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ManifestHints {
    /// `true` if it has lost a tag since it was last pushed.
    pub is_replaced: bool,
    /// The digest of its configuration, which is the id of its image.
    pub image: Option<Digest>,
    /// The name of the node that received it last; empty if unknown.
    pub pushed_to: String,
}

impl ManifestReference {
    /// The maximum number of manifests and tags in a registry. Each manager has all of them in its memory.
    pub const COUNT_MAX: usize = 100_000;

    /// Returns the tag, unless the manifest is named by its digest.
    pub fn tag(&self) -> Option<&Tag> {
        match &self.kind {
            ManifestReferenceKind::Tag(tag) => Some(tag),
            ManifestReferenceKind::Manifest { .. } => None,
        }
    }
}

impl ManifestReferenceId {
    /// Returns the id of a manifest in a repository.
    pub fn of_manifest(repository: &RepositoryName, digest: Digest) -> Self {
        Self::of_name(&format!("{repository}@{digest}"))
    }

    /// Returns the id of a tag in a repository.
    pub fn of_tag(repository: &RepositoryName, tag: &Tag) -> Self {
        Self::of_name(&format!("{repository}:{tag}"))
    }

    fn of_name(name: &str) -> Self {
        Self::from_bits(crate::id::bits_of_name(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_differ_by_repository_and_name() {
        let repository = |name: &str| name.parse::<RepositoryName>().unwrap();
        let tag = |name: &str| name.parse::<Tag>().unwrap();
        let digest = Digest::of(b"manifest");
        let ids = [
            ManifestReferenceId::of_tag(&repository("shop"), &tag("1")),
            ManifestReferenceId::of_tag(&repository("shop"), &tag("2")),
            ManifestReferenceId::of_tag(&repository("team/shop"), &tag("1")),
            ManifestReferenceId::of_manifest(&repository("shop"), digest),
            ManifestReferenceId::of_manifest(&repository("shop"), Digest::of(b"other")),
        ];

        assert_eq!(ids.iter().collect::<std::collections::BTreeSet<_>>().len(), ids.len());
        assert_eq!(ManifestReferenceId::of_tag(&repository("shop"), &tag("1")), ids[0]);
        assert_eq!(ids[0].to_string(), "30rze2k5e2nc4zy5s6fil4pey");
    }
}
