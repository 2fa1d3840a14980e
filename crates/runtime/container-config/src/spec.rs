//! The runtime specification of a container, built from its configuration and the state of the host.

mod command;
mod device_requests;
mod files;
mod log;
mod resolv_conf;
mod resources;
mod security;
mod settings;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use container::{InlineFile, MountKind, Propagation, Spec, TerminalSize};
use engine_json::Labels;
use engine_json::container::Config;

use crate::Error;
use crate::mounts::{Mount, MountSource, Submounts};

pub use command::{args, command_line, merge_image_config};
pub use device_requests::RequestedDevices;
pub use files::ExtraHost;
pub use log::{LOG_DRIVERS, LogSettings};
pub use resolv_conf::{DnsDefaults, resolv_conf_with_embedded_dns};
pub use resources::{resources, ulimit};
pub use security::parse_seccomp;
pub use settings::HostSettings;

/// The input for building a container's [`Spec`].
pub struct SpecInput<'a> {
    pub id: &'a str,
    pub identity: ContainerMetadata,
    /// The configuration, already merged with the image's.
    pub config: &'a Config,
    pub settings: &'a HostSettings,
    pub mounts: &'a [Mount],
    /// The layers of the image, topmost first.
    pub layers: Vec<PathBuf>,
    /// The directories of the volumes by name.
    pub volumes: &'a BTreeMap<String, PathBuf>,
    /// The layers of the mounted images by image ID, topmost first.
    pub images: &'a BTreeMap<String, Vec<PathBuf>>,
    pub network_namespace: NetworkNamespace,
    /// The init process of the container whose PID namespace is joined.
    pub pid_peer: Option<i32>,
    /// The init process of the container whose IPC namespace is joined.
    pub ipc_peer: Option<i32>,
    pub host: &'a HostFiles,
    /// The edits for the requested CDI devices.
    pub device_edits: &'a cdi::ContainerEdits,
}

/// What log drivers say about a container, beside its configuration.
#[derive(Debug, Clone, Default)]
pub struct ContainerMetadata {
    pub name: String,
    pub image_id: String,
    /// The image as the user named it.
    pub image_name: String,
    /// The time of the creation, in the format of RFC 3339.
    pub created: String,
}

/// The network namespace of a container.
#[derive(Debug, Clone)]
pub enum NetworkNamespace {
    /// There is none yet, because the container is not running.
    Absent,
    /// A network namespace of its own.
    Private {
        /// The path of the namespace.
        namespace: PathBuf,
        /// The container's addresses; its hostname resolves to the first.
        addresses: Vec<IpAddr>,
        /// The host's address as seen from the container.
        gateway: Ipv4Addr,
        /// The DNS servers in `/etc/resolv.conf`.
        dns: DnsServers,
    },
    /// The host's network namespace.
    Host,
    /// The network namespace of another container, together with its hostname and its generated files.
    Joined {
        /// The path of the namespace.
        namespace: PathBuf,
        /// The hostname of the other container.
        hostname: String,
        /// The generated files of the other container, such as `/etc/hosts`.
        files: Vec<InlineFile>,
    },
}

/// The DNS servers that a container uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DnsServers {
    /// The servers in the container's configuration, or else the host's.
    Configured,
    /// The daemon's embedded DNS server, which forwards other queries to those servers.
    Embedded,
}

/// Settings of the host that containers inherit.
#[derive(Debug, Clone, Default)]
pub struct HostFiles {
    pub hostname: String,
    /// The contents of `/etc/hosts`.
    pub hosts: String,
    /// The contents of `/etc/resolv.conf`.
    pub resolv_conf: String,
    /// The settings of the daemon, which take precedence over that file.
    pub dns_defaults: DnsDefaults,
}

