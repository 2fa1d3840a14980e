//! The daemon and its host, for the Engine API.

use std::collections::BTreeMap;

use async_trait::async_trait;
use container::RuntimeOptions;
use container_config::DaemonDefaults;
use container_config::spec::LOG_DRIVERS;
use docker_api::ApiError;
use docker_api::backend::{DiskUsageRequest, System};
use engine::DiskUsageQuery;
use engine_json as json;
use engine_json::container::DiskUsage;

use super::Daemon;
use task_runtime::host::VERSION;

/// The name of the only runtime.
const RUNTIME: &str = "drover";
/// The release of Docker with the same API version. Clients compare the version of the server with Docker's.
const DOCKER_VERSION: &str = "29.5.0";

#[async_trait]
impl System for Daemon {
    fn version(&self) -> json::Version {
        let api = (json::ApiVersion::CURRENT.to_string(), json::ApiVersion::MIN.to_string());
        let build_time = build_time().unwrap_or_default();
        // Docker's client reads the server's version from these details, not from the fields beside them.
        let details = [
            ("ApiVersion", api.0.as_str()),
            ("MinAPIVersion", api.1.as_str()),
            ("BuildTime", build_time.as_str()),
            ("Os", "linux"),
            ("Arch", architecture()),
            ("KernelVersion", self.host.kernel.as_str()),
            ("Experimental", "false"),
        ];
        let engine = json::Component {
            name: "Engine".into(),
            version: server_version(),
            details: details.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        };
        let own =
            json::Component { name: "Drover".into(), version: VERSION.into(), ..json::Component::default() };
        json::Version {
            platform: json::PlatformName { name: format!("Drover {VERSION}") },
            components: vec![engine, own],
            version: server_version(),
            build_time,
            api_version: api.0,
            min_api_version: api.1,
            os: "linux".into(),
            arch: architecture().into(),
            kernel_version: self.host.kernel.clone(),
            ..json::Version::default()
        }
    }

    async fn info(&self) -> json::Info {
        let containers = self.engine.list(DiskUsageQuery::Skip).await;
        let count =
            |state: &str| containers.iter().filter(|container| container.state == state).count() as u64;
        let (running, paused) = (count("running"), count("paused"));
        let generic: Vec<_> = self.host.generic_resources.iter().map(json::GenericResource::from).collect();
        let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
        let cdi = self.engine.cdi_registry().await;
        let discovered = |id: &str| json::DiscoveredDevice { source: "cdi".into(), id: id.into() };
        let mut warnings = self.current_warnings(cdi.problems());
        warnings.extend(self.engine.mount_warnings().iter().map(|text| format!("WARNING: {text}")));
        let runtime = self.engine.containers().options();
        json::Info {
            id: self.id.clone(),
            containers: containers.len() as u64,
            containers_running: running,
            containers_paused: paused,
            containers_stopped: containers.len() as u64 - running - paused,
            images: self.images.list().len() as u64,
            driver: "overlay2".into(),
            plugins: json::Plugins {
                volume: words(&["local"]),
                network: words(&["bridge", "host", "none", "overlay"]),
                authorization: None,
                log: words(LOG_DRIVERS),
            },
            memory_limit: true,
            swap_limit: self.host.swap_limit,
            cpu_cfs_period: true,
            cpu_cfs_quota: true,
            cpu_shares: true,
            cpu_set: true,
            pids_limit: true,
            ipv4_forwarding: true,
            system_time: json::Time::from(task_runtime::clock::now()).to_string(),
            logging_driver: self.engine.defaults().log_driver().into(),
            cgroup_driver: runtime.cgroup_driver.name().into(),
            cgroup_version: if std::path::Path::new("/sys/fs/cgroup/cgroup.controllers").exists() {
                "2"
            } else {
                "1"
            }
            .into(),
            kernel_version: self.host.kernel.clone(),
            operating_system: self.host.operating_system.clone(),
            os_type: "linux".into(),
            architecture: std::env::consts::ARCH.into(),
            n_cpu: self.host.cpus,
            mem_total: self.host.memory_bytes,
            generic_resources: (!generic.is_empty()).then_some(generic),
            docker_root_dir: self.data_root.clone(),
            name: self.host.hostname.clone(),
            labels: self.host.labels.iter().map(|(key, value)| format!("{key}={value}")).collect(),
            server_version: server_version(),
            // Containers are run by this binary; there is no other runtime.
            runtimes: [(RUNTIME.to_owned(), json::Runtime { path: RUNTIME.into() })].into(),
            default_runtime: RUNTIME.into(),
            init_binary: "docker-init".into(),
            live_restore_enabled: true,
            default_address_pools: address_pools(&self.network_settings),
            firewall_backend: Some(json::FirewallBackend { driver: "nftables".into() }),
            warnings: (!warnings.is_empty()).then_some(warnings),
            security_options: security_options(runtime, self.engine.defaults()),
            cdi_spec_dirs: runtime.cdi_spec_dirs.iter().map(|dir| dir.display().to_string()).collect(),
            discovered_devices: cdi.names().map(discovered).collect(),
            ..super::registry_info::describe(self.images.registry_config())
        }
    }

