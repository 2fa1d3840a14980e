//! The images of services, and the nodes that keep copies of them.

use std::collections::{BTreeMap, BTreeSet};

use image_reference::{Digest, Reference};

use crate::id::bits_of_name;
use crate::{
    EndCause, KeptImageId, Meta, Mount, MountKind, NodeId, ServiceId, TaskSpec, TaskTemplateId, Version,
};

/// The repository that every daemon installs itself.
const EMBEDDED_REPOSITORY: &str = "docker.io/drover/whoami";

/// An image that services need. Written by: `scheduler`, unless a field names another writer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptImage {
    pub id: KeptImageId,
    pub meta: Meta,
    /// The complete reference, with a digest if the specs have one; or the id by which they name the image.
    pub name: String,
    /// One of the services that need the image. Keepers are chosen by its placement.
    pub service: ServiceId,
    /// The last resolutions of a name without a digest, by canonical architecture. Written by: `control`.
    pub resolved: BTreeMap<String, ResolvedImage>,
    /// A log index that rises whenever keepers have to fetch again. Reports on an earlier request are ignored.
    pub requested_at: Version,
    /// The states are written by: `dispatcher`.
    pub keepers: BTreeMap<NodeId, KeeperState>,
    /// The names of the nodes that last held the image; empty if none ever did. Written by: `dispatcher` and `control`.
    pub last_holders: Vec<String>,
    /// Set if a keeper knows the image from a registry outside of the cluster. Written by: `dispatcher`.
    pub is_in_registry: bool,
    /// The keepers that cannot run their copy, since it is for another platform. Written by: `dispatcher`.
    pub foreign_holders: BTreeSet<NodeId>,
    /// The templates with a mount source whose placeholders expand to this name.
    pub expanded_from: BTreeSet<TaskTemplateId>,
}

/// The image that a tag meant when a node resolved it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResolvedImage {
    /// The id of the image, or the digest of its manifest.
    pub image: Digest,
    /// In a report, the log index that the node had read before. In the log, the lowest one that may replace the image.
    pub based_on: Version,
}

/// The state of the copy on one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeeperState {
    Wanted,
    Held,
    /// The last attempt has failed as a task would. The node keeps trying.
    Failed {
        message: String,
        cause: EndCause,
    },
}

impl KeeperState {
    /// Returns `true` if the last attempt has failed.
    pub fn is_failed(&self) -> bool {
        matches!(self, Self::Failed { .. })
    }

    /// Returns `true` if the states differ at most in their messages, which can change with each attempt.
    pub fn is_equivalent(&self, other: &Self) -> bool {
        if let (Self::Failed { cause, .. }, Self::Failed { cause: other, .. }) = (self, other) {
            return cause == other;
        }
        self == other
    }
}

impl TaskSpec {
    /// Returns the mounts of images whose sources have placeholders.
    pub fn image_patterns(&self) -> impl Iterator<Item = &Mount> {
        let mounts = self.container.mounts.iter();
        mounts.filter(|mount| matches!(mount.kind, MountKind::Image { .. }) && mount.source.contains("{{"))
    }
}

impl KeptImageId {
    /// Returns the id for an image as a spec names it, or `None` if no copies are made of it.
    pub fn of_image(image: &str) -> Option<Self> {
        Some(Self::from_bits(bits_of_name(&complete_name(image)?)))
    }
}

impl KeptImage {
    /// The number of nodes that keep an image.
    pub const COPIES: usize = 2;

    /// Creates the object for an image as a spec names it, without keepers; `None` if no copies are made of it.
    pub fn new(image: &str, service: ServiceId) -> Option<Self> {
        Some(Self {
            id: KeptImageId::of_image(image)?,
            meta: Meta::default(),
            name: complete_name(image)?,
            service,
            resolved: BTreeMap::new(),
            requested_at: Version(0),
            keepers: BTreeMap::new(),
            last_holders: Vec::new(),
            is_in_registry: false,
            foreign_holders: BTreeSet::new(),
            expanded_from: BTreeSet::new(),
        })
    }

    /// Returns the keepers that have reported the image, including those that are down.
    pub fn holders(&self) -> impl Iterator<Item = NodeId> {
        self.keepers.iter().filter(|(_, state)| **state == KeeperState::Held).map(|(node, _)| *node)
    }

