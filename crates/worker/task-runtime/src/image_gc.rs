//! Garbage collection of what can be built or fetched again, before it fills the disk.
//!
//! The crate `image` selects what is evicted. What is needed is determined here: the images of containers, and those that
//! the managers name for services. Without managers, the last two of each service that this node runs or ran stay too.

mod services;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use blocking_task::spawn_blocking;
use engine::{Action, EventSubject, Events, RemoveOptions};
use image::{BuildFiles, Digest, EvictionPlan, ImageNeeds, ImageStore, Reference, Removed, Watermark};
use tokio::sync::{Notify, watch};

use crate::clock;
use crate::log_archive::LogArchive;
use services::ServiceImages;

/// Interval between checks of the disk usage, which also grows during a build. A check is one system call.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause while nothing can be evicted, since each attempt asks the managers.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// The time for which a build or a download waits for an eviction, which continues without it.
const EVICTION_TIMEOUT: Duration = Duration::from_secs(5);
const ARCHIVE_INTERVAL: Duration = Duration::from_secs(300);
/// The longest time between two checks of which local tags are deployed.
const TAG_INTERVAL: Duration = Duration::from_secs(300);

/// The directories that builds keep on this node.
#[async_trait]
pub trait BuildDirectories: Send + Sync {
    async fn list(&self) -> BuildFiles;

