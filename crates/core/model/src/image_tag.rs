//! The tags of the cluster: names that commands have given to images on any node.

use image_reference::Digest;

use crate::{ImageTagId, Meta, NodeId, Timestamp};

/// Precedes the stack in the names of its images. Any other name may be the base of another user's build, or the image
/// of a privileged container, which the cluster state does not show.
pub const STACK_IMAGE_PREFIX: &str = "localhost:5000/stacks/";

/// The images that a name means in the cluster. Written by: `control`; once by `content-tracker`, after format 4.
/// `scheduler` removes the targets without nodes once no service needs the name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageTag {
    /// [`ImageTagId::of_name`].
    pub id: ImageTagId,
    pub meta: Meta,
    /// A complete reference, such as `docker.io/library/shop:1`.
    pub name: String,
    /// One for each architecture. The last one was assigned last.
    pub targets: Vec<TagTarget>,
}

/// The image of a tag for one architecture.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagTarget {
    /// As images name it: `amd64`.
    pub architecture: String,
    /// The id of the image.
    pub image: Digest,
    /// Nodes on which the image has this name. The first one assigned it first.
    pub nodes: Vec<NodeId>,
    /// By the clock of the node, and only for display.
    pub tagged_at: Timestamp,
    /// `true` if the image was pulled from the repository of its name, or pushed to it.
    pub is_from_registry: bool,
    /// For a build, the id of the last image that the name was known to have in its registry before.
    pub superseded: Option<Digest>,
    /// `true` once a task has taken this build, or an earlier one, instead of the superseded image.
    pub has_run: bool,
}

/// What a command has done to a tag of its node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TagChange {
    /// The name means this image from now on.
    Assign(TagTarget),
    /// The node has this image under the name, which keeps its meaning if it has one.
    Offer(TagTarget),
    /// The node has pulled this image from the registry of the name; see [`ImageTag::effect_of`].
    Pull(TagTarget),
    /// The node no longer has the name.
    Withdraw,
}

impl ImageTagId {
    /// Returns the id of a complete reference.
    pub fn of_name(name: &str) -> Self {
        Self::from_bits(crate::id::bits_of_name(name))
    }
}

impl ImageTag {
    /// The maximum number of tags in a cluster.
    pub const COUNT_MAX: usize = 100_000;
    /// The maximum length of a name or an architecture. It exceeds that of any valid one.
    pub const NAME_BYTES_MAX: usize = 512;
    /// The number of architectures of a tag, and of nodes of each, that are recorded.
    pub const ENTRIES_MAX: usize = 16;

    /// Creates a tag without an image.
    pub fn new(name: &str) -> Self {
        Self {
            id: ImageTagId::of_name(name),
            meta: Meta::default(),
            name: name.to_owned(),
            targets: Vec::new(),
        }
    }

    /// Returns `true` if the tag means this image on some architecture.
    pub fn has_image(&self, image: Digest) -> bool {
        self.targets.iter().any(|target| target.image == image)
    }

    /// Turns a pull into an assignment, or into an offer if another node has a build that may be later.
    pub fn effect_of(&self, node: NodeId, change: &TagChange) -> TagChange {
        let TagChange::Pull(new) = change else { return change.clone() };
        let mut builds = self.targets.iter().filter(|old| new.replaces(old) && !old.is_from_registry);
        let may_be_earlier = builds.any(|build| {
            build.image != new.image
                && !build.nodes.contains(&node)
                && build.superseded.is_none_or(|image| image == new.image)
        });
        if may_be_earlier { TagChange::Offer(new.clone()) } else { TagChange::Assign(new.clone()) }
    }