    async fn host_paths(&self, paths: Vec<String>) -> BTreeMap<String, json::PathStatus> {
        self.engine.inspect_host_paths(paths).await
    }

    async fn disk_usage(&self, request: DiskUsageRequest) -> Result<DiskUsage, ApiError> {
        let DiskUsageRequest { images, containers, volumes, build_cache } = request;
        let usage = self.images.usage();
        let bytes = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        let all = if images || containers {
            self.engine.list(if containers { DiskUsageQuery::Compute } else { DiskUsageQuery::Skip }).await
        } else {
            Vec::new()
        };
        Ok(DiskUsage {
            registry: if images { self.registry_usage().await? } else { None },
            layers_size: bytes(usage.layers_bytes),
            images: images.then(|| super::image::list_with_usage(&self.images, &usage, &all)),
            containers: containers.then_some(all),
            volumes: match volumes {
                true => Some(self.engine.volume_service().list(DiskUsageQuery::Compute).await?),
                false => None,
            },
            build_cache: if build_cache { Some(self.build_cache_usage().await?) } else { None },
        })
    }

    async fn login(&self, auth: json::RegistryAuth) -> Result<json::LoginResponse, ApiError> {
        self.log_in(&auth).await
    }
}

impl Daemon {
    fn current_warnings(&self, of_devices: &[String]) -> Vec<String> {
        let backups = self.member.backup_status().and_then(|backups| backups.warning());
        let (missing_addresses, disk) = (self.missing_addresses.warnings(), self.disk_warning());
        let warnings =
            self.warnings.iter().chain(&missing_addresses).chain(of_devices).chain(&backups).chain(&disk);
        warnings.map(|warning| format!("WARNING: {warning}")).collect()
    }
}

fn address_pools(settings: &network::Settings) -> Vec<json::AddressPool> {
    let ipv4 = settings.address_pools.iter().map(|pool| (pool.base().to_string(), pool.size()));
    let ipv6 = settings.ipv6_pools.iter().map(|pool| (pool.base.to_string(), pool.size));
    ipv4.chain(ipv6).map(|(base, size)| json::AddressPool { base, size }).collect()
}

/// Returns Docker's version with Drover's as build metadata, which comparisons of versions ignore.
fn server_version() -> String {
    // cAdvisor refuses a text with a second `N.N.N`.
    format!("{DOCKER_VERSION}+drover.{}", VERSION.replace('.', "-"))
}

/// Returns the modification time of this program, which packages preserve. A time in the binary would make builds
/// differ.
fn build_time() -> Option<String> {
    Some(json::Time::from(std::fs::metadata("/proc/self/exe").ok()?.modified().ok()?).to_string())
}

/// Returns the CPU architecture by Go's name for it, as Docker prints it.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// Returns the security features of containers, as `docker info` lists them.
pub fn security_options(options: &RuntimeOptions, defaults: &DaemonDefaults) -> Vec<String> {
    let profile = defaults.seccomp_profile.as_ref().map_or("builtin", |profile| &profile.name);
    let seccomp = format!("name=seccomp,profile={profile}");
    let features = [
        ("name=apparmor", options.has_apparmor),
        (seccomp.as_str(), true),
        ("name=cgroupns", options.has_private_cgroup_namespaces()),
    ];
    features.into_iter().filter(|(_, is_used)| *is_used).map(|(name, _)| name.to_owned()).collect()
}
