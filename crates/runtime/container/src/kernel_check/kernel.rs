//! The state of the running kernel, from `/proc`, `/sys` and its directory of modules.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The facts about a kernel that the checks need.
#[derive(Debug, Clone, Default)]
pub struct Kernel {
    /// The release, as `uname -r` prints it.
    pub(crate) release: String,
    /// Modules that are built in, loaded or installed; `None` if there is no list of them, as in a container.
    pub(crate) modules: Option<BTreeSet<String>>,
    /// The cgroup controllers that are enabled, of both versions.
    pub(crate) controllers: BTreeSet<String>,
    pub(crate) namespaces: BTreeSet<String>,
    pub(crate) has_seccomp: bool,
    /// The type of the file system that holds the data root.
    pub(crate) data_file_system: String,
}

impl Kernel {
    /// Reads the state of the running kernel. The data root may be missing.
    pub fn read(data_root: &Path) -> Self {
        let release = read("/proc/sys/kernel/osrelease").trim().to_owned();
        let dir = Path::new("/lib/modules").join(&release);
        let lists =
            fs::read_to_string(dir.join("modules.builtin")).map(|list| list + &read(dir.join("modules.dep")));
        let mounts = read("/proc/self/mounts");
        let data_root = data_root.ancestors().find_map(|dir| dir.canonicalize().ok()).unwrap_or_default();
        Self {
            release,
            modules: lists.ok().map(|lists| module_names(&lists).chain(entries("/sys/module")).collect()),
            controllers: read("/sys/fs/cgroup/cgroup.controllers")
                .split_whitespace()
                .chain(version_1_controllers(&mounts))
                .map(str::to_owned)
                .collect(),
            namespaces: entries("/proc/self/ns").collect(),
            has_seccomp: Path::new("/proc/sys/kernel/seccomp").exists(),
            data_file_system: file_system_of(&mounts, &data_root).to_owned(),
        }
    }
}

fn read(path: impl AsRef<Path>) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

fn entries(dir: &str) -> impl Iterator<Item = String> + use<> {
    fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
}

/// Returns the names in lines such as `kernel/drivers/net/veth.ko.xz: DEPENDENCY…`.
fn module_names(lists: &str) -> impl Iterator<Item = String> {
    lists.lines().filter_map(|line| Some(line.split_once(".ko")?.0.rsplit('/').next()?.replace('-', "_")))
}

/// Returns the target, the type and the options of each mount in the text of `/proc/self/mounts`.
fn mount_entries(mounts: &str) -> impl Iterator<Item = [&str; 3]> {
    mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(1);
        Some([fields.next()?, fields.next()?, fields.next()?])
    })
}

fn version_1_controllers(mounts: &str) -> impl Iterator<Item = &str> {
    mount_entries(mounts)
        .filter(|[_, kind, _]| *kind == "cgroup")
        .flat_map(|[_, _, options]| options.split(','))
}

fn file_system_of<'a>(mounts: &'a str, path: &Path) -> &'a str {
    let above = mount_entries(mounts).filter(|[target, ..]| path.starts_with(target.replace("\\040", " ")));
    above.max_by_key(|[target, ..]| target.len()).map_or("", |[_, kind, _]| kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOUNTS: &str = "overlay / overlay rw 0 0\n\
                          cgroup /sys/fs/cgroup/cpu,cpuacct cgroup rw,cpu,cpuacct 0 0\n\
                          /dev/vdb /my\\040disk ext4 rw 0 0\n";

    #[test]
    fn lists_of_the_kernel_are_parsed() {
        let lists = "kernel/fs/overlayfs/overlay.ko\nkernel/a/nft-x.ko.zst: kernel/b/other.ko.zst\n";

        assert_eq!(module_names(lists).collect::<Vec<_>>(), ["overlay", "nft_x"]);
        assert_eq!(version_1_controllers(MOUNTS).collect::<Vec<_>>(), ["rw", "cpu", "cpuacct"]);
        assert_eq!(file_system_of(MOUNTS, Path::new("/my disk/drover")), "ext4");
        assert_eq!(file_system_of(MOUNTS, Path::new("/my disk 2")), "overlay");
    }

    #[test]
    fn running_kernel_is_read() {
        let kernel = Kernel::read(Path::new("/proc/absent/drover"));

        assert!(crate::kernel_check::version(&kernel.release).is_some(), "{}", kernel.release);
        assert!(kernel.namespaces.contains("mnt"));
        assert_eq!(kernel.data_file_system, "proc");
    }
}
