//! The part of an import from Docker Swarm that each node performs with the dockerd of its host.
//!
//! An [`Importer`] describes that daemon and runs [`Transfer`]s: it moves volumes in either direction, and copies images.
//! Every transfer can be repeated, also after a crash. All methods block, and need the context of a tokio runtime.
//!
//! The crate knows nothing of the cluster: `import-cli` decides what to transfer, and `control` binds volumes.

mod disk_usage;
mod dockerd;
mod error;
mod firewall;
mod image;
mod location;
mod progress;
mod response;
mod volume;
mod volume_move;

use std::collections::BTreeSet;
use std::sync::{Condvar, Mutex};

use ::image::{Digest, ImageStore, Reference};
use engine::VolumeService;
use engine_json::{Progress, RegistryAuth};
use tokio::sync::mpsc;

pub use self::image::newer_image_warning;
use dockerd::Dockerd;
pub use error::Error;
use progress::Reporter;

/// A transfer between dockerd and Drover. It has no `Debug`, since it holds credentials.
pub enum Transfer {
    /// Moves a volume from dockerd.
    ImportVolume(String),
    /// Moves a volume to dockerd.
    RevertVolume(String),
    /// Copies an image from dockerd. If dockerd lacks it, the image with `id` is read from other nodes.
    ImportImage { name: Reference, id: Option<Digest>, credentials: Vec<RegistryAuth> },
    /// Pulls an image that no dockerd has.
    PullImage { name: Reference, credentials: Vec<RegistryAuth> },
}

/// What a description of dockerd includes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InspectScope {
    /// Only the containers, which a switch polls during the outage.
    Containers,
    /// Also the node id, the exited tasks, the volumes and the images.
    Inventory,
    /// The containers, and the space for copying these volumes.
    DiskSpace(Vec<String>),
}

/// The operations on the dockerd of this host.
pub struct Importer {
    images: ImageStore,
    volumes: VolumeService,
    /// The volumes that are being moved.
    moving: Mutex<BTreeSet<String>>,
    move_ended: Condvar,
}

impl Importer {
    pub fn new(images: ImageStore, volumes: VolumeService) -> Self {
        Self { images, volumes, moving: Mutex::default(), move_ended: Condvar::new() }
    }

    /// Describes dockerd, and changes nothing.
    pub fn inspect(&self, scope: InspectScope) -> Result<engine_json::import::Dockerd, Error> {
        let dockerd = Dockerd::find()?;
        let (containers, data_root) = (dockerd.containers()?, dockerd.data_root.display().to_string());
        let mut found = engine_json::import::Dockerd { containers, data_root, ..Default::default() };
        match scope {
            InspectScope::Containers => {}
            InspectScope::Inventory => {
                found.node_id = dockerd.node_id()?;
                found.volumes = self.list_volumes(&dockerd)?;
                found.drover_mounts =
                    found.volumes.iter().flat_map(|volume| self.drover_mounts(&volume.name)).collect();
                found.anonymous_mounts = self.anonymous_mounts();
                firewall::add_user_rules(&mut found);
                dockerd.add_images(&mut found)?;
                image::add_drover_images(&self.images, &mut found);
                found.exited_tasks = volume::exited_tasks(&dockerd)?;
            }
            InspectScope::DiskSpace(names) => {
                [found.import_space, found.revert_space] = self.measure(&dockerd, &names)?.map(Some);
            }
        }
        Ok(found)
    }

    /// Runs a transfer, whether or not its progress is received. Returns the name of the volume or the id of the image.
    pub fn transfer(&self, transfer: Transfer, progress: mpsc::Sender<Progress>) -> Result<String, Error> {
        match transfer {
            Transfer::ImportVolume(name) => {
                self.import_volume(&name, Reporter::new(&name, progress)).map(|()| name)
            }
            Transfer::RevertVolume(name) => {
                self.revert_volume(&name, Reporter::new(&name, progress)).map(|()| name)
            }
            Transfer::PullImage { name, credentials } => {
                image::pull(&self.images, &name, &credentials).map(|id| id.to_string())
            }
            Transfer::ImportImage { name, id, credentials } => {
                let reporter = Reporter::new(&name.familiar_name(), progress);
                image::import(&self.images, &name, id, &credentials, reporter).map(|id| id.to_string())
            }
        }
    }
}
