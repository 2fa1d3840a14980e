//! The resolver configuration of the machine, and that of hosts with egress.

use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};

use crate::error::{Error, Result};

const PATH: &str = "/etc/resolv.conf";
/// The kernel's limit for symbolic links in a path.
const LINKS_MAX: usize = 40;

/// Reads the file. For resolvers, a missing one is empty.
pub(super) fn read() -> String {
    String::from_utf8_lossy(&fs::read(PATH).unwrap_or_default()).into_owned()
}

/// Returns the name servers, by default the local one.
pub(super) fn name_servers(text: &str) -> Vec<IpAddr> {
    let values = text.lines().filter_map(|line| line.strip_prefix("nameserver")?.split_whitespace().next());
    let servers: Vec<IpAddr> = values.filter_map(|value| value.parse().ok()).collect();
    if servers.is_empty() { vec![Ipv4Addr::LOCALHOST.into()] } else { servers }
}

/// Returns the machine's configuration with the gateway as its only name server.
pub(crate) fn for_host(gateway: Ipv4Addr) -> String {
    let machine = read();
    let others: Vec<&str> = machine.lines().filter(|line| !line.starts_with("nameserver")).collect();
    format!("nameserver {gateway}\n{}\n", others.join("\n"))
}

/// Replaces the file in the mount namespace of a host, which has its own `/run` already.
pub(crate) fn install(text: &str) -> Result<()> {
    let follow = |link: &PathBuf| Some(link.parent()?.join(fs::read_link(link).ok()?));
    let target =
        std::iter::successors(Some(PathBuf::from(PATH)), follow).take(LINKS_MAX).last().unwrap_or_default();
    // With systemd-resolved and NetworkManager, the file is a link into `/run`.
    let existing = target.ancestors().find_map(|path| path.canonicalize().ok());
    if let Some(dir) = target.parent().filter(|_| existing.is_some_and(|path| path.starts_with("/run"))) {
        return fs::create_dir_all(dir)
            .and_then(|()| fs::write(&target, text))
            .map_err(Error::file("write", &target));
    }
    let source = Path::new("/run/resolv.conf");
    fs::write(source, text).map_err(Error::file("write", source))?;
    mount(Some(source), PATH, None::<&str>, MsFlags::MS_BIND, None::<&str>)
        .map_err(Error::system(format!("mount the host's {PATH}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_servers_are_read_in_order() {
        for (text, expected) in [
            (
                "#nameserver 192.0.2.9\nnameserver\t192.0.2.1 # a\nnameserver\nnameserver ::1",
                "[192.0.2.1, ::1]",
            ),
            ("search a.test\nnameserver x", "[127.0.0.1]"),
        ] {
            assert_eq!(format!("{:?}", name_servers(text)), expected);
        }
    }
}
