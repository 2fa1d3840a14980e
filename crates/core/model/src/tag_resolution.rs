//! The choice between the registry of a tag, the tag of the cluster, the last resolution and the tag of a node.

use image_reference::Digest;

use crate::{TagTarget, Version};

/// What the log says about a name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TagLookup {
    /// Those of its [`ImageTag`](crate::ImageTag).
    pub targets: Vec<TagTarget>,
    /// The image that the name has last meant for services, on the architecture of the lookup.
    pub resolved: Option<Digest>,
    /// `true` if a service uses the name without a digest, so that resolutions are recorded.
    pub is_kept: bool,
    /// The names of the nodes that were last known to have the image.
    pub holders: Vec<String>,
    /// The index of the log.
    pub version: Version,
}

/// An image that a name may mean.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TagCandidate {
    /// The id of the image.
    pub digest: Digest,
    pub is_from_registry: bool,
}

/// The purpose for which a name is resolved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TagUse {
    /// The digest for the spec of a service.
    Pin,
    /// A task, or the copy of a keeper.
    Task,
    /// The pull of a user.
    Pull,
}

/// Where the image of a tag comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TagSource {
    /// No registry is asked.
    Nodes(TagCandidate),
    /// The registry, or the fallback if that fails or, for a task, [`TagLookup::is_outdated`].
    Registry { fallback: Option<TagCandidate> },
}

impl TagLookup {
    /// Returns the image of the cluster's tag for an architecture, or else the one that was assigned last.
    pub fn target(&self, architecture: &str) -> Option<&TagTarget> {
        self.targets.iter().find(|target| target.architecture == architecture).or(self.targets.last())
    }

    /// Returns `true` if no task gets this answer of the registry, since a later build has run.
    pub fn is_outdated(&self, answer: Digest, architecture: &str) -> bool {
        self.targets.iter().any(|it| it.architecture == architecture && it.has_run && it.supersedes(answer))
    }

    /// Returns `true` if a task that takes this image instead of the registry's has to record that.
    pub fn is_first_run(&self, image: Digest, architecture: &str) -> bool {
        let target = self.targets.iter().find(|it| it.architecture == architecture && it.image == image);
        self.is_kept
            && target.is_some_and(|it| {
                let is_latest = self.resolved.is_none_or(|last| last == image || it.supersedes(last));
                it.superseded.is_some() && !it.has_run && is_latest
            })
    }

    /// Decides where a node of this architecture gets the image. `own` has the name on that node.
    pub fn source(&self, purpose: TagUse, own: Option<TagCandidate>, architecture: &str) -> TagSource {
        // All managers pin the same image, whatever their architecture.
        let target = if purpose == TagUse::Pin { self.targets.last() } else { self.target(architecture) };
        let tagged =
            target.map(|it| TagCandidate { digest: it.image, is_from_registry: it.is_from_registry });
        let is_built = |image: &TagCandidate| !image.is_from_registry;
        let hides_registry = own.as_ref().is_some_and(is_built) && tagged.as_ref().is_none_or(is_built);
        // A command that moves the tag also moves the resolution, so one that differs was recorded later. A builder
        // follows it only if the registry is known to have moved on.
        let later = self.resolved.filter(|digest| {
            target.is_none_or(|it| {
                let has_moved = it.superseded.is_some_and(|old| old != *digest);
                it.image != *digest && (has_moved || !hides_registry)
            })
        });
        let latest = later.map(|digest| TagCandidate { digest, is_from_registry: true }).or(tagged).or(own);
        let (image, skips_registry) = match purpose {
            // An earlier pull does not replace the answer of the registry, where the tag may have moved.
            TagUse::Pin => (tagged.or(own).filter(is_built), hides_registry),
            TagUse::Task => (latest, hides_registry),
            // The pull of a name that the node has asks whether the tag has moved, which no earlier pull can answer.
            TagUse::Pull if own.is_some() => (tagged.filter(is_built), false),
            TagUse::Pull => (latest, false),
        };
        image.filter(|_| skips_registry).map_or(TagSource::Registry { fallback: image }, TagSource::Nodes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;

    /// Images in upper case are from the registry.
    fn image(name: &str) -> Option<TagCandidate> {
        let is_from_registry = name.contains(char::is_uppercase);
        (!name.is_empty()).then(|| TagCandidate { digest: Digest::of(name.as_bytes()), is_from_registry })
    }

    fn target(architecture: &str, name: &str) -> Option<TagTarget> {
        let TagCandidate { digest, is_from_registry } = image(name)?;
        let architecture = architecture.to_owned();
        Some(TagTarget {
            architecture,
            image: digest,
            nodes: Vec::new(),
            tagged_at: Timestamp(0),
            is_from_registry,
            superseded: None,
            has_run: false,
        })
    }

    /// `?` asks the registry first.
    fn source(text: &str) -> TagSource {
        match text.strip_prefix('?') {
            Some(name) => TagSource::Registry { fallback: image(name) },
            None => TagSource::Nodes(image(text).expect("the table names an image")),
        }
    }

    #[test]
    fn fallback_is_the_latest_meaning_of_a_name() {
        for (own, tagged, resolved, expected) in [
            ("", "", "", ["?", "?", "?"]),
            ("a", "", "", ["a", "a", "?"]),
            ("A", "", "", ["?", "?A", "?"]),
            ("", "b", "", ["?b", "?b", "?b"]),
            ("", "B", "", ["?", "?B", "?B"]),
            ("a", "b", "", ["b", "b", "?b"]),
            ("a", "B", "", ["?", "?B", "?"]),
            ("A", "b", "b", ["?b", "?b", "?b"]),
            ("A", "B", "C", ["?", "?C", "?"]),
            ("", "B", "C", ["?", "?C", "?C"]),
            ("a", "", "C", ["a", "C", "?"]),
            ("a", "b", "C", ["b", "b", "?b"]),
        ] {
            let lookup = TagLookup {
                targets: Vec::from_iter(target("amd64", tagged)),
                resolved: image(resolved).map(|it| it.digest),
                ..TagLookup::default()
            };

            let sources = [TagUse::Pin, TagUse::Task, TagUse::Pull]
                .map(|purpose| lookup.source(purpose, image(own), "amd64"));

            assert_eq!(sources, expected.map(source), "{own:?} {tagged:?} {resolved:?}");
        }
    }

    #[test]
    fn superseded_image_never_takes_a_builder_back() {
        for (own, resolved, expected, is_first_run) in [
            ("b", "", "b", true),
            ("b", "b", "b", true),
            ("b", "A", "b", true),
            ("b", "C", "C", false),
            ("", "A", "?A", true),
        ] {
            let mut build = target("amd64", "b").unwrap();
            build.succeed(target("amd64", "A").as_ref(), None);
            let lookup = TagLookup {
                targets: vec![build],
                resolved: image(resolved).map(|it| it.digest),
                is_kept: true,
                ..TagLookup::default()
            };

            assert_eq!(
                lookup.source(TagUse::Task, image(own), "amd64"),
                source(expected),
                "{own} {resolved}"
            );
            assert_eq!(lookup.is_first_run(Digest::of(b"b"), "amd64"), is_first_run, "{resolved}");
        }
    }

    #[test]
    fn task_gets_the_image_of_its_architecture() {
        let lookup = TagLookup {
            targets: target("amd64", "a").into_iter().chain(target("arm64", "b")).collect(),
            ..TagLookup::default()
        };

        assert_eq!(lookup.source(TagUse::Task, None, "amd64"), source("?a"));
        assert_eq!(lookup.source(TagUse::Pin, None, "amd64"), source("?b"));
    }
}
