//! Creates a project volume with a copy of a host path. The original is only read.

mod processes;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use archive::Root;
use archive::mirror::{Pass, Progress, Writers};
use model::{EMPTY_PROJECT_SOURCE, STACK_LABEL, VolumeId};

use crate::disk::NewVolume;
use crate::inventory::Priority;
use crate::{Error, StagingCopy, Volumes, name};

impl Volumes {
    /// Copies a directory or a file with its owners, modes and times. The volume appears only once the copy is complete, and
    /// only if no process has used the path before and after it.
    pub fn adopt(
        &self,
        name: &str,
        id: VolumeId,
        stack: &str,
        path: &str,
        progress: Progress<'_>,
    ) -> Result<(), Error> {
        name::check(name)?;
        self.lock().check_receivable(name)?;
        let mut copy = StagingCopy::new(self.read_host_path(path)?, None);
        check_unused(copy.source().path())?;
        copy.update(Pass { writers: Writers::Suspended, settle_time: Duration::ZERO, progress })?;
        check_unused(copy.source().path())?;
        let staging = copy.into_directory().expect("a copy without a fingerprint is always made");
        Root::open_volume(&staging.data())
            .and_then(|root| root.sync())
            .map_err(Error::content("fill", name))?;

        let labels = BTreeMap::from([
            (STACK_LABEL.to_owned(), stack.to_owned()),
            (label::PROJECT_SOURCE.name.to_owned(), EMPTY_PROJECT_SOURCE.to_owned()),
        ]);
        progress(0).map_err(|_| Error::CopyInterrupted { name: name.to_owned() })?;
        let mut state = self.lock();
        state.check_receivable(name)?;
        let volume = NewVolume { name, id: Some(id), labels, options: BTreeMap::new() };
        state.insert(self.disk.create(&staging, volume)?);
        state.report(name, Priority::Required);
        Ok(())
    }
}

fn check_unused(path: &Path) -> Result<(), Error> {
    match processes::find_user(path).map_err(Error::file("read", path))? {
        Some((path, process)) => Err(Error::PathInUse { path, process }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File, Permissions};
    use std::io;
    use std::os::unix::fs::PermissionsExt;
    use std::time::SystemTime;

    use super::*;

    const ID: VolumeId = VolumeId::from_bits(1);

    /// Returns a directory, the volumes in it, and its path with the file `upload`.
    fn host() -> (tempfile::TempDir, Volumes, String) {
        let dir = tempfile::tempdir().unwrap();
        let (volumes, path) = (Volumes::open(&dir.path().join("volumes")).unwrap(), dir.path().join("data"));
        fs::create_dir(&path).unwrap();
        fs::write(path.join("upload"), "picture").unwrap();
        (dir, volumes, path.display().to_string())
    }

    #[test]
    fn copy_has_the_modes_and_times_of_a_directory_or_a_file() {
        let (_dir, volumes, path) = host();
        let upload = format!("{path}/upload");
        File::open(&upload).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        fs::set_permissions(&upload, Permissions::from_mode(0o600)).unwrap();

        for (name, source, file) in [("shop_dir", &path, "upload"), ("shop_file", &upload, "file")] {
            volumes.adopt(name, crate::identity::random(), "shop", source, &|_| Ok(())).unwrap();

            let copy = volumes.get(name).unwrap().mount_point.join(file);
            let metadata = copy.metadata().unwrap();
            assert_eq!(fs::read_to_string(copy).unwrap(), "picture");
            assert_eq!(metadata.permissions().mode() & 0o777, 0o600);
            assert_eq!(metadata.modified().unwrap(), SystemTime::UNIX_EPOCH);
        }
    }

    #[test]
    fn only_a_writer_of_data_prevents_the_copy() {
        let (_dir, volumes, path) = host();
        let _reader = File::open(format!("{path}/upload")).unwrap();
        let _editor = File::create(format!("{path}/.upload.swp")).unwrap();
        volumes.adopt("shop_read", ID, "shop", &path, &|_| Ok(())).unwrap();

        let _writer = File::create(format!("{path}/log")).unwrap();
        let result = volumes.adopt("shop_written", ID, "shop", &path, &|_| Ok(()));

        assert!(matches!(result, Err(Error::PathInUse { path, .. }) if path.ends_with("log")));
        assert!(volumes.get("shop_written").is_err());
    }

    #[test]
    fn interrupted_copy_becomes_no_volume() {
        let (_dir, volumes, path) = host();

        let result =
            volumes.adopt("shop_data", ID, "shop", &path, &|_| Err(io::ErrorKind::Interrupted.into()));

        assert!(matches!(result, Err(Error::CopyInterrupted { .. })));
        assert!(volumes.list().is_empty());
    }
}