    /// Removes those that a plan selects.
    async fn evict(&self, plan: &EvictionPlan);
}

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
    /// The same images, as a nearly full disk treats them.
    needs: ImageNeeds,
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
    evicted: Notify,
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
        Ok(Self { images, engine, services, watermark, cluster, wake: Notify::new(), evicted: Notify::new() })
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

    /// Waits for an eviction if the disk is nearly full. Builds and downloads call it before they begin.
    pub async fn make_room(&self) {
        if self.is_nearly_full() {
            let evicted = self.evicted.notified();
            self.wake.notify_one();
            let _continues = tokio::time::timeout(EVICTION_TIMEOUT, evicted).await;
        }
    }

    fn is_nearly_full(&self) -> bool {
        self.images.is_above(self.watermark).unwrap_or(false)
    }

    /// Watches the disk usage, until `stopped` is true.
    pub async fn run(
        &self,
        builds: &dyn BuildDirectories,
        logs: &Arc<LogArchive>,
        mut stopped: watch::Receiver<bool>,
    ) {
        let evictions = async {
            loop {
                let mut pause = CHECK_INTERVAL;
                if self.is_nearly_full() {
                    match self.evict(builds, logs).await {
                        Ok(plan) if !plan.is_empty() => {}
                        Ok(_) => pause = RETRY_INTERVAL,
                        Err(error) => {
                            tracing::warn!(
                                error = error.error_chain(),
                                "cannot free space on a nearly full disk"
                            );
                            pause = RETRY_INTERVAL;
                        }
                    }
                }
                self.evicted.notify_waiters();
                let _woken = tokio::time::timeout(pause, self.wake.notified()).await;
            }
        };
        let archives = async {
            loop {
                self.collect_archives().await;
                tokio::time::sleep(ARCHIVE_INTERVAL).await;
            }
        };
        tokio::select! {
            () = evictions => {}
            () = archives => {}
            () = self.record_deployed_tags() => {}
            // A dropped sender also means stop.
            _ = stopped.wait_for(|stop| *stop) => {}
        }
    }

    /// Records which local tags are deployed, while services need them. The disk may fill up much later, and the
    /// node that builds an image need not run it.
    async fn record_deployed_tags(&self) {
        let mut changes = self.images.watch_inventory();
        loop {
            if self.images.has_undeployed_tags() {
                self.protected_images().await;
            }
            let _changed = tokio::time::timeout(TAG_INTERVAL, changes.changed()).await;
            // A build changes the inventory with each step.
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Returns the images of services. Every node keeps its copy, so that concurrent prunes need no coordination.
    pub async fn protected_images(&self) -> ProtectedImages {
        let mut protected = self.images_of_services().await;
        for id in self.engine.standby_images().await.iter().filter_map(|id| id.parse().ok()) {
            protected.ids.insert(id);
            protected.needs.needed.insert(id);
        }
        protected
    }

    async fn images_of_services(&self) -> ProtectedImages {
        // This also forgets the services that have left the node.
        let recorded = self.recorded_images().await;
        match self.cluster.images().await {
            Ok(used) => {
                let mut needs = self.needs_of(&used);
                let ids = &needs.needed | &needs.old_revisions;
                // A host may be without its cluster only until a backup is restored.
                if used.is_empty() {
                    needs = ImageNeeds { needed: recorded, ..ImageNeeds::default() };
                }
                ProtectedImages { ids, needs, error: None }
            }
            Err(error) => {
                let ids = &recorded | &self.images.irreplaceable_images();
                let needs = ImageNeeds { needed: ids.clone(), ..ImageNeeds::default() };
                ProtectedImages { ids, needs, error: Some(format::error_chain(&*error)) }
            }
        }
    }

    /// Classifies the images of services, and records their tags as deployed.
    fn needs_of(&self, used: &BTreeMap<String, model::UsedImage>) -> ImageNeeds {
        let (old, needed): (Vec<_>, Vec<_>) = used.iter().partition(|(_, image)| image.is_only_in_revisions);
        let ids = |images: &[(&String, &model::UsedImage)]| {
            let mut ids = self.images.images_for_tasks(images.iter().map(|(name, _)| name.as_str()));
            ids.extend(images.iter().filter_map(|(_, image)| image.id));
            ids
        };
        // A tag without a digest may mean a later build by now.
        let tags = |images: &[(&String, &model::UsedImage)]| -> BTreeSet<String> {
            let tags =
                images.iter().filter_map(|(name, _)| name.split_once('@')?.0.parse::<Reference>().ok());
            tags.map(|tag| tag.to_string()).collect()
        };
        let (needed_tags, needed) = (tags(&needed), ids(&needed));
        let deployed_tags = self.images.record_deployed_tags(&needed_tags, &needed);
        let retired_tags = superseded_tags(&deployed_tags, &needed_tags);
        ImageNeeds { needed, old_revisions: ids(&old), old_tags: &tags(&old) - &needed_tags, retired_tags }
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

    async fn evict(
        &self,
        builds: &dyn BuildDirectories,
        logs: &Arc<LogArchive>,
    ) -> Result<EvictionPlan, image::Error> {
        // The listing can be slow, and the answer of the managers has to be recent.
        let files = builds.list().await;
        let mut needs = self.protected_images().await.needs;
        needs.needed.extend(self.engine.delivered_archives().await.iter().map(model::ProjectArchive::digest));
        let ended = self.ended_task_containers();
        let (history, others): (Vec<_>, Vec<_>) =
            self.engine.images_in_use().into_iter().partition(|used| ended.contains(&used.container));
        needs.needed.extend(others.iter().map(|used| used.image));
        let plan = self.images.plan_eviction(&needs, &files, self.watermark)?;
        let images = plan.images();
        for used in history.iter().filter(|used| images.contains(&used.image)) {
            logs.add_container(&used.container).await;
            let options = RemoveOptions { force: false, volumes: false, link: false };
            if let Err(error) = self.engine.remove(&used.container, options).await {
                tracing::debug!(container = used.container, %error, "cannot remove the container of an ended task");
            }
        }
        let in_use = self.engine.images_in_use().into_iter().map(|used| used.image).collect();
        let result = self.images.evict(&plan, in_use).await;
        builds.evict(&plan).await;
        let image::PruneResult { removed, reclaimed_bytes } = result?;
        if reclaimed_bytes > 0 {
            tracing::warn!(
                ?removed,
                reclaimed_bytes,
                "evicted build steps or images: the disk is nearly full"
            );
        }
        publish_removed(self.engine.events(), &removed);
        Ok(plan)
    }

    /// Returns the containers that only the history of tasks keeps. They never run again.
    fn ended_task_containers(&self) -> BTreeSet<String> {
        let containers = self.engine.containers().list().into_iter();
        let exited = containers.filter(|status| matches!(status.phase, container::Phase::Exited(_)));
        exited.filter(|status| crate::task_of(status).is_some()).map(|status| status.id).collect()
    }

    fn services_with_containers(&self) -> BTreeSet<String> {
        let containers = self.engine.containers().list().into_iter();
        containers
            .filter_map(|mut container| container.labels.remove(engine_json::container::SERVICE_LABEL))
            .collect()
    }
}

/// Returns the deployed tags that services have left for another tag of the same repository. The tag of a removed
/// service stays, since the service may be created again.
fn superseded_tags(deployed: &BTreeSet<String>, needed: &BTreeSet<String>) -> BTreeSet<String> {
    let repository = |tag: &str| tag.rsplit_once(':').map(|(repository, _)| repository.to_owned());
    let repositories = BTreeSet::from_iter(needed.iter().map(|tag| repository(tag)));
    deployed.difference(needed).filter(|tag| repositories.contains(&repository(tag))).cloned().collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tag_is_retired_only_by_another_of_its_repository() {
        let tags = |text: &str| BTreeSet::from_iter(text.split_whitespace().map(str::to_owned));
        for (deployed, needed, retired) in [
            ("app:1 app:2", "app:2", "app:1"),
            ("app:1 app:2", "web:1", ""),
            ("localhost:5000/app:1", "localhost:5000/web:2", ""),
        ] {
            assert_eq!(superseded_tags(&tags(deployed), &tags(needed)), tags(retired), "{needed}");
        }
    }
}
