//! The volumes that are reported to the cluster.
//!
//! Managers store the report in the object of the node, which must stay below 256 KiB. A bound copy that is not reported
//! counts as lost. So a volume is admitted once and then stays, and a part of the room is reserved for those of tasks.

use std::collections::BTreeSet;

use model::{NodeVolume, VolumeId, VolumeInventory};
use tokio::sync::watch;

/// The size up to which any volume is admitted: 2,000 names of 24 characters.
const ORDINARY_BYTES_MAX: usize = 160 << 10;
/// The size up to which required volumes are admitted.
const REQUIRED_BYTES_MAX: usize = 208 << 10;
/// The encoded size of a volume, except its name, which is sent twice.
const VOLUME_BYTES: usize = 32;

/// How important it is that a volume is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Priority {
    Ordinary,
    /// A replica may be bound to it.
    Required,
}

/// The publisher of a [`VolumeInventory`].
#[derive(Debug, Default)]
pub(crate) struct Inventory {
    sender: watch::Sender<VolumeInventory>,
    admitted: BTreeSet<String>,
    size_bytes: usize,
}

impl Inventory {
    pub(crate) fn subscribe(&self) -> watch::Receiver<VolumeInventory> {
        self.sender.subscribe()
    }

    pub(crate) fn is_admitted(&self, name: &str) -> bool {
        self.admitted.contains(name)
    }

    pub(crate) fn has_room(&self, name: &str, priority: Priority) -> bool {
        let bytes_max = match priority {
            Priority::Ordinary => ORDINARY_BYTES_MAX,
            Priority::Required => REQUIRED_BYTES_MAX,
        };
        self.size_bytes + size_bytes(name) <= bytes_max
    }

    /// Admits a volume if there is room.
    pub(crate) fn admit(&mut self, name: &str, priority: Priority) {
        if self.has_room(name, priority) && self.admitted.insert(name.to_owned()) {
            self.size_bytes += size_bytes(name);
        }
    }

    /// Publishes the state of a volume, if it is admitted. `None` says that its content has vanished.
    pub(crate) fn publish(&self, name: &str, volume: Option<NodeVolume>) {
        if self.is_admitted(name) {
            self.sender.send_if_modified(|inventory| replace(&mut inventory.volumes, name, volume));
        }
    }

    /// Publishes that a volume is gone together with the tombstones, so that it never appears to be lost.
    pub(crate) fn remove(&mut self, name: &str, tombstones: &[VolumeId]) {
        if self.admitted.remove(name) {
            self.size_bytes -= size_bytes(name);
        }
        self.sender.send_if_modified(|VolumeInventory { volumes, removed }| {
            let previous = std::mem::replace(removed, tombstones.to_vec());
            replace(volumes, name, None) || previous != tombstones
        });
    }

    pub(crate) fn publish_tombstones(&self, tombstones: &[VolumeId]) {
        self.sender.send_modify(|inventory| inventory.removed = tombstones.to_vec());
    }
}

fn size_bytes(name: &str) -> usize {
    2 * name.len() + VOLUME_BYTES
}

/// Replaces the element with a name in a sorted list, and returns `true` if that is a change.
fn replace(volumes: &mut Vec<NodeVolume>, name: &str, volume: Option<NodeVolume>) -> bool {
    match (volumes.binary_search_by(|other| other.name.as_str().cmp(name)), volume) {
        (Ok(position), Some(volume)) if volumes[position] == volume => return false,
        (Ok(position), Some(volume)) => volumes[position] = volume,
        (Ok(position), None) => drop(volumes.remove(position)),
        (Err(position), Some(volume)) => volumes.insert(position, volume),
        (Err(_), None) => return false,
    }
    true
}
