//! Project archives, an extension to Docker's API.

use image_reference::Digest;
use serde::{Deserialize, Serialize};

/// The request and the response of `POST /drover/stacks/{name}/archives/missing`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ProjectArchives {
    /// The names, as mounts have them.
    pub archives: Vec<String>,
}

impl crate::ignored_fields::RequestBody for ProjectArchives {}

/// An entry of a project archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ProjectFile {
    /// Relative to the source of the mount; empty for the source itself.
    pub path: String,
    pub kind: ProjectFileKind,
    /// The digest of the content, or of the target of a link.
    pub digest: String,
    /// In bytes.
    pub size: u64,
    /// Only in archives for project volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub git_status: Option<GitStatus>,
    /// The identity of the directory from which it was packed. Only in archives for project volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private: Option<PrivateFile>,
}

/// The mode and the owner that a file has on the client, if only that owner has permissions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct PrivateFile {
    pub mode: u32,
    pub uid: u32,
}

/// The lowest layer of a project archive: the response of `GET /drover/stacks/{name}/archives/{digest}/base`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ArchiveBase {
    pub layer: Digest,
    pub files: Vec<ProjectFile>,
}

/// What Git knows about a [`ProjectFile`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GitStatus {
    Tracked,
    /// Also the status of all files without Git.
    Untracked,
    Ignored,
}

/// The type of a [`ProjectFile`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProjectFileKind {
    Directory,
    File,
    Executable,
    Symlink,
}
