//! Tests of volumes with mount options.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use volume::{CreateOptions, Error, Volumes};

/// A directory of volumes that unmounts them when it is dropped.
struct VolumeDirectory(tempfile::TempDir);

impl VolumeDirectory {
    fn new() -> VolumeDirectory {
        assert!(nix::unistd::geteuid().is_root(), "these tests mount: run them as root");
        VolumeDirectory(tempfile::tempdir().unwrap())
    }

    fn open(&self) -> Volumes {
        Volumes::open(&self.0.path().join("volumes")).unwrap()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }
}

impl Drop for VolumeDirectory {
    fn drop(&mut self) {
        for entry in fs::read_dir(self.path("volumes")).into_iter().flatten().flatten() {
            let _ = umount2(&entry.path().join("_data"), MntFlags::MNT_DETACH);
        }
    }
}

fn create(volumes: &Volumes, name: &str, kind: &str, device: &str, o: &str) {
    let pairs = [("type", kind), ("device", device), ("o", o)];
    let options: BTreeMap<_, _> = pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
    volumes.create(CreateOptions { options, ..CreateOptions::named(name) }).unwrap();
}

/// Returns the lines of /proc/self/mounts for a path.
fn mount_lines(path: &Path) -> Vec<String> {
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap();
    let target = format!(" {} ", path.display());
    mounts.lines().filter(|line| line.contains(&target)).map(str::to_owned).collect()
}

#[test]
fn tmpfs_is_mounted_from_the_first_user_to_the_last() {
    let dir = VolumeDirectory::new();
    let volumes = dir.open();
    create(&volumes, "fast", "tmpfs", "tmpfs", "size=1m,uid=1000,nosuid");
    let path = volumes.mount_point("fast").unwrap();
    assert!(mount_lines(&path).is_empty());

    assert_eq!(volumes.acquire("fast", "a").unwrap(), path);
    volumes.acquire("fast", "b").unwrap();
    volumes.acquire("fast", "b").unwrap();
    fs::write(path.join("file"), "x").unwrap();
    let lines = mount_lines(&path);
    assert!(lines.len() == 1 && lines[0].contains("size=1024k") && lines[0].contains("nosuid"), "{lines:?}");

    volumes.release("fast", "a").unwrap();
    assert!(path.join("file").exists());
    volumes.release("fast", "b").unwrap();
    assert!(mount_lines(&path).is_empty() && !path.join("file").exists());
    volumes.release("fast", "b").unwrap();
    volumes.remove("fast").unwrap();
}

#[test]
fn bound_directory_is_the_volume_and_outlives_it() {
    let dir = VolumeDirectory::new();
    let volumes = dir.open();
    fs::create_dir(dir.path("device")).unwrap();
    fs::write(dir.path("device/file"), "x").unwrap();
    create(&volumes, "bound", "none", dir.path("device").to_str().unwrap(), "bind,ro");

    let path = volumes.acquire("bound", "a").unwrap();
    assert_eq!(fs::read_to_string(path.join("file")).unwrap(), "x");
    assert!(fs::write(path.join("file"), "y").is_err());
    volumes.release("bound", "a").unwrap();
    volumes.remove("bound").unwrap();

    assert_eq!(fs::read_to_string(dir.path("device/file")).unwrap(), "x");
}

#[test]
fn restart_keeps_used_mounts_and_unmounts_the_rest() {
    let dir = VolumeDirectory::new();
    let volumes = dir.open();
    for name in ["used", "unused"] {
        create(&volumes, name, "tmpfs", "tmpfs", "");
        let path = volumes.acquire(name, "a").unwrap();
        fs::write(path.join("file"), "x").unwrap();
    }
    drop(volumes);

    let volumes = dir.open();
    let path = volumes.acquire("used", "a").unwrap();
    volumes.unmount_unused().unwrap();

    assert_eq!(
        (mount_lines(&path).len(), fs::read_to_string(path.join("file")).unwrap()),
        (1, "x".to_owned())
    );
    assert!(mount_lines(&volumes.mount_point("unused").unwrap()).is_empty());
}

/// Mounts a file system that returns only errors, like that of an NFS server that has forgotten its clients.
fn mount_dead_file_system(path: &Path) {
    let server = File::options().read(true).write(true).open("/dev/fuse").unwrap();
    let options = format!("fd={},rootmode=40000,user_id=0,group_id=0", server.as_raw_fd());
    mount(Some("dead"), path, Some("fuse"), MsFlags::empty(), Some(options.as_str())).unwrap();
}

#[test]
fn volume_whose_server_is_gone_is_known_after_a_restart() {
    let dir = VolumeDirectory::new();
    let volumes = dir.open();
    create(&volumes, "share", "none", "/nowhere/at/all", "bind");
    let path = volumes.mount_point("share").unwrap();
    mount_dead_file_system(&path);
    assert!(fs::metadata(&path).is_err());

    let volumes = dir.open();

    assert_eq!(volumes.acquire("share", "a").unwrap(), path);
    volumes.release("share", "a").unwrap();
    assert!(mount_lines(&path).is_empty());
    volumes.remove("share").unwrap();
}

#[test]
fn missing_device_is_reported_and_leaves_no_reference() {
    let dir = VolumeDirectory::new();
    let volumes = dir.open();
    create(&volumes, "broken", "none", "/nowhere/at/all", "bind");

    let error = volumes.acquire("broken", "a").unwrap_err();

    assert!(matches!(error, Error::Mount { .. }), "{error}");
    assert!(error.to_string().starts_with("failed to mount local volume: mount /nowhere/at/all:"), "{error}");
    volumes.remove("broken").unwrap();
}

#[test]
fn removing_a_volume_with_unreadable_metadata_keeps_the_files_of_its_device() {
    let dir = VolumeDirectory::new();
    let device = dir.path("device");
    fs::create_dir(&device).unwrap();
    fs::write(device.join("file"), "x").unwrap();
    let volumes = dir.open();
    create(&volumes, "share", "none", device.to_str().unwrap(), "bind");
    let path = volumes.acquire("share", "a").unwrap();
    fs::write(dir.path("volumes/share/volume.json"), "").unwrap();

    dir.open().remove("share").unwrap();

    assert!(mount_lines(&path).is_empty() && !path.exists());
    assert_eq!(fs::read_to_string(device.join("file")).unwrap(), "x");
}
