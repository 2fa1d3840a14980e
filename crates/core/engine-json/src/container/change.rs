//! File system changes of a container (`docker diff`).

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A path in a container's file system that differs from its image.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct FilesystemChange {
    pub kind: ChangeKind,
    pub path: String,
}

/// The kind of a change, a number in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ChangeKind {
    /// The content or the attributes changed.
    #[default]
    Modified,
    Added,
    Deleted,
}

impl Serialize for ChangeKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u8(*self as u8)
    }
}

impl<'de> Deserialize<'de> for ChangeKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match u8::deserialize(deserializer)? {
            0 => Ok(Self::Modified),
            1 => Ok(Self::Added),
            2 => Ok(Self::Deleted),
            other => {
                Err(serde::de::Error::custom(format!("{other} is no kind of change: expected 0, 1 or 2")))
            }
        }
    }
}
