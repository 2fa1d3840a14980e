//! The decision which digest an image gets in a forced update.

use image_reference::{Digest, Reference, familiar, without_digest};
use model::{Platform, TagTarget};

use crate::ApiError;

/// The properties of an update that apply to all its images.
pub(super) struct Update {
    pub is_forced: bool,
    /// The platforms of the placement; none means any.
    pub platforms: Vec<Platform>,
}

/// The image of the cluster's tag replaces the pinned one, if that came from a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Renewal {
    pub pinned: Digest,
    pub rebuilt: Digest,
}

impl Update {
    /// Returns `None` if an image is stored as requested. `targets` are the images of its tag in the cluster.
    pub(super) fn decide(&self, current: &str, requested: &str, targets: &[TagTarget]) -> Option<Renewal> {
        let pinned = current.parse::<Reference>().ok()?.digest()?;
        tag_of(requested)?;
        if !self.is_forced || requested != current || targets.iter().any(|target| target.image == pinned) {
            return None;
        }
        let rebuilt = targets.iter().rfind(|target| self.allows(&target.architecture))?.image;
        Some(Renewal { pinned, rebuilt })
    }

    fn allows(&self, architecture: &str) -> bool {
        let mut allowed = self.platforms.iter().map(|it| Platform::canonical_architecture(&it.architecture));
        self.platforms.is_empty() || allowed.any(|allowed| allowed.is_empty() || allowed == architecture)
    }
}

/// Returns the image to store, and a warning unless it keeps the digest of a registry.
pub(super) fn conclude(
    current: &str,
    rebuilt: Digest,
    is_from_node: Result<bool, ApiError>,
) -> (String, Option<String>) {
    let name = familiar(&without_digest(current));
    match is_from_node {
        Ok(false) => (current.to_owned(), None),
        Ok(true) => {
            let warning = format!("the forced update replaces {current} by the tag's new image {rebuilt}");
            (format!("{name}@{rebuilt}"), Some(warning))
        }
        Err(error) => {
            let warning = format!(
                "the service keeps {current}, which cannot be found; --image {name} takes the tag's new image: {}",
                error.message
            );
            (current.to_owned(), Some(warning))
        }
    }
}

/// Returns the complete name and tag of an image; `None` for an id, a template, or a digest without a tag.
pub(super) fn tag_of(image: &str) -> Option<String> {
    let id = image.strip_prefix("sha256:").unwrap_or(image);
    if id.len() >= 12 && id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    let reference = image.parse::<Reference>().ok()?;
    let tag = reference.tag()?;
    Some(format!("{}:{tag}", reference.name()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(word: &str) -> Digest {
        Digest::of(word.as_bytes())
    }

    /// Replaces the word after `@` by its digest.
    fn image(text: &str) -> String {
        text.split_once('@')
            .map_or_else(|| text.to_owned(), |(name, word)| format!("{name}@{}", digest(word)))
    }

    fn target(word: &str) -> TagTarget {
        TagTarget {
            architecture: if word == "arm" { "arm64" } else { "amd64" }.to_owned(),
            image: digest(word),
            nodes: Vec::new(),
            tagged_at: model::Timestamp(0),
            is_from_registry: false,
        }
    }

    #[test]
    fn pinned_image_is_renewed_only_by_force() {
        let renew = Some(Renewal { pinned: digest("a"), rebuilt: digest("b") });
        for (current, requested, is_forced, targets, expected) in [
            ("shop:1@a", "shop:1", true, "b", None),
            ("shop:1@a", "other", true, "b", None),
            ("shop:1@a", "0123456789ab", false, "", None),
            ("shop:1@a", "shop:{{.Task.Slot}}", false, "", None),
            ("shop:1", "shop:2", true, "b", None),
            ("shop:1@a", "shop:1@a", false, "b", None),
            ("shop:1@a", "shop:1@a", true, "b", renew),
            ("shop:1@a", "shop:1@a", true, "b arm", renew),
            ("shop:1@a", "shop:1@a", true, "arm", None),
            ("shop:1@a", "shop:1@a", true, "a", None),
            ("shop:1@a", "shop:1@a", true, "", None),
            ("shop:1@a", "shop:1@c", true, "b", None),
            ("shop@a", "shop@a", true, "b", None),
        ] {
            let platforms = vec![Platform { architecture: "x86_64".to_owned(), os: "linux".to_owned() }];
            let update = Update { is_forced, platforms };
            let images: Vec<_> = targets.split_whitespace().map(target).collect();

            let renewal = update.decide(&image(current), &image(requested), &images);

            assert_eq!(renewal, expected, "{current} {requested} {is_forced} {targets}");
        }
    }

    #[test]
    fn digest_is_never_replaced_without_a_warning() {
        for (is_from_node, expected, warns) in [
            (Ok(true), "shop:1@b", true),
            (Ok(false), "shop:1@a", false),
            (Err(ApiError::internal("down")), "shop:1@a", true),
        ] {
            let (stored, warning) = conclude(&image("shop:1@a"), digest("b"), is_from_node);

            assert_eq!((stored, warning.is_some()), (image(expected), warns));
        }
    }
}
