//! The volumes of dockerd: which can be moved, and the checks that no container uses them meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use engine_json::import::{Container, DiskSpace, DroverMount, Location, Volume};
use volume::{CreateOptions, DRIVER};

use crate::disk_usage::DiskUsage;
use crate::dockerd::Dockerd;
use crate::location::Content;
use crate::progress::Reporter;
use crate::response::{DockerVolume, VolumeList};
use crate::volume_move::{DATA, VolumeMove, content};
use crate::{Error, Importer};

/// The time for which a move waits until the containers of removed services are gone.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(60);
const RELEASE_INTERVAL: Duration = Duration::from_millis(50);
/// The directory of volumes in dockerd's data root.
const VOLUMES: &str = "volumes";

/// Excludes other moves of a volume until it is dropped.
struct MoveGuard<'a> {
    importer: &'a Importer,
    name: &'a str,
}

impl Drop for MoveGuard<'_> {
    fn drop(&mut self) {
        self.importer.lock_moving().remove(self.name);
        self.importer.move_ended.notify_all();
    }
}

impl Importer {
    pub(crate) fn list_volumes(&self, dockerd: &Dockerd) -> Result<Vec<Volume>, Error> {
        let (originals, own) =
            (dockerd.get::<VolumeList>("/volumes")?.unwrap_or_default(), self.volumes.store().list());
        // `docker volume prune` makes dockerd forget those that were moved.
        let imported = own.iter().filter(|volume| volume.labels.contains_key(label::IMPORT_ID.name));
        let mut volumes = BTreeMap::new();
        volumes.extend(imported.map(|volume| (volume.name.as_str(), None)));
        volumes.extend(originals.volumes.iter().map(|original| (original.name.as_str(), Some(original))));
        let needs_copy = !self.volumes.store().can_rename(&dockerd.data_root.join(VOLUMES));
        let describe = |(name, original): (&str, Option<&DockerVolume>)| {
            // No move begins while its directories are examined.
            let moving = self.lock_moving();
            let located = match moving.contains(name) {
                true => Ok(Location::Moving),
                false => locate(&self.volume_move(dockerd, name), original),
            };
            let (location, reason) = match located {
                Ok(location) => (location, String::new()),
                Err(Error::Blocked { reason, .. }) => (Location::Blocked, reason),
                Err(error) => (Location::Blocked, format::error_chain(&error)),
            };
            Volume {
                name: name.to_owned(),
                location,
                options: original
                    .filter(|it| it.driver == DRIVER)
                    .map(|it| it.options.clone())
                    .unwrap_or_default(),
                needs_copy: needs_copy && location != Location::External,
                reason,
            }
        };
        Ok(volumes.into_iter().map(describe).collect())
    }

    pub(crate) fn drover_mounts(&self, name: &str) -> impl Iterator<Item = DroverMount> {
        self.volumes.containers_using(name).into_iter().map(move |(container, service)| DroverMount {
            volume: name.to_owned(),
            container,
            service_id: service.unwrap_or_default(),
        })
    }

    pub(crate) fn anonymous_mounts(&self) -> Vec<DroverMount> {
        let mut volumes = self.volumes.store().list();
        volumes.retain(|volume| {
            volume.is_anonymous() && !matches!(content(&volume.mount_point), Ok(Content::Empty))
        });
        volumes.iter().flat_map(|volume| self.drover_mounts(&volume.name)).collect()
    }

    /// Returns the space for copying volumes to Drover, and that for copying them to dockerd.
    pub(crate) fn measure(&self, dockerd: &Dockerd, names: &[String]) -> Result<[DiskSpace; 2], Error> {
        let (mut import, mut revert) = (DiskUsage::default(), DiskUsage::default());
        for name in names {
            volume::check_name(name)?;
            let volume = self.volume_move(dockerd, name);
            import.add(volume.import_usage()?);
            revert.add(volume.revert_usage()?);
        }
        Ok([
            import.space_in(self.volumes.store().directory())?,
            revert.space_in(&dockerd.data_root.join(VOLUMES))?,
        ])
    }

    pub(crate) fn import_volume(&self, name: &str, mut reporter: Reporter) -> Result<(), Error> {
        let (_guard, dockerd) = (self.begin_move(name)?, Dockerd::find()?);
        let (volume, original) =
            (self.volume_move(&dockerd, name), dockerd.get::<DockerVolume>(&format!("/volumes/{name}"))?);
        if original.is_none() && !volume.copies()?.is_imported {
            return Err(Error::NotFound { kind: "volume", name: name.to_owned() });
        }
        let location = locate(&volume, original.as_ref())?;
        let DockerVolume { labels, options, .. } = original.unwrap_or_default();
        if location == Location::External {
            volume.volumes.create(CreateOptions { labels, options, ..CreateOptions::named(name) })?;
            return Ok(());
        }
        check_unused(&dockerd, name)?;
        if location == Location::Docker {
            volume.detach()?;
            // A container may have started just before.
            check_unused(&dockerd, name).or_else(|error| volume.attach().and(Err(error)))?;
        }
        if location != Location::Drover {
            volume.move_in(labels, &mut |bytes| reporter.add_bytes(bytes))?;
        }
        Ok(())
    }

