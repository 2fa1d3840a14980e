//! Turns on IPv6 forwarding without taking away the host's own routes.

use std::fs;
use std::path::Path;

use crate::Error;
use crate::namespace::{is_sysctl, set_sysctl, set_sysctl_if_supported};

pub(crate) const FORWARDING: &str = "net/ipv6/conf/all/forwarding";

/// Turns forwarding on in the calling thread's namespace, unless it is on.
///
/// A host that forwards ignores router advertisements and deletes the routes that it learned from them, except on links
/// with `accept_ra=2`. All links that accept advertisements get that value first, and so do future ones.
pub(crate) fn enable() -> Result<(), Error> {
    if !is_sysctl(FORWARDING, "0") {
        return Ok(());
    }
    let directory = Path::new("/proc/sys/net/ipv6/conf");
    let entries = fs::read_dir(directory).map_err(Error::file("list", directory))?;
    for link in entries.flatten().map(|entry| entry.file_name()) {
        let sysctl = |name: &str| format!("net/ipv6/conf/{}/{name}", link.display());
        if is_sysctl(&sysctl("accept_ra"), "1") && is_sysctl(&sysctl("forwarding"), "0") {
            // The link may have been removed meanwhile.
            set_sysctl_if_supported(&sysctl("accept_ra"), "2")?;
        }
    }
    set_sysctl(FORWARDING, "1")
}
