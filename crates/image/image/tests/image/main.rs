//! End-to-end tests of the image store with a real registry and real file systems.

#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]

mod archive;
mod backup;
mod certificates;
mod cluster_tags;
mod disk_usage;
mod documents;
mod embedded;
mod import;
mod killed;
mod mirrors;
mod names;
mod oci_formats;
mod parent_directories;
mod peers;
mod project_archive;
mod pull;
mod push;
mod store;
mod support;
mod tag_publication;
mod unpack;