    /// Returns `true` if no keeper holds the image, or has yet to report.
    pub fn has_failed(&self) -> bool {
        self.keepers.values().all(KeeperState::is_failed)
    }

    /// Returns the image without its keepers, and with a bounded size: each node may be a holder of a short id.
    pub fn without_keepers(&self) -> Self {
        let last_holders = self.last_holders.iter().take(4 * Self::COPIES).cloned().collect();
        Self { keepers: BTreeMap::new(), foreign_holders: BTreeSet::new(), last_holders, ..self.clone() }
    }

    /// Returns `true` if the name has a digest, so that its meaning cannot change.
    pub fn is_pinned(&self) -> bool {
        self.name.contains('@') || self.name.starts_with("sha256:")
    }

    /// Returns `true` if a name has the form of an image id, which may be abbreviated.
    pub fn is_id(name: &str) -> bool {
        let (hex, length_min) =
            name.strip_prefix("sha256:").map_or((name, format::SHORT_ID_LENGTH), |hex| (hex, 1));
        hex.len() >= length_min && hex.bytes().all(|byte| byte.is_ascii_hexdigit())
    }

    /// Parses an image id that is not abbreviated.
    pub fn full_id(name: &str) -> Option<Digest> {
        Digest::from_hex(name.strip_prefix("sha256:").unwrap_or(name))
    }

    /// Returns `false` for an abbreviated id, which each node looks up among its own images.
    pub fn can_be_copied(&self) -> bool {
        !Self::is_id(&self.name) || Self::full_id(&self.name).is_some()
    }

    /// Lets the keepers that have failed try again.
    pub fn retry_failed(&mut self) {
        if self.keepers.values().any(KeeperState::is_failed) {
            self.requested_at.0 += 1;
            let failed = self.keepers.values_mut().filter(|state| state.is_failed());
            failed.for_each(|state| *state = KeeperState::Wanted);
        }
    }

    /// Records what the node named `holder` has resolved and fetched, and lets the keepers fetch it. Returns `false`
    /// if a later resolution is recorded, or the same image, which then outranks the pulls that began earlier.
    pub fn record_resolution(&mut self, architecture: &str, resolved: ResolvedImage, holder: String) -> bool {
        if let Some(last) = self.resolved.get_mut(architecture)
            && (last.image == resolved.image || last.based_on > resolved.based_on)
        {
            last.based_on = last.based_on.max(resolved.based_on);
            return false;
        }
        self.resolved.insert(architecture.to_owned(), resolved);
        self.requested_at.0 += 1;
        self.keepers.values_mut().for_each(|state| *state = KeeperState::Wanted);
        self.last_holders = vec![holder];
        self.is_in_registry = false;
        true
    }
}

/// Returns `None` for the embedded image, and for text that is no id or reference, such as a source with placeholders.
fn complete_name(image: &str) -> Option<String> {
    if KeptImage::is_id(image) {
        return Some(KeptImage::full_id(image).map_or_else(|| image.to_owned(), |id| id.to_string()));
    }
    let reference: Reference = image.parse().ok()?;
    (reference.name() != EMBEDDED_REPOSITORY).then(|| reference.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_nodes_can_fetch_are_kept() {
        for image in ["drover/whoami", "files:{{.Task.Slot}}", ""] {
            assert_eq!(KeptImageId::of_image(image), None, "{image}");
        }
        let hex = "1".repeat(64);
        assert_eq!(complete_name(&hex), Some(format!("sha256:{hex}")));
        assert_eq!(complete_name("0123456789ab").as_deref(), Some("0123456789ab"));
        assert_eq!(complete_name("db").as_deref(), Some("docker.io/library/db:latest"));
    }

    #[test]
    fn only_a_later_resolution_to_another_image_is_recorded() {
        let mut kept = KeptImage::new("shop:1", ServiceId::from_bits(1)).unwrap();

        for (image, index, is_recorded) in
            [(b"a", 5, true), (b"a", 6, false), (b"b", 5, false), (b"b", 7, true)]
        {
            kept.keepers.insert(NodeId::from_bits(1), KeeperState::Held);
            let resolved = ResolvedImage { image: Digest::of(image), based_on: Version(index) };

            assert_eq!(kept.record_resolution("amd64", resolved, "w1".into()), is_recorded);
            assert_eq!(kept.holders().next().is_none(), is_recorded);
        }
    }
}
