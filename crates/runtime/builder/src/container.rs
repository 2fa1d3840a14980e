//! The containers in which steps execute.

use std::any::Any;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use engine::{DiskUsageQuery, Engine, RemoveOptions};
use engine_json::container::{Config, CreateBody, HostConfig};
use image::{Digest, ImageStore};
use tokio::sync::{RwLock, oneshot};
use tokio_util::task::TaskTracker;

use crate::Error;
use crate::build::join;
use crate::stage::StageState;

/// Marks the containers of builds, so that those of an interrupted one are found.
const LABEL: &str = "io.drover.build";

/// Creates the containers of a build.
pub(crate) struct StepContainers<'a> {
    pub(crate) engine: &'a Engine,
    images: &'a ImageStore,
    removals: TaskTracker,
}

impl<'a> StepContainers<'a> {
    pub(crate) fn new(engine: &'a Engine, images: &'a ImageStore) -> Self {
        Self { engine, images, removals: TaskTracker::new() }
    }

    /// Creates a container. The image and the labels of `config` are replaced. `guard` keeps what the container uses
    /// until it is removed.
    pub(crate) async fn create(
        &self,
        image: Digest,
        config: Config,
        host_config: HostConfig,
        guard: Arc<dyn Any + Send + Sync>,
    ) -> Result<StepContainer, Error> {
        let config =
            Config { image: image.to_string(), labels: [(LABEL.to_owned(), String::new())].into(), ..config };
        let body = CreateBody { config, host_config, ..CreateBody::default() };
        let (engine, removals) = (self.engine.clone(), self.removals.clone());
        // In a task, so that the container is also removed if the build is canceled meanwhile.
        let creation = self.removals.spawn(async move {
            let id = engine.create(None, body).await?.id;
            Ok(StepContainer { id, engine, removals, mount_lock: Arc::default(), guard })
        });
        join(creation).await?
    }

    /// Creates a container whose files are changed from outside, and that is never started.
    pub(crate) async fn create_for_files(&self, stage: &StageState) -> Result<StepContainer, Error> {
        let config = Config { cmd: Some(vec!["/never-started".to_owned()]), ..Config::default() };
        let host_config = HostConfig { network_mode: "none".to_owned(), ..HostConfig::default() };
        let image = stage.stage_files(self.images)?;
        self.create(image.id, config, host_config, Arc::new(image)).await
    }

    /// Waits until the dropped containers are removed.
    pub(crate) async fn wait_for_removals(&self) {
        self.removals.close();
        self.removals.wait().await;
    }
}

/// A container with the files of a stage, which is removed on drop.
pub(crate) struct StepContainer {
    pub(crate) id: String,
    engine: Engine,
    removals: TaskTracker,
    /// Locked as long as the root file system is mounted.
    mount_lock: Arc<RwLock<()>>,
    guard: Arc<dyn Any + Send + Sync>,
}

impl StepContainer {
    /// Opens the root directory. It stays mounted until the returned value is dropped.
    pub(crate) async fn open_rootfs(&self) -> Result<OpenRootfs, Error> {
        let (send_root, root) = oneshot::channel();
        let (release, released) = oneshot::channel::<()>();
        let (containers, id) = (self.engine.containers().clone(), self.id.clone());
        let lock = self.mount_lock.clone().read_owned().await;
        let mounted = tokio::spawn(async move {
            let _lock = lock;
            let hold = move |root: &File| {
                // Nobody waits for it any more if the build was canceled.
                let _canceled = send_root.send(root.try_clone());
                let _dropped = released.blocking_recv();
            };
            containers.with_rootfs(&id, hold).await.map_err(engine::Error::from)
        });
        match root.await {
            Ok(root) => {
                let root = root.map_err(engine::Error::from)?;
                Ok(OpenRootfs {
                    root: archive::Root::from_directory(&root).map_err(Error::Context)?,
                    release,
                    mounted,
                })
            }
            Err(_closed) => match mounted.await {
                Ok(Err(error)) => Err(error.into()),
                Ok(Ok(())) | Err(_) => Err(Error::Canceled),
            },
        }
    }
}

impl StepContainer {
    /// Removes what was created for mounts, after the container has exited: it is no part of the image.
    pub(crate) async fn remove_mountpoints(&self, targets: Vec<PathBuf>) -> Result<(), Error> {
        let rootfs = self.open_rootfs().await?;
        let targets = targets.iter().map(|target| rootfs.root.canonicalize(target));
        let targets = targets.collect::<Result<Vec<_>, _>>().map_err(Error::Context);
        rootfs.close().await;
        let removed = self.engine.containers().remove_mountpoints(&self.id, targets?).await;
        Ok(removed.map_err(engine::Error::from)?)
    }
}

impl Drop for StepContainer {
    fn drop(&mut self) {
        let (engine, id, mount_lock) = (self.engine.clone(), self.id.clone(), self.mount_lock.clone());
        let guard = self.guard.clone();
        // Removing takes longer than the next step can wait.
        self.removals.spawn(async move {
            // Files that a canceled build is still copying would be left over.
            let _unmounted = mount_lock.write().await;
            remove(&engine, &id).await;
            drop(guard);
        });
    }
}

async fn remove(engine: &Engine, id: &str) {
    let options = RemoveOptions { force: true, volumes: true, link: false };
    if let Err(error) = engine.remove(id, options).await {
        tracing::warn!(container = id, %error, "cannot remove the container of a build");
    }
}

/// Removes the containers of builds that ended with the daemon. Their commands may still be running.
pub(crate) async fn remove_interrupted(engine: &Engine) {
    for container in engine.list(DiskUsageQuery::Skip).await {
        if container.labels.contains_key(LABEL) {
            remove(engine, &container.id).await;
        }
    }
}

/// The mounted root file system of a container.
pub(crate) struct OpenRootfs {
    pub(crate) root: archive::Root,
    release: oneshot::Sender<()>,
    mounted: tokio::task::JoinHandle<Result<(), engine::Error>>,
}

impl OpenRootfs {
    /// Unmounts it, so that its files can be taken.
    pub(crate) async fn close(self) {
        let Self { root, release, mounted } = self;
        drop(root);
        drop(release);
        // The closure has no result, and a panic in it is logged.
        let _ended = mounted.await;
    }
}
