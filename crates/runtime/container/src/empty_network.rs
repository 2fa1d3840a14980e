//! The network of a container that has none.

use std::fs::File;

use nix::sched::{CloneFlags, unshare};

/// Returns a network namespace without interfaces, which lasts while the file is open or a process is in it.
pub fn empty_network_namespace() -> std::io::Result<File> {
    // Only the calling thread enters the namespace, so it must not be one of a pool.
    let create = || {
        unshare(CloneFlags::CLONE_NEWNET)?;
        File::open("/proc/thread-self/ns/net")
    };
    std::thread::spawn(create).join().expect("creating a namespace does not panic")
}
