//! The images on the hosts and in an outside registry. A later image has a greater digest.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use image_reference::Digest;
use model::TagCandidate;

use crate::host::HostId;

/// The tag that hosts build, and that no registry has.
pub const BUILT: &str = "docker.io/library/shop:1";
/// The tag in the outside registry.
pub const PUSHED: &str = "registry.example.com/api:1";

thread_local! {
    static CONTENT: RefCell<Content> = RefCell::default();
}

/// Runs a function on the images of the run.
pub fn with<T>(function: impl FnOnce(&mut Content) -> T) -> T {
    CONTENT.with_borrow_mut(function)
}

/// Returns the tag and the digest in a name, or `None` for the images of other workloads, which are always available.
pub fn parse(name: &str) -> Option<(&'static str, Option<Digest>)> {
    let (tag, digest) = name.split_once('@').unwrap_or((name, ""));
    Some(([BUILT, PUSHED].into_iter().find(|known| *known == tag)?, digest.parse().ok()))
}

#[derive(Default)]
pub struct Content {
    image_count: u8,
    pub copies: BTreeSet<(HostId, Digest)>,
    pub local_tags: BTreeMap<(HostId, &'static str), TagCandidate>,
    /// The last of these images has the tag [`PUSHED`].
    pub registry: BTreeSet<Digest>,
    pub is_registry_refusing: bool,
    /// For each tag, the latest image whose build or resolution a manager has acknowledged.
    pub acknowledged: BTreeMap<&'static str, Digest>,
}

impl Content {
    /// Creates an image with the tag [`BUILT`] on a host.
    pub fn build(&mut self, host: HostId) -> Digest {
        let digest = self.next_digest();
        self.copies.insert((host, digest));
        self.local_tags.insert((host, BUILT), TagCandidate { digest, is_from_registry: false });
        digest
    }

    /// Creates an image in the registry.
    pub fn push(&mut self) -> Digest {
        let digest = self.next_digest();
        self.registry.insert(digest);
        digest
    }

    /// Returns the answer of the registry for a tag.
    pub fn ask_registry(&self, tag: &str) -> Option<Digest> {
        self.registry.last().copied().filter(|_| tag == PUSHED && !self.is_registry_refusing)
    }

    /// Copies an image to a host. Returns `false` if neither a host nor the registry serves it.
    pub fn copy(&mut self, host: HostId, digest: Digest) -> bool {
        let is_served = self.copies.iter().any(|(_, copy)| *copy == digest)
            || (self.registry.contains(&digest) && !self.is_registry_refusing);
        self.copies.extend(is_served.then_some((host, digest)));
        is_served
    }

    /// Removes the copies that meet a condition, with their local tags.
    pub fn remove(&mut self, is_removed: impl Fn(HostId, Digest) -> bool) {
        self.copies.retain(|(host, digest)| !is_removed(*host, *digest));
        self.local_tags.retain(|(host, _), image| !is_removed(*host, image.digest));
    }

    pub fn acknowledge(&mut self, tag: &'static str, digest: Digest) {
        let latest = self.acknowledged.entry(tag).or_insert(digest);
        *latest = digest.max(*latest);
    }

    fn next_digest(&mut self) -> Digest {
        self.image_count += 1;
        Digest::from_bytes(&[self.image_count; 32]).expect("it has the length of SHA-256")
    }
}