    /// Applies the change of a node. The nodes in the change are ignored.
    pub fn apply(&mut self, node: NodeId, change: &TagChange) {
        let new = match change {
            TagChange::Withdraw => {
                self.targets.iter_mut().for_each(|target| target.nodes.retain(|other| *other != node));
                return;
            }
            TagChange::Pull(_) => return self.apply(node, &self.effect_of(node, change)),
            TagChange::Assign(new) => {
                self.assign(new);
                new
            }
            TagChange::Offer(new) => {
                if !self.targets.iter().any(|old| new.replaces(old)) {
                    self.targets.insert(0, TagTarget { nodes: Vec::new(), ..new.clone() });
                }
                new
            }
        };
        if self.targets.len() > Self::ENTRIES_MAX {
            self.targets.remove(0);
        }
        if let Some(target) = self.targets.iter_mut().find(|target| target.image == new.image)
            && !target.nodes.contains(&node)
            && target.nodes.len() < Self::ENTRIES_MAX
        {
            target.nodes.push(node);
        }
    }

    /// Removes the images that have this name on no node.
    pub fn remove_withdrawn(&mut self) {
        self.targets.retain(|target| !target.nodes.is_empty());
    }

    fn assign(&mut self, new: &TagTarget) {
        let same = self.targets.iter().find(|old| old.image == new.image);
        let (nodes, tagged_at) =
            same.map_or((Vec::new(), new.tagged_at), |old| (old.nodes.clone(), old.tagged_at));
        self.targets.retain(|old| !new.replaces(old));
        self.targets.push(TagTarget { nodes, tagged_at, ..new.clone() });
    }
}

impl TagTarget {
    /// Returns `true` if this build is known to be later than an image of the registry.
    pub fn supersedes(&self, image: Digest) -> bool {
        self.superseded == Some(image) && self.image != image
    }

    /// Records what this target supersedes, given the one before it and the last resolution of the name.
    pub fn succeed(&mut self, old: Option<&Self>, resolved: Option<Digest>) {
        let answer = resolved.filter(|image| old.is_none_or(|old| old.image != *image));
        let earlier = old.and_then(|old| old.is_from_registry.then_some(old.image).or(old.superseded));
        self.superseded = answer.or(earlier).filter(|_| !self.is_from_registry);
        self.has_run = old.is_some_and(|old| old.has_run && old.superseded == self.superseded);
    }

    fn replaces(&self, other: &Self) -> bool {
        self.architecture == other.architecture || self.image == other.image
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Images in upper case are for another architecture.
    fn target(image: &str, time: i64) -> TagTarget {
        TagTarget {
            architecture: if image.contains(char::is_uppercase) { "arm64" } else { "amd64" }.to_owned(),
            image: Digest::of(image.as_bytes()),
            nodes: Vec::new(),
            tagged_at: Timestamp(time),
            is_from_registry: false,
            superseded: None,
            has_run: false,
        }
    }

    #[test]
    fn tag_follows_the_order_of_commands_while_clocks_run_backwards() {
        // A node assigns (=), offers (?) or withdraws (-) an image.
        for (commands, expected) in [
            ("1=a 2=b", "b"),
            ("1=a 2=b 1=a", "a"),
            ("1=a 2?b", "a"),
            ("2?b", "b"),
            ("1=a 2=B", "a B"),
            ("1=a 2?B", "B a"),
            ("1=a 1-", ""),
            ("1=a 2=b 1-", "b"),
            ("1=a 2=b 2-", ""),
            ("1=a 2=a 2-", "a"),
            ("1=a 2?a 1-", "a"),
            ("1=a 2=a 1- 2-", ""),
        ] {
            let mut tag = ImageTag::new("docker.io/library/shop:1");

            for (step, command) in (0_i64..).zip(commands.split(' ')) {
                let change = match &command[1..2] {
                    "=" => TagChange::Assign(target(&command[2..], -step)),
                    "?" => TagChange::Offer(target(&command[2..], -step)),
                    _ => TagChange::Withdraw,
                };
                tag.apply(NodeId::from_bits(command[..1].parse().unwrap()), &change);
                tag.remove_withdrawn();
            }

            let expected = expected.split_whitespace().map(|image| Digest::of(image.as_bytes()));
            assert!(tag.targets.iter().map(|target| target.image).eq(expected), "{commands}");
        }
    }
}
