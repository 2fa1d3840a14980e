//! The configuration of the image store.

use std::path::PathBuf;
use std::sync::Arc;

use crate::peers::{NoPeers, Peers};
use crate::unpack::Limits;

/// The configuration of the image store and its registry client.
#[derive(Debug, Clone)]
pub struct Config {
    /// The directory of the store, which is locked against use by other processes.
    pub root: PathBuf,
    pub registry: registry_client::Config,
    pub limits: Limits,
    /// Limit for layers that are fetched and unpacked in parallel, over all pulls. The default is Docker's, 3.
    pub parallel_layers: usize,
    /// Limit for layers that one push uploads in parallel. The default is Docker's, 5.
    pub parallel_uploads: usize,
    /// The other nodes of the cluster, whose images are used before those of registries.
    pub peers: Arc<dyn Peers>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            root: PathBuf::from("/var/lib/drover/images"),
            registry: registry_client::Config::default(),
            limits: Limits::default(),
            parallel_layers: 3,
            parallel_uploads: 5,
            peers: Arc::new(NoPeers),
        }
    }
}