/// Builds the runtime specification of a container.
pub fn build(input: &SpecInput<'_>) -> Result<Spec, Error> {
    let SpecInput { id, config, settings, mounts, .. } = *input;
    let hostname = match &input.network_namespace {
        NetworkNamespace::Joined { hostname, .. } => hostname.clone(),
        NetworkNamespace::Host if config.hostname.is_empty() => input.host.hostname.clone(),
        NetworkNamespace::Absent | NetworkNamespace::Private { .. } | NetworkNamespace::Host => {
            config.hostname.clone()
        }
    };
    let network_namespace = match &input.network_namespace {
        NetworkNamespace::Private { namespace, .. } | NetworkNamespace::Joined { namespace, .. } => {
            Some(namespace.clone())
        }
        NetworkNamespace::Absent | NetworkNamespace::Host => None,
    };
    let spec = Spec {
        id: id.to_owned(),
        args: args(config),
        env: command::env(config),
        cwd: config.working_dir.clone(),
        user: config.user.clone(),
        groups: settings.groups.clone(),
        files: remove_mounted_over(files::generated_files(input, &hostname), mounts),
        hostname,
        domainname: config.domainname.clone(),
        layers: input.layers.clone(),
        read_only: settings.read_only,
        mounts: mounts.iter().map(|mount| convert_mount(mount, input)).collect::<Result<_, _>>()?,
        network_namespace,
        ipc: settings.ipc.namespace(input.ipc_peer),
        pid: settings.pid.namespace(input.pid_peer),
        uts: settings.uts,
        cgroup_namespace: settings.cgroup_namespace,
        cgroup_parent: settings.cgroup_parent.clone(),
        shm_bytes: settings.shm_bytes,
        devices: settings.devices.clone(),
        cdi_nodes: Vec::new(),
        hooks: Vec::new(),
        device_rules: settings.device_rules.clone(),
        resources: settings.resources.clone(),
        capabilities_add: settings.capabilities_add.clone(),
        capabilities_drop: settings.capabilities_drop.clone(),
        privileged: settings.privileged,
        seccomp: settings.seccomp.clone(),
        no_new_privileges: settings.no_new_privileges,
        verifies_program: false,
        apparmor: settings.apparmor.clone(),
        masked_paths: settings.masked_paths.clone(),
        read_only_paths: settings.read_only_paths.clone(),
        sysctls: sysctls(&settings.sysctls, &input.network_namespace),
        ulimits: settings.ulimits.clone(),
        // Set explicitly even if it is 0, because containers would otherwise inherit the daemon's own value.
        oom_score_adj: Some(settings.oom_score_adj),
        umask: settings.umask,
        init: settings.init,
        tty: config.tty,
        open_stdin: config.open_stdin,
        stdin_once: config.stdin_once,
        console: settings.console,
        stop_signal: command::stop_signal(config)?,
        secret_env_file: None,
        stop_timeout_seconds: config.stop_timeout,
        log: settings.log.options.clone(),
        discard_log: settings.log.discard,
        log_forwarder: None,
        labels: config.labels.clone(),
    };
    log::apply(device_requests::apply(spec, input.device_edits)?, input)
}

/// Converts the height and width of a terminal as used in the Engine API.
pub fn terminal_size([rows, columns]: [u32; 2]) -> TerminalSize {
    let to_u16 = |number: u32| u16::try_from(number).unwrap_or(u16::MAX);
    TerminalSize { rows: to_u16(rows), columns: to_u16(columns) }
}

/// Removes generated files whose path is the target of one of the user's mounts.
fn remove_mounted_over(files: Vec<InlineFile>, mounts: &[Mount]) -> Vec<InlineFile> {
    let is_visible =
        |file: &InlineFile| mounts.iter().all(|mount| file.target.as_os_str() != mount.target.as_str());
    files.into_iter().filter(is_visible).collect()
}

fn convert_mount(mount: &Mount, input: &SpecInput<'_>) -> Result<container::Mount, Error> {
    let kind = match &mount.source {
        MountSource::Bind { path, propagation, submounts, is_created_if_missing: _ } => MountKind::Bind {
            source: PathBuf::from(path),
            subpath: None,
            propagation: match propagation.as_str() {
                "shared" | "rshared" => Propagation::Shared,
                "slave" | "rslave" => Propagation::Slave,
                _ => Propagation::Private,
            },
            submounts: match submounts {
                Submounts::Included => container::Submounts::Included,
                Submounts::Writable => container::Submounts::Writable,
                Submounts::Excluded => container::Submounts::Excluded,
            },
            restrictions: Vec::new(),
        },
        MountSource::Volume { name, subpath, .. } => MountKind::Bind {
            source: input
                .volumes
                .get(name)
                .cloned()
                .ok_or_else(|| Error::not_found(format!("get {name}: no such volume")))?,
            subpath: (!subpath.is_empty()).then(|| PathBuf::from(subpath)),
            propagation: Propagation::Private,
            submounts: container::Submounts::Included,
            restrictions: Vec::new(),
        },
        MountSource::Image { name, id, subpath } => MountKind::Image {
            layers: input
                .images
                .get(id)
                .cloned()
                .ok_or_else(|| Error::not_found(format!("No such image: {name}")))?,
            subpath: (!subpath.is_empty()).then(|| PathBuf::from(subpath)),
        },
        MountSource::Tmpfs { size_bytes, mode, options } => {
            MountKind::Tmpfs { size_bytes: *size_bytes, mode: *mode, options: options.clone() }
        }
    };
    Ok(container::Mount { target: PathBuf::from(&mount.target), kind, read_only: mount.read_only })
}

