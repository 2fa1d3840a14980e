//! The detection of dm-crypt below a file system.

use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use nix::sys::stat::{major, minor};

use crate::Volumes;
use crate::disk::unescape_mount_point;

/// The devices of cryptsetup that encrypt nothing.
const PLAINTEXT_TYPES: [&str; 3] = ["VERITY-", "INTEGRITY-", "SUBDEV-"];

impl Volumes {
    /// Returns `true` if the volumes are on dm-crypt. Encryption by a file system or a provider is not detected.
    pub fn is_encrypted(&self) -> bool {
        block_device(self.disk.root()).is_some_and(|device| is_on_dm_crypt(&device))
    }
}

/// Returns the directory in sysfs of the device with a path.
fn block_device(path: &Path) -> Option<PathBuf> {
    let mut number = fs::metadata(path).ok()?.dev();
    // Btrfs reports an anonymous device.
    if major(number) == 0 {
        let table = fs::read("/proc/thread-self/mountinfo").ok()?;
        let source = mount_source(&String::from_utf8_lossy(&table), &path.canonicalize().ok()?)?;
        number = fs::metadata(source).ok().filter(|found| found.file_type().is_block_device())?.rdev();
    }
    Some(PathBuf::from(format!("/sys/dev/block/{}:{}", major(number), minor(number))))
}

/// Returns the source of the mount that contains a path.
fn mount_source(mountinfo: &str, path: &Path) -> Option<String> {
    let mounts = mountinfo.lines().filter_map(|line| {
        let (mount, file_system) = line.split_once(" - ")?;
        Some((unescape_mount_point(mount.split(' ').nth(4)?), file_system.split(' ').nth(1)?))
    });
    let (_, source) =
        mounts.filter(|(point, _)| path.starts_with(point)).max_by_key(|(point, _)| point.len())?;
    Some(unescape_mount_point(source))
}

/// Returns `true` if a device in sysfs is one of dm-crypt, or if all devices below it are, as with LVM on LUKS.
fn is_on_dm_crypt(device: &Path) -> bool {
    if device.join("partition").exists() {
        return is_on_dm_crypt(&device.join(".."));
    }
    let uuid = fs::read_to_string(device.join("dm/uuid")).unwrap_or_default();
    let is_cipher = |rest: &str| !PLAINTEXT_TYPES.iter().any(|name| rest.starts_with(name));
    if uuid.strip_prefix("CRYPT-").is_some_and(is_cipher) {
        return true;
    }
    let entries = fs::read_dir(device.join("slaves")).into_iter().flatten().flatten();
    let below: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    !below.is_empty() && below.iter().all(|device| is_on_dm_crypt(device))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn device_is_encrypted_if_all_its_data_passes_dm_crypt() {
        let cases: [(&[(&str, &str)], bool); 6] = [
            (&[], false),
            (&[("dm/uuid", "CRYPT-LUKS2-1-root")], true),
            (&[("dm/uuid", "CRYPT-INTEGRITY-root")], false),
            (&[("dm/uuid", "LVM-1"), ("slaves/dm-0/dm/uuid", "CRYPT-PLAIN-a")], true),
            (&[("slaves/dm-0/dm/uuid", "CRYPT-LUKS2-1-a"), ("slaves/sdb/size", "1")], false),
            (&[("partition", "1"), ("../slaves/dm-0/dm/uuid", "CRYPT-LUKS1-1-a")], true),
        ];
        for (files, expected) in cases {
            let sysfs = tempfile::tempdir().unwrap();
            let device = sysfs.path().join("device");
            for (name, content) in files {
                let path = device.join(name);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, content).unwrap();
            }

            assert_eq!(is_on_dm_crypt(&device), expected, "{files:?}");
        }
    }

    #[test]
    fn innermost_mount_names_the_device() {
        let table =
            "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 0:31 /@ /var rw shared:1 - btrfs /dev/mapper/var rw\n";

        assert_eq!(mount_source(table, Path::new("/var/lib")).unwrap(), "/dev/mapper/var");
        assert_eq!(mount_source(table, Path::new("/various")).unwrap(), "/dev/sda1");
    }
}
