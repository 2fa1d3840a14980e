//! The writable mounts of a task whose file systems are full.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::thread::{Builder, JoinHandle};

use disk_space::Capacity;
use engine::WritableMount;
use nix::sys::statvfs::{FsFlags, statvfs};
use problem::node_report::container::FullMount;

/// Writes fail before the last block is used: databases allocate whole segments.
const FREE_BYTES_MIN: u64 = 16 << 20;
const FREE_INODES_MIN: u64 = 16;

/// The mounts that have to be checked again, and the full ones.
type Scan = (Vec<WritableMount>, Vec<FullMount>);

/// Observes the mounts of one task.
pub(super) struct Observer {
    mounts: Vec<WritableMount>,
    full: Vec<FullMount>,
    /// A network file system may never answer. Neither other tasks nor the exit of the daemon wait for this thread.
    scan: Option<JoinHandle<Scan>>,
}

impl Observer {
    pub(super) fn new(mounts: Vec<WritableMount>) -> Self {
        Self { mounts, full: Vec::new(), scan: None }
    }

    /// Returns the result of the last finished scan, and starts the next one unless one is in progress.
    pub(super) fn observe(&mut self, data_root: &Path) -> Vec<FullMount> {
        if let Some(Ok(result)) = self.scan.take_if(|scan| scan.is_finished()).map(JoinHandle::join) {
            (self.mounts, self.full) = result;
        }
        if self.scan.is_none() && !self.mounts.is_empty() {
            let (mounts, data_root) = (self.mounts.clone(), data_root.to_owned());
            self.scan = Builder::new().name("mount-scan".into()).spawn(move || scan(mounts, &data_root)).ok();
        }
        self.full.clone()
    }
}

/// Leaves out sockets and devices, and the file system of the data root, which is a problem of the node.
fn scan(mut mounts: Vec<WritableMount>, data_root: &Path) -> Scan {
    let root_device = data_root.metadata().ok().map(|root| root.dev());
    let is_left_out = |it: std::fs::Metadata| Some(it.dev()) == root_device || !(it.is_dir() || it.is_file());
    mounts.retain(|mount| !mount.host_path.metadata().is_ok_and(is_left_out));
    let full = mounts.iter().filter_map(check).collect();
    (mounts, full)
}

fn check(mount: &WritableMount) -> Option<FullMount> {
    let status = statvfs(&mount.host_path).ok().filter(|it| !it.flags().contains(FsFlags::ST_RDONLY))?;
    let to_bytes = |blocks: u64| blocks.saturating_mul(status.fragment_size());
    let bytes = Capacity { free: to_bytes(status.blocks_available()), total: to_bytes(status.blocks()) };
    let inodes = Capacity { free: status.files_available(), total: status.files() };
    let lacks_bytes = is_exhausted(bytes, FREE_BYTES_MIN);
    (lacks_bytes || is_exhausted(inodes, FREE_INODES_MIN)).then(|| FullMount {
        target: mount.target.clone(),
        volume: mount.volume.clone(),
        lacks_inodes: !lacks_bytes,
    })
}

fn is_exhausted(Capacity { free, total }: Capacity, min: u64) -> bool {
    free < min.min(total.div_ceil(50))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_means_little_room_in_bytes_and_in_percent() {
        for (free, total, expected) in [
            (0, 1 << 20, true),
            (1 << 19, 1 << 20, false),
            (1 << 20, 1 << 40, true),
            (1 << 30, 1 << 40, false),
            (0, 0, false),
        ] {
            assert_eq!(is_exhausted(Capacity { free, total }, FREE_BYTES_MIN), expected, "{free} of {total}");
        }
    }

    #[test]
    fn scan_that_hangs_is_neither_awaited_nor_repeated() {
        let (_sender, receiver) = std::sync::mpsc::channel::<Scan>();
        let hanging = std::thread::spawn(move || receiver.recv().unwrap_or_default());
        let thread = hanging.thread().id();
        let mounts = vec![WritableMount { target: "/data".into(), volume: None, host_path: "data".into() }];
        let mut observer = Observer { mounts, full: vec![FullMount::default()], scan: Some(hanging) };

        assert_eq!(observer.observe(Path::new("root")).len(), 1);
        assert_eq!(observer.scan.unwrap().thread().id(), thread);
    }
}
