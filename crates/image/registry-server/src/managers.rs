//! The managers of this node's cluster, for decisions about what may be removed.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use identity::AnyManager;
use tokio::sync::watch;

use crate::cluster_tags::ClusterTags;
use crate::tags::TagsError;

type MembershipCheck = Box<dyn Fn() -> bool + Send + Sync>;

/// The managers of the cluster, if the host is part of one. Clones share the same state.
#[derive(Clone)]
pub struct Managers {
    pub(crate) current: watch::Receiver<Option<AnyManager>>,
    is_standalone: Arc<OnceLock<MembershipCheck>>,
}

impl Managers {
    /// `current` is `None` without a cluster, but also while the node is locked or cannot start.
    pub fn new(current: watch::Receiver<Option<AnyManager>>) -> Self {
        Self { current, is_standalone: Arc::default() }
    }

    /// Sets the function that tells these cases apart, once. Until then, the host counts as part of a cluster.
    pub fn set_standalone_check(&self, is_standalone: impl Fn() -> bool + Send + Sync + 'static) {
        self.is_standalone.get_or_init(|| Box::new(is_standalone));
    }

    /// Returns the images that services need, by their names in the specs, with their ids if the registry knows them.
    pub async fn used_images(&self) -> Result<BTreeMap<String, model::UsedImage>, TagsError> {
        let Some(cluster) = self.cluster()? else { return Ok(BTreeMap::new()) };
        cluster
            .used_images()
            .await
            .map_err(|status| TagsError::new("list the images of services", status.message()))
    }

    /// Returns `None` only if it is certain that there is no cluster.
    pub(crate) fn cluster(&self) -> Result<Option<ClusterTags>, TagsError> {
        let managers = self.current.borrow().clone();
        if managers.is_none() && !self.is_standalone.get().is_some_and(|is_standalone| is_standalone()) {
            return Err(TagsError::new(
                "ask the managers",
                "this node is locked or has not started; see `drover info`",
            ));
        }
        Ok(managers.map(ClusterTags))
    }
}
