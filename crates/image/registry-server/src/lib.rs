//! An image registry: the server of the OCI distribution specification 1.1, with the extensions that Docker uses.
//!
//! * [`serve`] serves a [`Registry`] on a listener.
//! * [`BlobStore`] keeps manifests, configurations and layers as files, and the uploads in progress.
//! * [`Tags`] is the state that all nodes of a cluster share: tags, and the manifests of each repository. [`NodeTags`]
//!   keeps it in the cluster, and for a host without one in a file ([`FileTags`]).
//! * [`Peers`] fetches content that this node lacks from other nodes.
//! * [`Retention`] says how long manifests without a tag are kept. Those that services use ([`Managers`]) always are.
//! * [`Limits`] bounds uploads, and [`Audit`] receives records of pushes and deletions.
//!
//! All repositories share their blobs, so that a blob can be read through any of them. There is no authentication:
//! whoever can connect may read, and a [`WriteGuard`] decides who may push and delete. The crate does not bind
//! sockets, and runs nothing periodically; the caller does that with [`Registry::collect_garbage`].

mod audit;
mod backup;
mod blob_links;
mod blob_store;
mod blocking;
mod cluster_tags;
mod content;
mod error;
mod file_tags;
mod garbage_collection;
mod limits;
mod managers;
mod manifest;
mod manifest_history;
mod node_tags;
mod peers;
mod respond;
mod retention;
mod routes;
mod server;
mod tags;
mod upload;
mod write_guard;

pub use audit::{Action, Audit, Operation, Outcome};
pub use blob_store::{BlobError, BlobStore};
pub use content::Registry;
pub use file_tags::FileTags;
pub use garbage_collection::{GarbageCollectionError, RemovedBlobs, Usage};
pub use limits::Limits;
pub use managers::Managers;
pub use node_tags::NodeTags;
pub use peers::{BlobContent, ByteStream, NoPeers, Peers};
pub use retention::{Catalog, ManifestState, RepositoryState, Retention};
pub use server::{Listener, serve};
pub use tags::{ManifestRecord, NewManifest, Tags, TagsError};
pub use write_guard::{Connection, Refusal, WriteGuard};
