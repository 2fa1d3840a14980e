//! The user of a task, who has to be able to write to its volumes.

use std::path::Path;

use container::InMemoryFile;
use container_config::mounts::MountSource;

use crate::project_volumes::project_source;
use crate::record::Record;
use crate::{Engine, Error};

const PASSWD_BYTES_MAX: u64 = 1 << 20;

impl Engine {
    /// Returns the id of the user of a defined container.
    pub(crate) async fn user_id(&self, record: &Record) -> Result<Option<u32>, Error> {
        // Mounting the root file system is slow, and only a name needs it.
        if let Some(uid) = find_uid(&record.config.user, "") {
            return Ok(Some(uid));
        }
        let read_passwd = |root: &std::fs::File| {
            let root = archive::Root::from_directory(root).ok()?;
            root.read_text(&root.canonicalize(Path::new("/etc/passwd")).ok()?, PASSWD_BYTES_MAX).ok()
        };
        // An unknown user is reported when the container starts.
        let passwd = self.containers().with_rootfs(&record.id, read_passwd).await?.unwrap_or_default();
        Ok(find_uid(&record.config.user, &passwd))
    }

    /// Writes the secrets and configs of a defined container, some of which may belong to its user.
    pub(crate) async fn write_task_files(
        &self,
        record: &Record,
        mut files: Vec<InMemoryFile>,
    ) -> Result<(), Error> {
        if files.iter().any(belongs_to_user) {
            let uid = self.user_id(record).await?.unwrap_or(0);
            files.iter_mut().filter(|file| belongs_to_user(file)).for_each(|file| file.uid = uid);
        }
        self.containers().create_in_memory_files(&record.id, files).await?;
        Ok(())
    }

    /// Gives the empty volumes that a defined container mounts for writing to its user.
    pub(crate) async fn give_empty_volumes(&self, record: &Record, uid: Option<u32>) -> Result<(), Error> {
        let Some(uid) = uid.filter(|uid| *uid != 0) else { return Ok(()) };
        let (engine, mounts) = (self.clone(), record.mounts.clone());
        let give = move |root: &std::fs::File| -> Result<(), Error> {
            let image = archive::Root::from_directory(root).map_err(|error| Error::internal(&error))?;
            for mount in mounts.iter().filter(|mount| !mount.read_only && project_source(mount).is_none()) {
                if let MountSource::Volume { name, subpath, is_populated, .. } = &mount.source {
                    let in_image = image.directory_entry(Path::new(&mount.target)).ok();
                    let image_owner = in_image.filter(|_| *is_populated).map(|entry| entry.uid);
                    engine.volumes().give_empty_directory(name, Path::new(subpath), uid, image_owner)?;
                }
            }
            Ok(())
        };
        self.containers().with_rootfs(&record.id, give).await?
    }
}

pub(crate) fn belongs_to_user(file: &InMemoryFile) -> bool {
    file.uid == model::SecretMount::TASK_USER
}

/// Returns the id of the user in `USER[:GROUP]`.
fn find_uid(user: &str, passwd: &str) -> Option<u32> {
    let name = user.split(':').next().filter(|name| !name.is_empty()).unwrap_or("0");
    name.parse().ok().or_else(|| {
        let fields = passwd.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
        fields.split(':').nth(1)?.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_is_a_number_or_a_name_of_the_image() {
        let passwd = "root:x:0:0::/:\npostgres:x:999:998::/:\n";
        for (user, uid) in [("", Some(0)), ("472:0", Some(472)), ("postgres:root", Some(999)), ("post", None)]
        {
            assert_eq!(find_uid(user, passwd), uid, "{user}");
        }
    }
}
