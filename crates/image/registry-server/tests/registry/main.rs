//! Tests of the registry over HTTP on loopback.

#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]

mod audit;
mod blobs;
mod client;
mod garbage_collection;
mod hostile;
mod limits;
mod lists;
mod local;
mod manifests;
mod peers;
mod referrers;
mod serving;
mod support;
mod uploads;
