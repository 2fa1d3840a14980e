//! The format version: one number for everything that Drover stores, and for the protocol between nodes.
//!
//! * [`FormatVersion`]: the newest format that a binary supports, or the oldest one that can read some data.
//! * [`NewerFormat`]: the error for data that a later release has written.
//! * [`OlderNode`]: the error for a node that does not support the active format of its cluster.
//! * [`record`]: reads the JSON records of the data root.
//!
//! It does no I/O, and does not know which data needs which version. `docs/reference/formats.md` has the rules.

pub mod record;

/// A format version. A binary reads data of its own version and of all earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub struct FormatVersion(u32);

impl FormatVersion {
    /// The first release.
    pub const V1: Self = Self(1);
    /// Adds users of the Engine API, and the manifests and tags of the image registry.
    pub const V2: Self = Self(2);
    /// Adds routes, and their certificates.
    pub const V3: Self = Self(3);
    /// Adds the bindings of volumes, and fencing.
    pub const V4: Self = Self(4);
    /// Adds the active format of the cluster.
    pub const V5: Self = Self(5);
    /// Adds exclusive volumes, and what a task inherits from the earlier tasks of its slot.
    pub const V6: Self = Self(6);
    /// Protects data, routes and releases in every cluster.
    pub const V7: Self = Self(7);
    /// The newest version that this binary supports.
    pub const CURRENT: Self = Self::V7;
    /// The only earlier version with which this binary runs. A rolling upgrade leads from it to this binary.
    pub const PREVIOUS: Self = Self::V6;
    /// The version of the previous release. It never changes, and equals [`Self::CURRENT`] until something is added.
    pub const RELEASED: Self = Self::V6;

    /// Returns the version with this number. Zero, the value of an absent field, is the first version.
    pub fn new(number: u32) -> Self {
        Self(number).max(Self::V1)
    }

    /// Returns the number of the version.
    pub const fn number(self) -> u32 {
        self.0
    }

    /// Returns an error if this binary cannot read data of this version.
    pub fn check(self) -> Result<Self, NewerFormat> {
        if self <= Self::CURRENT { Ok(self) } else { Err(NewerFormat { required: self }) }
    }

    /// Returns an error if a node that supports up to this version cannot be in a cluster with the `active` format. `node`
    /// is its name in the message.
    pub fn check_supports(self, active: Self, node: &str) -> Result<(), OlderNode> {
        if self >= active {
            Ok(())
        } else {
            Err(OlderNode { active, node: node.to_owned(), supported: self })
        }
    }
}

impl Default for FormatVersion {
    fn default() -> Self {
        Self::V1
    }
}

/// An error returned for data that only a later release can read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "written by a later release of Drover: it requires format version {required}, and this binary supports up to \
     {current}; upgrade Drover on this node",
    current = FormatVersion::CURRENT
)]
pub struct NewerFormat {
    pub required: FormatVersion,
}

/// An error returned for a node that does not support the active format of its cluster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the active format of the cluster is {active}, and {node} supports up to {supported}: upgrade Drover on it"
)]
pub struct OlderNode {
    active: FormatVersion,
    node: String,
    supported: FormatVersion,
}