/// Returns the sysctls, without those of the network namespace while there is none.
fn sysctls(sysctls: &Labels, network_namespace: &NetworkNamespace) -> Labels {
    let is_of_network = |name: &str| name.replace('/', ".").starts_with("net.");
    let mut all = sysctls.clone();
    all.retain(|name, _| !(matches!(network_namespace, NetworkNamespace::Absent) && is_of_network(name)));
    all
}

#[cfg(test)]
mod tests {
    use container::UtsNamespace;
    use container::{IpcNamespace, PidNamespace};
    use engine_json::container::HostConfig;

    use super::*;
    use crate::mounts;

    fn build_spec(change: impl FnOnce(&mut Config, &mut HostConfig)) -> Spec {
        let cmd = Some(vec!["true".into()]);
        let mut config = Config { cmd, hostname: "aa11".into(), ..Config::default() };
        let mut host_config = HostConfig::default();
        change(&mut config, &mut host_config);
        let mounts = mounts::resolve(&config, &host_config, &[]).unwrap();
        let host = HostFiles { hostname: "node".into(), hosts: "host's".into(), ..HostFiles::default() };
        let volumes = [("db".to_owned(), PathBuf::from("/volumes/db/_data"))].into();
        let network_namespace = match host_config.network_mode.as_str() {
            "host" => NetworkNamespace::Host,
            _ => NetworkNamespace::Private {
                namespace: "/run/netns/aa11".into(),
                addresses: vec![[172, 31, 0, 2].into()],
                gateway: Ipv4Addr::new(172, 31, 0, 1),
                dns: DnsServers::Configured,
            },
        };
        let input = SpecInput {
            id: "aa11",
            identity: ContainerMetadata { name: "web".into(), ..ContainerMetadata::default() },
            device_edits: &cdi::ContainerEdits::default(),
            config: &config,
            settings: &HostSettings::parse(&host_config).unwrap(),
            mounts: &mounts,
            layers: vec!["/layer".into()],
            volumes: &volumes,
            images: &BTreeMap::new(),
            network_namespace,
            pid_peer: (host_config.pid_mode == "container:x").then_some(7),
            ipc_peer: None,
            host: &host,
        };
        build(&input).unwrap()
    }

    #[test]
    fn volumes_are_bind_mounts_of_their_directories() {
        let spec = build_spec(|_, host_config| {
            host_config.binds = vec!["db:/data:ro".into(), "/srv:/srv:rslave".into()]
        });

        let kinds: Vec<_> = spec.mounts.iter().map(|mount| (&mount.kind, mount.read_only)).collect();
        assert!(
            matches!(kinds[0], (MountKind::Bind { source, .. }, true) if source.ends_with("db/_data")),
            "{kinds:?}"
        );
        assert!(matches!(kinds[1], (MountKind::Bind { propagation: Propagation::Slave, .. }, false)));
    }

    #[test]
    fn namespaces_correspond_to_the_modes() {
        let spec = build_spec(|_, host_config| {
            host_config.pid_mode = "container:x".into();
            host_config.ipc_mode = "none".into();
            host_config.uts_mode = "host".into();
        });

        assert_eq!(spec.pid, PidNamespace::Joined("/proc/7/ns/pid".into()));
        assert_eq!((spec.ipc, spec.uts), (IpcNamespace::WithoutShm, UtsNamespace::Host));
        assert_eq!(spec.network_namespace, Some("/run/netns/aa11".into()));
        let spec = build_spec(|config, host_config| {
            host_config.network_mode = "host".into();
            config.hostname = String::new();
        });
        assert_eq!((spec.network_namespace, spec.hostname.as_str()), (None, "node"));
    }

    #[test]
    fn log_entries_get_the_selected_attributes_and_the_tag() {
        let spec = build_spec(|config, host_config| {
            config.env = vec!["STAGE=test".into(), "PASSWORD=x".into()];
            let options = [("tag", "{{.Name}}@{{.Hostname}}"), ("env-regex", "^ST")];
            host_config.log_config.config = options.map(|(key, value)| (key.into(), value.into())).into();
        });

        assert_eq!(format!("{:?}", spec.log.attributes), r#"{"STAGE": "test", "tag": "web@node"}"#);
        assert_eq!(spec.log_forwarder, None);
    }

    #[test]
    fn mounts_replace_generated_files() {
        let spec = build_spec(|_, host_config| host_config.binds = vec!["/x:/etc/hosts".into()]);

        let files: Vec<_> = spec.files.iter().map(|file| file.target.display().to_string()).collect();
        assert_eq!(files, ["/etc/hostname", "/etc/resolv.conf"]);
    }
}
