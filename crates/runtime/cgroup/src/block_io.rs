//! Limits of block I/O by device, in cgroup version 1 and 2.

use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::limits::{io_weight, write};
use crate::{Cgroups, Error};

/// A limit for one block device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockDeviceLimit {
    /// The device node on the host. Its numbers are read at each start, since they can change with a reboot.
    pub path: PathBuf,
    pub kind: BlockLimitKind,
    /// The rate or the weight; 0 means none.
    pub value: u64,
}

/// What a [`BlockDeviceLimit`] limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BlockLimitKind {
    /// The relative weight under contention, from 10 to 1000.
    Weight,
    ReadBps,
    WriteBps,
    ReadIops,
    WriteIops,
}

impl Cgroups {
    pub(crate) fn set_block_limit(&self, limit: &BlockDeviceLimit) -> Result<(), Error> {
        let (dir, settings) = match (self.controller_dir("blkio"), self.unified_dir()) {
            (Some(dir), _) => (dir, limit.version_1()),
            (None, Some(dir)) => (dir, limit.version_2()),
            (None, None) => return Err(Error::MissingController("blkio")),
        };
        let device = device_numbers(&limit.path)?;
        let mut errors = Vec::new();
        for (file, value) in settings {
            match write(&dir.join(file), &format!("{device} {value}")) {
                Ok(()) => return Ok(()),
                Err(error) => errors.push(error),
            }
        }
        let requirement = match limit.kind {
            BlockLimitKind::Weight if limit.value == 0 => return Ok(()),
            BlockLimitKind::Weight => "weights need a disk with the I/O scheduler bfq",
            BlockLimitKind::ReadBps
            | BlockLimitKind::WriteBps
            | BlockLimitKind::ReadIops
            | BlockLimitKind::WriteIops => "rates need a whole disk, not a partition",
        };
        Err(Error::BlockLimit {
            device: limit.path.clone(),
            requirement,
            source: Box::new(errors.swap_remove(0)),
        })
    }
}

impl BlockDeviceLimit {
    /// Returns alternative control files, each with the value that follows the numbers of the device.
    fn version_1(&self) -> Vec<(&'static str, String)> {
        let files: &[&'static str] = match self.kind {
            BlockLimitKind::Weight => &["blkio.bfq.weight_device", "blkio.weight_device"],
            BlockLimitKind::ReadBps => &["blkio.throttle.read_bps_device"],
            BlockLimitKind::WriteBps => &["blkio.throttle.write_bps_device"],
            BlockLimitKind::ReadIops => &["blkio.throttle.read_iops_device"],
            BlockLimitKind::WriteIops => &["blkio.throttle.write_iops_device"],
        };
        let unlimited = if self.kind == BlockLimitKind::Weight { "default" } else { "0" };
        files.iter().map(|file| (*file, number_or(self.value, unlimited))).collect()
    }

    fn version_2(&self) -> Vec<(&'static str, String)> {
        let key = match self.kind {
            BlockLimitKind::Weight => {
                let converted = self.io_weight().unwrap_or(0);
                return vec![
                    ("io.bfq.weight", number_or(self.value, "default")),
                    ("io.weight", number_or(converted, "default")),
                ];
            }
            BlockLimitKind::ReadBps => "rbps",
            BlockLimitKind::WriteBps => "wbps",
            BlockLimitKind::ReadIops => "riops",
            BlockLimitKind::WriteIops => "wiops",
        };
        vec![("io.max", format!("{key}={}", number_or(self.value, "max")))]
    }

    /// Returns the weight in the range of version 2, if this is one.
    pub(crate) fn io_weight(&self) -> Option<u64> {
        let weight = u16::try_from(self.value)
            .ok()
            .filter(|weight| *weight != 0 && self.kind == BlockLimitKind::Weight);
        weight.as_ref().map(io_weight).map(u64::from)
    }
}

fn number_or(value: u64, unlimited: &str) -> String {
    if value == 0 { unlimited.to_owned() } else { value.to_string() }
}

/// Returns `MAJOR:MINOR` of a block device.
fn device_numbers(path: &Path) -> Result<String, Error> {
    let meta = fs::metadata(path).map_err(Error::file("limit the I/O of", path))?;
    if !meta.file_type().is_block_device() {
        return Err(Error::NotBlockDevice(path.to_owned()));
    }
    Ok(format!("{}:{}", libc::major(meta.rdev()), libc::minor(meta.rdev())))
}

#[cfg(test)]
mod tests {
    use super::BlockLimitKind::*;
    use super::*;

    #[test]
    fn limits_are_translated_for_both_versions() {
        for (kind, value, in_version_1, in_version_2) in [
            (ReadBps, 5, "blkio.throttle.read_bps_device 5", "io.max rbps=5"),
            (WriteBps, 0, "blkio.throttle.write_bps_device 0", "io.max wbps=max"),
            (ReadIops, 7, "blkio.throttle.read_iops_device 7", "io.max riops=7"),
            (WriteIops, 7, "blkio.throttle.write_iops_device 7", "io.max wiops=7"),
            (
                Weight,
                500,
                "blkio.bfq.weight_device 500, blkio.weight_device 500",
                "io.bfq.weight 500, io.weight 4950",
            ),
        ] {
            let limit = BlockDeviceLimit { path: "/dev/sda".into(), kind, value };

            let texts = [limit.version_1(), limit.version_2()].map(|settings| {
                settings.iter().map(|(file, value)| format!("{file} {value}")).collect::<Vec<_>>().join(", ")
            });

            assert_eq!(texts, [in_version_1, in_version_2]);
        }
    }
}