    pub(crate) fn revert_volume(&self, name: &str, mut reporter: Reporter) -> Result<(), Error> {
        let (_guard, dockerd) = (self.begin_move(name)?, Dockerd::find()?);
        let (volume, original) =
            (self.volume_move(&dockerd, name), dockerd.get::<DockerVolume>(&format!("/volumes/{name}"))?);
        let copies = volume.copies()?;
        // Whatever has prevented an import must not prevent the return to Swarm.
        let was_never_moved = match original.as_ref().is_none_or(|it| has_local_files(&volume, it)) {
            true => copies.docker == Content::Files && !copies.is_moving,
            false => true,
        };
        if was_never_moved && !copies.is_imported || locate(&volume, original.as_ref())? == Location::Docker {
            return Ok(());
        }
        self.wait_until_released(name, &mut reporter)?;
        check_unused(&dockerd, name)?;
        if original.is_none() {
            let mut labels = volume.drover_volume()?.map(|volume| volume.labels).unwrap_or_default();
            labels.remove(label::IMPORT_ID.name);
            dockerd.create_volume(name, &labels)?;
        }
        volume.move_out(&mut |bytes| reporter.add_bytes(bytes))?;
        volume.attach()
    }

    /// Waits until no container of Drover mounts a volume. A stopped one would later start with an empty volume.
    fn wait_until_released(&self, name: &str, reporter: &mut Reporter) -> Result<(), Error> {
        let start = Instant::now();
        loop {
            let containers = Vec::from_iter(self.volumes.containers_using(name).into_keys()).join(", ");
            if containers.is_empty() {
                return Ok(());
            }
            if start.elapsed() >= RELEASE_TIMEOUT {
                return Err(Error::InUse { name: name.to_owned(), daemon: "Drover", containers });
            }
            reporter.report(&format!("Waiting for the removal of {containers}"));
            std::thread::sleep(RELEASE_INTERVAL);
        }
    }

    fn volume_move<'a>(&'a self, dockerd: &Dockerd, name: &'a str) -> VolumeMove<'a> {
        VolumeMove {
            name,
            volumes: self.volumes.store(),
            directory: dockerd.data_root.join(VOLUMES).join(name),
        }
    }

    /// Validates a name, which becomes part of paths, and waits for the end of another move of that volume.
    fn begin_move<'a>(&'a self, name: &'a str) -> Result<MoveGuard<'a>, Error> {
        volume::check_name(name)?;
        drop(self.move_ended.wait_while(self.lock_moving(), |moving| !moving.insert(name.to_owned())));
        Ok(MoveGuard { importer: self, name })
    }

    fn lock_moving(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.moving.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the containers of exited tasks, each with those of its volumes that may have files.
pub(crate) fn exited_tasks(dockerd: &Dockerd) -> Result<Vec<Container>, Error> {
    let (mut containers, directory) = (dockerd.exited_containers()?, dockerd.data_root.join(VOLUMES));
    containers.retain(|container| !container.service_id.is_empty());
    for container in &mut containers {
        container
            .volumes
            .retain(|name| !matches!(content(&directory.join(name).join(DATA)), Ok(Content::Empty)));
    }
    Ok(containers)
}

/// Returns the location of a volume that can be moved. `original` is dockerd's description.
fn locate(volume: &VolumeMove<'_>, original: Option<&DockerVolume>) -> Result<Location, Error> {
    const REMEDY: &str = "copy its files into an ordinary volume, or use a bind mount";
    let (driver, options) = original.map(|it| (it.driver.as_str(), it.options.clone())).unwrap_or_default();
    let data = volume.directory.join(DATA);
    let reason = if original.is_none_or(|it| has_local_files(volume, it)) {
        let own = volume.drover_volume()?.filter(|own| own.options.is_empty());
        let mount = volume::find_mount(&volume.directory).or_else(|| volume::find_mount(&own?.mount_point));
        match mount.or(data.is_symlink().then_some(data)) {
            Some(path) => format!("{} is a mount point or a symbolic link: {REMEDY}", path.display()),
            None => return volume.locate(),
        }
    } else if driver != DRIVER {
        format!("Drover lacks its driver {driver}: {REMEDY}")
    } else if options.is_empty() {
        format!("it is not in {}, as with userns-remap: use a bind mount", data.display())
    } else if !options.contains_key("device") {
        format!("Drover does not support its options {}: {REMEDY}", serde_json::json!(options))
    } else if volume.drover_volume()?.is_some_and(|own| own.options != options) {
        "Drover has a volume of this name with other options, and so may have newer data: copy what you need to the \
         device of Docker's volume, then run `drover volume rm`".to_owned()
    } else {
        return Ok(Location::External);
    };
    Err(Error::blocked(volume.name, reason))
}

/// Returns `true` if a volume of dockerd is a plain directory in its data root.
fn has_local_files(volume: &VolumeMove<'_>, original: &DockerVolume) -> bool {
    let directory = Path::new(&original.mountpoint).parent().and_then(|path| path.canonicalize().ok());
    original.driver == DRIVER
        && original.options.is_empty()
        && directory == volume.directory.canonicalize().ok()
}

fn check_unused(dockerd: &Dockerd, name: &str) -> Result<(), Error> {
    let mut users = dockerd.containers()?;
    users.retain(|container| container.started && container.volumes.iter().any(|volume| volume == name));
    if users.is_empty() {
        return Ok(());
    }
    let containers = users.iter().map(|container| container.name.as_str()).collect::<Vec<_>>().join(", ");
    Err(Error::InUse { name: name.to_owned(), daemon: "dockerd", containers })
}
