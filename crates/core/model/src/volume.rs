//! The volumes of a node, as it reports them.

use crate::VolumeId;

/// The named volumes of a node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct VolumeInventory {
    /// Sorted by name.
    pub volumes: Vec<NodeVolume>,
    /// The volumes that commands have removed lately. They tell a removal from a loss.
    pub removed: Vec<VolumeId>,
}

impl VolumeInventory {
    /// Returns the volume with this name.
    pub fn get(&self, name: &str) -> Option<&NodeVolume> {
        let position = self.volumes.binary_search_by(|volume| volume.name.as_str().cmp(name)).ok()?;
        self.volumes.get(position)
    }

    /// Returns the volumes whose files are on the node.
    pub fn local(&self) -> impl Iterator<Item = &NodeVolume> {
        self.volumes.iter().filter(|volume| volume.is_local())
    }
}

/// A named volume of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeVolume {
    pub name: String,
    /// Absent from descriptions that were stored in format 3 or lower.
    pub id: Option<VolumeId>,
    pub content: VolumeContent,
    /// The length of the stack in its label if the name is `STACK_…`, and otherwise 0. This keeps the report small.
    pub stack_length: u32,
}

impl NodeVolume {
    /// Returns a volume of which only the name is known.
    pub fn named(name: impl Into<String>) -> Self {
        Self { name: name.into(), id: None, content: VolumeContent::Files, stack_length: 0 }
    }

    /// Returns the stack that has created the volume, if its name starts with that.
    pub fn stack(&self) -> Option<&str> {
        self.name.get(..self.stack_length as usize).filter(|stack| !stack.is_empty())
    }

    /// Returns `true` if the files of the volume are on its node.
    pub fn is_local(&self) -> bool {
        self.content != VolumeContent::Mounted
    }
}

/// The content of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VolumeContent {
    /// No files, and no container that could write some.
    Empty,
    /// Files on the node, or unknown content.
    Files,
    /// Another file system, which the options of the volume name.
    Mounted,
}
