//! The process of dockerd.

use std::fs;
use std::path::Path;

/// Returns the command line of the dockerd of this host, if it runs.
pub(crate) fn arguments() -> Option<Vec<String>> {
    let processes = fs::read_dir("/proc").ok()?.flatten().map(|entry| entry.path());
    processes.filter(|process| is_dockerd_of_host(process)).find_map(|process| {
        let line = fs::read_to_string(process.join("cmdline")).ok()?;
        let arguments: Vec<String> = line.split_terminator('\0').map(str::to_owned).collect();
        // dockerd executes itself under other names for helpers, such as docker-untar.
        Path::new(arguments.first()?).ends_with("dockerd").then_some(arguments)
    })
}

/// Processes of other users and of containers do not count, since callers trust the paths in the arguments.
fn is_dockerd_of_host(process: &Path) -> bool {
    let is_shared = |namespace: &&str| {
        let own = fs::read_link(Path::new("/proc/thread-self").join(namespace)).ok();
        fs::read_link(process.join(namespace)).ok() == own
    };
    // The file of a running process is deleted when its package is upgraded.
    fs::read_link(process.join("exe"))
        .is_ok_and(|file| file.ends_with("dockerd") || file.ends_with("dockerd (deleted)"))
        && ["ns/net", "ns/pid", "ns/user"].iter().all(is_shared)
        && fs::read_to_string(process.join("status")).is_ok_and(|status| status.contains("\nUid:\t0\t0\t"))
}
