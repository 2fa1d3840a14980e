//! Finds the dockerd of this host, running or not, and the addresses that it needs: [`DockerHost`], [`SwarmPorts`].
//!
//! The crate only reads files. It never connects to dockerd, which systemd would then start.

mod bridges;
mod installation;
mod options;
mod process;
mod swarm_ports;

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use options::Options;
pub use swarm_ports::SwarmPorts;

/// The directory of dockerd's networks, in its data root. A stopped dockerd is found only if this has its database.
const NETWORK_DIRECTORY: &str = "network/files";

/// A dockerd that runs on this host, or may start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DockerHost {
    pub data_root: PathBuf,
    /// The Unix socket of the API. Unless dockerd runs, it may be a link to the socket of Drover.
    pub socket: PathBuf,
    pub is_running: bool,
    exec_root: PathBuf,
    bip: Option<String>,
}

impl DockerHost {
    /// Returns the dockerd that runs in the namespaces of the caller, which must be root to see it. Otherwise, returns
    /// one that is installed, has run before, and is not disabled in systemd.
    pub fn find() -> Option<Self> {
        match process::arguments() {
            Some(arguments) => Some(Self { is_running: true, ..Self::new(&Options::read(arguments)) }),
            None => Self::installed().filter(|_| !installation::is_disabled(Path::new("/"))),
        }
    }

    /// Returns the dockerd of the default configuration file, if it is installed and has run before.
    pub fn installed() -> Option<Self> {
        let host =
            installation::has_program(Path::new("/")).then(|| Self::new(&Options::read(Vec::new())))?;
        host.network_database().exists().then_some(host)
    }

    fn new(options: &Options) -> Self {
        let sockets = options.values(&["-H", "--host"], "hosts");
        let socket =
            sockets.iter().find_map(|host| host.strip_prefix("unix://").filter(|path| !path.is_empty()));
        let data_root = options.value(&["--data-root", "--graph", "-g"], "data-root");
        Self {
            data_root: data_root.or(options.value(&[], "graph")).unwrap_or("/var/lib/docker").into(),
            socket: socket.unwrap_or("/run/docker.sock").into(),
            is_running: false,
            exec_root: options.value(&["--exec-root"], "exec-root").unwrap_or("/run/docker").into(),
            bip: options.value(&["--bip"], "bip").map(str::to_owned),
        }
    }

    pub fn swarm_directory(&self) -> PathBuf {
        self.data_root.join("swarm")
    }

    pub fn network_directory(&self) -> PathBuf {
        self.data_root.join(NETWORK_DIRECTORY)
    }

    /// Returns `true` from `docker swarm init` or `join` until `docker swarm leave`.
    pub fn is_in_swarm(&self) -> bool {
        self.swarm_state_file().exists()
    }

    /// Returns `true` if an overlay of Swarm is set up, so that the kernel has its data path port open.
    fn has_overlay(&self) -> bool {
        // The namespace of an overlay is named EPOCH-ID. Other names have no hyphen.
        let mut namespaces = std::fs::read_dir(self.exec_root.join("netns")).into_iter().flatten().flatten();
        self.is_running && namespaces.any(|entry| entry.file_name().as_encoded_bytes().contains(&b'-'))
    }

    /// Returns the addresses and prefix lengths that dockerd gives its bridges when it starts, whether they are free
    /// or not. Those of recently removed bridges may be among them.
    pub fn bridge_addresses(&self) -> Vec<(Ipv4Addr, u8)> {
        let mut addresses = bridges::read(&self.network_database());
        addresses.extend(self.bip.as_deref().and_then(bridges::parse_address));
        addresses
    }

    fn swarm_state_file(&self) -> PathBuf {
        self.swarm_directory().join("docker-state.json")
    }

    fn network_database(&self) -> PathBuf {
        self.network_directory().join("local-kv.db")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_and_sockets_come_from_flags_the_file_or_defaults() {
        for (flags, json, expected) in [
            ("-H fd://", "{}", "/var/lib/docker /run/docker.sock"),
            ("-H unix:// --data-root", "not JSON", "/var/lib/docker /run/docker.sock"),
            ("--data-root /a -H tcp://:2375 --host=unix:///s", "{}", "/a /s"),
            ("--data-root=/a --data-root=/b -Hunix:///s", "{}", "/b /s"),
            ("--host-gateway-ip unix:///x -g /a", "{}", "/a /run/docker.sock"),
            ("", r#"{"data-root": "/a", "hosts": ["fd://", "unix:///s"]}"#, "/a /s"),
            ("", r#"{"data-root": "", "graph": "/a"}"#, "/a /run/docker.sock"),
        ] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, json).unwrap();
            let line = format!("dockerd --config-file {} {flags}", file.path().display());

            let host = DockerHost::new(&Options::read(line.split_whitespace().map(str::to_owned).collect()));

            assert_eq!(format!("{} {}", host.data_root.display(), host.socket.display()), expected, "{line}");
        }
    }
}
