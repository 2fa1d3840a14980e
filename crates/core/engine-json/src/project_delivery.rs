//! The dry run of the delivery of project files to a volume; an extension to Docker's API.

use std::collections::BTreeMap;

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
    /// For a host path: the time at which each entry of the project was last changed there.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub changed_at: BTreeMap<String, i64>,
    /// For a host path: some of the files that the project lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub extra_files: Vec<String>,
    /// For a request without files: set if the volume has nothing but what deliveries have put there.
    pub is_as_delivered: bool,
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
