//! The decision which digest an image gets in an update.

use image_reference::{Digest, Reference, familiar, without_digest};
use model::{Platform, TagTarget};

use crate::ApiError;

/// The properties of an update that apply to all its images.
pub(super) struct Update {
    pub is_forced: bool,
    /// The platforms of the placement; none means any.
    pub platforms: Vec<Platform>,
}

/// The way in which an image gets its digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pinning {
    /// The tag is resolved as for `/distribution`.
    Resolve,
    /// The image of the cluster's tag replaces the pinned one, if that came from a node.
    Renew { pinned: Digest, rebuilt: Digest },
}

impl Update {
    /// Returns `None` if an image is stored as requested. `targets` are the images of its tag in the cluster.
    pub(super) fn decide(&self, current: &str, requested: &str, targets: &[TagTarget]) -> Option<Pinning> {
        let pinned = current.parse::<Reference>().ok()?.digest()?;
        tag_of(requested)?;
        if !requested.contains('@') {
            return Some(Pinning::Resolve);
        }
        if !self.is_forced || requested != current || targets.iter().any(|target| target.image == pinned) {
            return None;
        }
        let rebuilt = targets.iter().rfind(|target| self.allows(&target.architecture))?.image;
        Some(Pinning::Renew { pinned, rebuilt })
    }

    fn allows(&self, architecture: &str) -> bool {
        let mut allowed = self.platforms.iter().map(|it| Platform::canonical_architecture(&it.architecture));
        self.platforms.is_empty() || allowed.any(|allowed| allowed.is_empty() || allowed == architecture)
    }
}

/// Returns the image to store, and a warning if no digest was found.
pub(super) fn conclude(
    current: &str,
    requested: &str,
    digest: Result<&str, &ApiError>,
) -> (String, Option<String>) {
    let (name, is_same_tag) = (familiar(&without_digest(requested)), tag_of(current) == tag_of(requested));
    match digest {
        // Another spelling of the same image would replace the tasks.
        Ok(digest) if is_same_tag && current.ends_with(digest) => (current.to_owned(), None),
        Ok(digest) => (format!("{name}@{digest}"), None),
        Err(error) => {
            let (stored, effect) = if requested == current {
                (
                    current,
                    format!(
                        "the service keeps {current}, which cannot be found; --image {name} takes the tag's new image"
                    ),
                )
            } else if is_same_tag {
                (current, format!("the service keeps {current}, since its tag cannot be resolved"))
            } else {
                (requested, format!("{name} cannot be resolved, so the service is no longer pinned"))
            };
            (stored.to_owned(), Some(format!("{effect}: {}", error.message)))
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
    fn pinned_image_stays_pinned_and_is_renewed_only_by_force() {
        let renew = Some(Pinning::Renew { pinned: digest("a"), rebuilt: digest("b") });
        for (current, requested, is_forced, targets, expected) in [
            ("shop:1@a", "shop:1", false, "", Some(Pinning::Resolve)),
            ("shop:1@a", "other", false, "", Some(Pinning::Resolve)),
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

            let pinning = update.decide(&image(current), &image(requested), &images);

            assert_eq!(pinning, expected, "{current} {requested} {is_forced} {targets}");
        }
    }

    #[test]
    fn failure_keeps_only_the_digest_of_the_same_tag() {
        for (requested, found, expected) in [
            ("shop", Some("a"), "shop:latest@a"),
            ("shop", Some("b"), "shop:latest@b"),
            ("shop:latest@a", Some("b"), "shop:latest@b"),
            ("shop:2", Some("a"), "shop:2@a"),
            ("shop", None, "shop:latest@a"),
            ("shop:latest@a", None, "shop:latest@a"),
            ("shop:2", None, "shop:2"),
        ] {
            let answer = found.map(|word| digest(word).to_string()).ok_or_else(|| ApiError::internal("down"));

            let (stored, warning) = conclude(&image("shop:latest@a"), &image(requested), answer.as_deref());

            assert_eq!((stored, warning.is_some()), (image(expected), found.is_none()), "{requested}");
        }
    }
}
