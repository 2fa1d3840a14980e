//! Properties of this host: name, CPUs, memory, kernel and labels.

use std::collections::BTreeMap;
use std::path::Path;

use container_config::spec::LOG_DRIVERS;
use model::{
    DaemonPorts, EngineDescription, GenericResource, NodeDescription, Platform, Plugin, Subnet, TlsInfo,
};
use network::Ipv4Net;

pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Properties of this host that do not change while the daemon runs.
#[derive(Debug, Clone)]
pub struct HostProperties {
    pub hostname: String,
    pub cpus: u64,
    pub memory_bytes: u64,
    /// Set if the kernel accounts for swap, so that it can be limited.
    pub swap_limit: bool,
    /// The kernel release.
    pub kernel: String,
    pub operating_system: String,
    /// Labels from the daemon's configuration.
    pub labels: BTreeMap<String, String>,
    /// Resources from the daemon's configuration that tasks can reserve.
    pub generic_resources: Vec<GenericResource>,
    /// The ports on which the daemon listens.
    pub ports: DaemonPorts,
}

impl HostProperties {
    /// Detects the properties of this host.
    pub fn detect(
        hostname: Option<String>,
        labels: BTreeMap<String, String>,
        generic_resources: Vec<GenericResource>,
        ports: DaemonPorts,
    ) -> Self {
        let own =
            || nix::unistd::gethostname().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        Self {
            hostname: hostname.unwrap_or_else(own),
            cpus: std::thread::available_parallelism().map_or(1, |cpus| cpus.get() as u64),
            memory_bytes: memory_bytes(),
            swap_limit: has_swap_limit(Path::new("/sys/fs/cgroup")),
            kernel: read_line("/proc/sys/kernel/osrelease"),
            operating_system: os_name(),
            labels,
            generic_resources,
            ports,
        }
    }

    /// Returns the description that this node reports to the cluster, given the networks that the host reaches.
    pub fn description_with_networks(&self, networks: &[Ipv4Net]) -> NodeDescription {
        let subnets = networks.iter().filter_map(|net| Subnet::containing(net.address(), net.prefix()));
        let mut description = NodeDescription { host_networks: subnets.collect(), ..self.description() };
        description
            .engine
            .plugins
            .extend(network::supports_transparent_proxies().then(Plugin::client_address));
        description
    }

    /// Returns the part of the node's description that does not change.
    pub fn description(&self) -> NodeDescription {
        let plugin = |kind: &str, name: &str| Plugin { kind: kind.into(), name: name.into() };
        let log_plugins = LOG_DRIVERS.iter().map(|name| plugin("Log", name));
        let others = [
            plugin("Network", "overlay"),
            Plugin::image_registry(),
            Plugin::host_ip(),
            Plugin::encryption(),
            plugin("Volume", "local"),
            Plugin::format(model::FormatVersion::CURRENT),
        ];
        NodeDescription {
            hostname: self.hostname.clone(),
            platform: Platform { architecture: std::env::consts::ARCH.into(), os: "linux".into() },
            nano_cpus: self.cpus * 1_000_000_000,
            memory_bytes: self.memory_bytes,
            generic: self.generic_resources.clone(),
            engine: EngineDescription {
                version: VERSION.into(),
                labels: self.labels.clone(),
                plugins: log_plugins.chain(others).chain(self.ports.plugins()).collect(),
            },
            // Set by the agent, from the connection to its manager.
            tls_info: TlsInfo::default(),
            volumes: model::VolumeInventory::default(),
            port_failures: Vec::new(),
            host_networks: Vec::new(),
            tunnel: None,
            path_mtu: None,
        }
    }
}

fn read_line(path: &str) -> String {
    std::fs::read_to_string(path).unwrap_or_default().trim().to_owned()
}

fn memory_bytes() -> u64 {
    let text = read_line("/proc/meminfo");
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kibibytes = total.and_then(|total| total.trim().strip_suffix("kB")?.trim().parse::<u64>().ok());
    kibibytes.unwrap_or(0) * 1024
}

/// Returns `true` if swap can be limited. In cgroup version 1 the root cgroup has the file for it, in version 2 only
/// cgroups below the root have it.
fn has_swap_limit(cgroups: &Path) -> bool {
    let has_below = |dir: &Path| {
        let below = std::fs::read_dir(dir).into_iter().flatten().flatten();
        below.map(|entry| entry.path().join("memory.swap.max")).any(|file| file.exists())
    };
    cgroups.join("memory/memory.memsw.limit_in_bytes").exists()
        || has_below(cgroups)
        || has_below(&cgroups.join("unified"))
}

fn os_name() -> String {
    let text = read_line("/etc/os-release");
    let name = text.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="));
    name.map_or_else(|| "Linux".into(), |name| name.trim_matches('"').to_owned())
}
