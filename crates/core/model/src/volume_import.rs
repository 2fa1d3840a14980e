//! The options of an import into a volume.

use std::collections::BTreeMap;

use crate::VolumeId;

/// The volumes that an archive may be imported into.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ImportMode {
    /// Only an empty volume.
    #[default]
    EmptyOnly,
    /// Any volume: files of the same name are replaced, the others stay.
    Merge,
}

/// The options of an import.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ImportOptions {
    pub mode: ImportMode,
    /// The labels of a new volume. An existing one must have them.
    pub labels: BTreeMap<String, String>,
    /// The id of the volume, which must not exist then.
    pub id: Option<VolumeId>,
}

impl From<ImportMode> for ImportOptions {
    fn from(mode: ImportMode) -> Self {
        Self { mode, ..Self::default() }
    }
}
