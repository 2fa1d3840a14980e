//! Garbage collection of images, before they fill the disk.
//!
//! It runs periodically, and after images were added. The crate `image` selects which unused images are removed. The
//! images in use are determined here: those of all containers, those that the managers name for services, and the last two
//! of each service that this node runs or ran.

mod services;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use blocking_task::spawn_blocking;
use engine::{Action, EventSubject, Events};
use image::{Digest, ImageStore, Removed, Watermark};
use tokio::sync::{Notify, watch};

use crate::clock;
use services::ServiceImages;

/// Interval between checks of the disk usage, which also grows without new images. A check is one system call.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);

/// The services of the cluster.
#[async_trait]
pub trait ClusterServices: Send + Sync {
    /// Returns the images that services need, by their names in the specs, with their ids if the registry of the cluster
    /// knows them. A host without a cluster has none.
    async fn images(
        &self,
    ) -> Result<BTreeMap<String, model::UsedImage>, Box<dyn std::error::Error + Send + Sync>>;
}

/// The images that pruning has to keep for services.
pub struct ProtectedImages {
    pub ids: BTreeSet<Digest>,
    /// Those of `ids` that only revisions need, and that can be pulled again. A full disk takes precedence over them.
    evictable: BTreeSet<Digest>,
    /// Why the managers could not be asked. `ids` then has every image that may be a last copy.
    pub error: Option<String>,
}

/// The garbage collector of images.
pub struct ImageGc {
    images: ImageStore,
    engine: engine::Engine,
    services: Arc<ServiceImages>,
    watermark: Watermark,
    cluster: Box<dyn ClusterServices>,
    wake: Notify,
}

impl ImageGc {
    /// Creates the collector. `file` stores the images of each service.
    pub fn open(
        images: ImageStore,
        engine: engine::Engine,
        file: PathBuf,
        watermark: Watermark,
        cluster: Box<dyn ClusterServices>,
    ) -> io::Result<Self> {
        let services = Arc::new(ServiceImages::open(file)?);
        Ok(Self { images, engine, services, watermark, cluster, wake: Notify::new() })
    }

    /// Records that a container is about to be created from an image, which protects the image for some time.
    async fn record_use(&self, image: Digest) {
        if let Err(error) = self.images.record_use(image).await {
            // The container is created anyway. If the image was just removed, that fails with its own error.
            tracing::warn!(%image, error = error.error_chain(), "cannot record the use of an image");
        }
    }

    /// Records that a service runs an image on this node.
    pub async fn record_service(&self, service: &str, image: Digest) {
        self.record_use(image).await;
        let (services, service) = (self.services.clone(), service.to_owned());
        let task = spawn_blocking(move || {
            if let Err(error) = services.record(&service, image, seconds_now()) {
                tracing::warn!(service, %error, "cannot record the image of a service, which may be removed once no container uses it");
            }
        });
        task.await.expect("recording an image does not panic");
    }

    /// Triggers a check of the disk usage, after images were added.
    pub fn trigger(&self) {
        self.wake.notify_one();
    }

    /// Checks the disk usage periodically, until `stopped` is true.
    pub async fn run(&self, mut stopped: watch::Receiver<bool>) {
        let collections = async {
            loop {
                self.collect_archives().await;
                self.collect().await;
                let _triggered = tokio::time::timeout(CHECK_INTERVAL, self.wake.notified()).await;
            }
        };
        tokio::select! {
            () = collections => {}
            // A dropped sender also means stop.
            _ = stopped.wait_for(|stop| *stop) => {}
        }
    }

    /// Returns the images of services. Every node keeps its copy, so that concurrent prunes need no coordination.
    pub async fn protected_images(&self) -> ProtectedImages {
        match self.cluster.images().await {
            Ok(used) => {
                let ids_of = |is_selected: fn(&model::UsedImage) -> bool| {
                    let selected = || used.iter().filter(|(_, image)| is_selected(image));
                    let mut ids = self.images.images_for_tasks(selected().map(|(name, _)| name.as_str()));
                    ids.extend(selected().filter_map(|(_, image)| image.id));
                    ids
                };
                let ids = ids_of(|_| true);
                let needed =
                    &ids_of(|image| !image.is_only_in_revisions) | &self.images.irreplaceable_images();
                ProtectedImages { evictable: &ids - &needed, ids, error: None }
            }
            Err(error) => {
                let mut ids = self.recorded_images().await;
                ids.extend(self.images.irreplaceable_images());
                ProtectedImages { ids, evictable: BTreeSet::new(), error: Some(format::error_chain(&*error)) }
            }
        }
    }

    /// Returns the id of a service's image whose manifest was pushed to the registry of the cluster.
    pub(crate) async fn id_of_pushed_image(&self, name: &str) -> Option<Digest> {
        self.cluster.images().await.ok()?.remove(name)?.id
    }

    async fn recorded_images(&self) -> BTreeSet<Digest> {
        let (services, present) = (self.services.clone(), self.services_with_containers());
        let task = spawn_blocking(move || services.images_in_use(&present, seconds_now()));
        task.await.expect("listing images does not panic")
    }

    /// Removes the project archives that nothing needs, whatever the disk usage, since users cannot remove them.
    async fn collect_archives(&self) {
        if !self.images.has_expired_archives() {
            return;
        }
        let mut needed = self.protected_images().await.ids;
        needed.extend(self.engine.images_in_use().into_iter().map(|used| used.image));
        needed.extend(self.engine.delivered_archives().await.iter().map(model::ProjectArchive::digest));
        if let Err(error) = self.images.collect_archives(needed).await {
            tracing::warn!(error = error.error_chain(), "cannot remove unused project archives");
        }
    }

    async fn collect(&self) {
        let mut service_images = self.recorded_images().await;
        if matches!(self.images.is_above(self.watermark), Ok(false)) {
            return;
        }
        let protected = self.protected_images().await;
        service_images.extend(&protected.ids - &protected.evictable);
        let container_images = self.engine.images_in_use().into_iter().map(|used| used.image);
        let in_use: Vec<Digest> = service_images.into_iter().chain(container_images).collect();
        match self.images.collect_garbage(&in_use, self.watermark).await {
            Ok(pruned) => publish_removed(self.engine.events(), &pruned.removed),
            Err(error) => tracing::warn!(error = error.error_chain(), "cannot remove unused images"),
        }
    }

    fn services_with_containers(&self) -> BTreeSet<String> {
        let containers = self.engine.containers().list().into_iter();
        containers
            .filter_map(|mut container| container.labels.remove(engine_json::container::SERVICE_LABEL))
            .collect()
    }
}

/// Publishes the events of removed images and tags.
pub fn publish_removed(events: &Events, removed: &[Removed]) {
    for each in removed {
        let (name, action) = match each {
            Removed::Untagged(name) => (name, Action::Untag),
            Removed::Deleted(name) => (name, Action::Delete),
        };
        events.publish(EventSubject::image(name, name, &engine_json::Labels::new()), action, []);
    }
}

fn seconds_now() -> u64 {
    u64::try_from(clock::now().0 / 1_000_000_000).unwrap_or_default()
}
