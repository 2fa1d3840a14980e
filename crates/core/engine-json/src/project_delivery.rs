//! The dry run of the delivery of project files to a volume; an extension to Docker's API.

use serde::{Deserialize, Serialize};

use crate::ProjectFile;

/// The body of `POST /drover/volumes/{name}/plan`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DeliveryRequest {
    /// The entries of the archive to deliver.
    pub files: Vec<ProjectFile>,
}

impl crate::ignored_fields::RequestBody for DeliveryRequest {}

/// What a delivery would do to one copy of a volume.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DeliveryPlan {
    /// The archive that was last delivered; empty if it is unknown.
    pub last_source: String,
    pub changes: Vec<FileChange>,
    /// Set if the copy has nothing but delivered files.
    pub is_unwritten: bool,
    /// The reason why the node has not answered.
    pub error: String,
}

/// A path at which the project differs from the last delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct FileChange {
    /// Relative to the top of the volume.
    pub path: String,
    pub action: FileAction,
}

/// What happens to a path of the volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FileAction {
    Add,
    Update,
    Remove,
    /// The volume has the new content already.
    Present,
    /// The application has changed the file too.
    Conflict,
    /// The file is in a database, or Git ignores it and it would mix with written files.
    Skip,
}
