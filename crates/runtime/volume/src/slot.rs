//! Slot volumes: named volumes with a directory for each anonymous volume of a slot.

use std::fs;
use std::path::Path;

use archive::Root;

use crate::volumes::lock;
use crate::{Error, Owner, Volumes, disk};

/// Returns the directory of a slot volume for a path in the container. It is one level deep, since targets may be nested.
pub fn slot_directory(target: &str) -> String {
    target.trim_start_matches('/').replace('%', "%25").replace('/', "%2F")
}

/// Ends the name of a directory that was set aside. No encoded target contains it.
const REPLACED: &str = "%replaced";

impl Volumes {
    /// Returns the targets for which a slot volume has directories.
    pub fn slot_targets(&self, name: &str) -> Vec<String> {
        let entries = fs::read_dir(self.disk.mount_point(name)).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let in_use = names.filter(|name| !name.contains(REPLACED));
        in_use.map(|name| format!("/{}", name.replace("%2F", "/").replace("%25", "%"))).collect()
    }

    /// Makes an anonymous volume the directory of a slot volume for a target. An existing directory stays if nothing was
    /// written to the anonymous volume, and is otherwise set aside until the next replacement.
    pub fn move_to_slot_volume(&self, name: &str, target: &str, anonymous: &str) -> Result<(), Error> {
        let mount_lock = self.lock().get(name)?.mount_lock.clone();
        let _guard = lock(&mount_lock);
        let parent = self.disk.mount_point(name);
        let dir = parent.join(slot_directory(target));
        if dir.try_exists().map_err(Error::file("read", &dir))? {
            if self.written_by_task(anonymous).is_none() {
                return Ok(());
            }
            let aside = parent.join(format!("{}{REPLACED}", slot_directory(target)));
            if aside.exists() {
                fs::remove_dir_all(&aside).map_err(Error::file("remove", &aside))?;
            }
            fs::rename(&dir, &aside).map_err(Error::file("create", &aside))?;
        }
        self.take_content(name, anonymous, &dir)?;
        disk::sync(&parent)
    }

    /// Renames the content of an anonymous volume to a directory of a slot volume. A running container keeps its mount.
    fn take_content(&self, name: &str, anonymous: &str, dir: &Path) -> Result<(), Error> {
        // Excludes the removal of the anonymous volume.
        let mut state = self.lock();
        state.confirm(name);
        fs::rename(self.disk.mount_point(anonymous), dir).map_err(Error::file("create", dir))?;
        self.disk.recreate_content(anonymous)
    }

    /// Atomically creates the directory of a slot volume for a target, unless it exists.
    ///
    /// It takes over the [previous anonymous volume](Self::predecessors). Without such a volume, it gets the files of `image`.
    pub fn prepare_slot_directory(
        &self,
        name: &str,
        owner: &Owner,
        image: Option<&Root>,
        is_running: impl Fn(&str) -> bool,
    ) -> Result<(), Error> {
        let mount_lock = self.lock().get(name)?.mount_lock.clone();
        let _guard = lock(&mount_lock);
        let parent = self.disk.mount_point(name);
        let dir = parent.join(slot_directory(&owner.target));
        if dir.try_exists().map_err(Error::file("read", &dir))? {
            return Ok(());
        }
        if let Some((previous, _)) = self.predecessors(owner, is_running).into_iter().next() {
            self.take_content(name, &previous, &dir)?;
        } else {
            let staging = self.disk.staging_dir()?;
            if let Some(image) = image {
                copy_directory(image, Path::new(&owner.target), &staging.data())
                    .map_err(Error::content("fill", name))?;
            }
            fs::rename(staging.data(), &dir).map_err(Error::file("create", &dir))?;
        }
        disk::sync(&parent)
    }
}

/// Copies a directory of an image, if the image has it.
fn copy_directory(image: &Root, path: &Path, to: &Path) -> Result<(), archive::Error> {
    match image.open_subdirectory(path) {
        Err(archive::Error::NotFound { .. } | archive::Error::NotADirectory { .. }) => return Ok(()),
        found => found?,
    };
    image.copy(path, &Root::open(to)?)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CreateOptions;
    use crate::anonymous::tests::owner;

    #[test]
    fn only_a_written_volume_replaces_a_directory_which_is_then_set_aside() {
        let dir = tempfile::tempdir().unwrap();
        let volumes = Volumes::open(dir.path()).unwrap();
        let slot = volumes.create(CreateOptions::named("slot")).unwrap().mount_point;
        for (written, expected, directories) in [
            (Some("old"), "old", 1),
            (None, "old", 1),
            (Some("newer"), "newer", 2),
            (Some("last"), "last", 2),
        ] {
            let anonymous = volumes.create(CreateOptions::default()).unwrap();
            fs::write(anonymous.mount_point.join("of-image"), "").unwrap();
            volumes.register_new(&anonymous.name, owner(1, 0)).unwrap();
            if let Some(text) = written {
                fs::write(anonymous.mount_point.join("rows"), text).unwrap();
            }

            // The move is repeated after a crash, and for each container with that volume.
            for _ in 0..2 {
                volumes.move_to_slot_volume("slot", "/a/%2F", &anonymous.name).unwrap();
            }

            assert_eq!(fs::read_to_string(slot.join("a%2F%252F/rows")).unwrap(), expected);
            assert_eq!(fs::read_dir(&slot).unwrap().count(), directories);
            assert_eq!(volumes.slot_targets("slot"), ["/a/%2F"]);
        }
    }
}
