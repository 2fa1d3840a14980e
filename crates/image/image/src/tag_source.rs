//! The choice between the registry of a tag and the images that nodes have under that name.

use registry_client::{Digest, Reference};

use crate::error::{Error, ErrorKind};
use crate::inventory::TaggedImage;

/// What the nodes know about a tag.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct KnownTag {
    /// The image that has the name on this node.
    pub(crate) own: Option<TaggedImage>,
    /// The image that got the name last, on any node.
    pub(crate) newest: Option<TaggedImage>,
}

/// Where the image of a tag comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TagSource {
    /// No registry is asked.
    Nodes(TaggedImage),
    /// The registry, or the fallback if that fails.
    Registry { fallback: Option<TaggedImage> },
}

impl KnownTag {
    /// Returns the source for a task, which has to start also while its registry is down.
    pub(crate) fn source_for_task(self) -> TagSource {
        match (self.own, self.newest) {
            (Some(own), Some(newest)) if !own.is_from_registry && !newest.is_from_registry => {
                TagSource::Nodes(newest)
            }
            (_, fallback) => TagSource::Registry { fallback },
        }
    }

    /// Returns the source of the digest to which a service is pinned. An earlier pull does not replace the answer of
    /// the registry, where the tag may have moved.
    pub(crate) fn source_for_pinning(self) -> TagSource {
        match self.source_for_task() {
            nodes @ TagSource::Nodes(_) => nodes,
            TagSource::Registry { fallback } => {
                TagSource::Registry { fallback: fallback.filter(|image| !image.is_from_registry) }
            }
        }
    }

    /// Returns the image that a user's pull takes, with a warning, if the registry fails. The pull of a name that this
    /// node has asks whether the tag has moved, which no earlier pull can answer; quiet clients would hide a warning.
    pub(crate) fn fallback_for_pull(self) -> Option<TaggedImage> {
        self.newest.filter(|newest| self.own.is_none() || !newest.is_from_registry)
    }
}

/// Returns `true` if the error of a registry means that a tag is only a local name. Names without a registry belong to Docker Hub,
/// which denies access to repositories that do not exist, and which many hosts cannot reach.
pub(crate) fn lacks_tag(name: &Reference, error: &Error) -> bool {
    match error {
        Error::Registry(
            registry_client::Error::Unreachable { .. } | registry_client::Error::AccessDenied { .. },
        ) => name.registry() == "docker.io",
        error => error.kind() == ErrorKind::NotFound,
    }
}

/// Returns the tag of an image that a task has pulled from its registry. It follows earlier pulls, and ranks below the
/// tags that users have assigned, since its time is in seconds instead of milliseconds.
pub(crate) fn pulled_by_task(id: Digest, newest: Option<TaggedImage>, now_ms: u64) -> TaggedImage {
    let tagged_at_ms = match newest.filter(|newest| newest.is_from_registry) {
        Some(earlier) if earlier.id == id => earlier.tagged_at_ms,
        Some(earlier) => earlier.tagged_at_ms.saturating_add(1),
        None => now_ms / 1000,
    };
    TaggedImage { id, tagged_at_ms, is_from_registry: true }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_pull_replaces_the_registry_only_for_tasks_and_missing_images() {
        let built = TaggedImage { id: Digest::of(b"image"), tagged_at_ms: 1, is_from_registry: false };
        let (built, pulled) = (Some(built), Some(TaggedImage { is_from_registry: true, ..built }));
        let describe = |source| match source {
            TagSource::Nodes(_) => "nodes",
            TagSource::Registry { fallback: Some(_) } => "either",
            TagSource::Registry { fallback: None } => "registry",
        };

        for (own, newest, expected) in [
            (None, None, ["registry", "registry", "registry"]),
            (None, built, ["either", "either", "either"]),
            (None, pulled, ["either", "registry", "either"]),
            (built, built, ["nodes", "nodes", "either"]),
            (built, pulled, ["either", "registry", "registry"]),
            (pulled, built, ["either", "either", "either"]),
            (pulled, pulled, ["either", "registry", "registry"]),
        ] {
            let known = KnownTag { own, newest };

            let pull = TagSource::Registry { fallback: known.fallback_for_pull() };
            let sources = [known.source_for_task(), known.source_for_pinning(), pull];

            assert_eq!(sources.map(describe), expected, "{known:?}");
        }
    }
}
