//! Restricts unsafe code to few crates.

use std::path::Path;

use super::repository::Repository;
use super::source::has_word;
use super::{Rule, Violation};

pub const RULE: Rule = Rule {
    name: "unsafe code",
    description: "`unsafe` is allowed in `cgroup`, `shim`, `container` and `network`, for system calls without \
           a safe wrapper, in `thread-safe`, \
           in the file of `image` that starts writeback, in the file of `daemon` that trims the heap, \
           in the file of `userspace-wireguard` that opens the TUN link, in the file of `drover` that configures NSS, \
           in the file of `volume` that sets the I/O priority, \
           in the file of `lab` that runs code between fork and exec, and in the file of `simulation` that replaces functions of \
           the C library",
    check,
};

const ALLOWED_CRATES: &[&str] = &["cgroup", "shim", "container", "network", "thread-safe"];
const ALLOWED_FILES: &[&str] = &[
    "crates/daemon/daemon/src/resident_memory.rs",
    "crates/daemon/lab/src/process.rs",
    "crates/dev/simulation/src/interpose.rs",
    "crates/drover/src/nss.rs",
    "crates/image/image/src/disk.rs",
    "crates/network/userspace-wireguard/src/tun.rs",
    "crates/runtime/volume/src/io_priority.rs",
];

fn check(repository: &Repository) -> Vec<Violation> {
    let mut violations = Vec::new();
    for krate in repository.crates.iter().filter(|krate| !ALLOWED_CRATES.contains(&krate.name.as_str())) {
        for source in krate
            .sources
            .iter()
            .filter(|source| !ALLOWED_FILES.iter().any(|file| source.path == Path::new(file)))
        {
            for (line, code) in source.code().filter(|(_, code)| has_word(code, "unsafe")) {
                let message = format!("`{}` has unsafe code: {}", krate.name, code.trim());
                violations.push(Violation { file: source.path.clone(), line, message });
            }
        }
    }
    violations
}
