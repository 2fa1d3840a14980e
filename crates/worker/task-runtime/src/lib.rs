//! The container runtime of tasks: implements [`agent::Runtime`] over images, networks and shims.
//!
//! * [`Runtime`] pulls the image of a task, attaches its container to networks, and creates, starts and stops it.
//! * [`Networks`] applies the networks and published ports that managers assign to this node.
//! * [`Overlays`] attaches standalone containers to them, and [`DnsServer`] answers the queries of all containers.
//! * [`TaskEvidence`] reports the last output of failed tasks, and the sockets of running ones.
//! * [`LogArchive`](log_archive::LogArchive) keeps the logs of removed containers.
//! * [`ImageGc`](image_gc::ImageGc) evicts the build cache and unneeded images from a nearly full disk.
//!
//! It decides nothing about tasks: the crate `agent` says when each operation is due.

pub mod clock;
mod confinement;
mod container_spec;
mod dns_server;
mod drain_progress;
pub mod embedded_image;
mod end_cause;
mod evidence;
mod expansion;
mod grace_period;
pub mod host;
mod host_directories;
pub mod image_gc;
mod ingress_table;
mod inspect;
mod kept_images;
mod listeners;
pub mod log_archive;
mod lost_endpoints;
mod mounts;
mod network_error;
mod network_monitor;
pub mod network_report;
mod networks;
mod node_networks;
mod node_tunnel;
mod overlays;
mod platform_check;
mod port_failures;
mod port_takeover;
mod project_volumes;
mod proxied_services;
mod proxy_subnets;
mod pull;
mod reserved_ports;
mod restart;
mod switch_probes;
mod task_images;
mod task_log;

use std::sync::Arc;
use std::time::Duration;

use agent::{
    ContainerPhase, DrainScope, Exit, LogOptions, LogStream, NetworkChange, NetworkState, RuntimeError,
    StartedContainer, TaskAssignment, TaskContainer,
};
use async_trait::async_trait;
use engine::{ContainerId, Engine, Health, HealthStatus};
use image::ImageStore;
use model::{CheckFailure, MountReport, NodeDescription, PortFailure, PublishMode, PublishedPort, TaskId};
use network::{Attachment, HostPort, OverlayAddress, mac_of};
use tokio::sync::watch;

use host::HostProperties;
use image_gc::ImageGc;

pub use disk_space::PressureMonitor;
pub use dns_server::DnsServer;
pub use engine_json::container::TASK_LABEL;
pub use evidence::TaskEvidence;
pub use network_error::NetworkError;
pub use networks::Networks;
pub use node_tunnel::TunnelCheckError;
pub use overlays::{Cluster, ClusterAccess, Overlays};
pub use port_takeover::PortTakeoverError;
pub use proxied_services::send_container_listeners_forever;

/// The container runtime of this node's tasks.
pub struct Runtime {
    pub node: model::NodeId,
    pub host: HostProperties,
    pub images: ImageStore,
    pub image_gc: Arc<ImageGc>,
    pub disk: Arc<PressureMonitor>,
    pub engine: Engine,
    pub networks: Networks,
    pub reporter: problem::node_report::Reporter,
    pub evidence: TaskEvidence,
    pub log_archive: Arc<log_archive::LogArchive>,
}

thread_safe::declare!(Runtime {
    node,
    host,
    images,
    image_gc,
    disk,
    engine,
    networks,
    reporter,
    evidence,
    log_archive
});

#[async_trait]
impl agent::Runtime for Runtime {
    async fn prepare(&self, assignment: &TaskAssignment) -> Result<(), RuntimeError> {
        let id = container_id(assignment.task.id);
        let (mut assignment, files) = expansion::expand(assignment, self.node, &self.host.description())?;
        // Checked again when the volumes are acquired; until then, one could still be removed.
        let bound =
            self.engine.volume_service().check_bound_volumes(container_spec::volume_ids(&assignment)).await;
        bound.map_err(|error| runtime_error(&error))?;
        host_directories::check_required(&self.engine, &assignment).await?;
        let container = &assignment.spec.task.container;
        let image = self.image(&container.image, &assignment.spec.credentials_for(&container.image)).await?;
        self.image_gc.record_service(&assignment.spec.source_service().to_string(), image.id).await;
        self.pull_mounted_images(assignment.spec.source_service(), Arc::make_mut(&mut assignment.spec))
            .await?;
        let assignment = &assignment;
        self.prepare_project_volumes(&assignment.spec.task.container.mounts).await?;
        let attached = if container_spec::uses_host_network(assignment) {
            None
        } else {
            Some(self.attach(&id, assignment).await?)
        };
        let task = container_spec::build(container_spec::ContainerInput {
            assignment,
            id: &id,
            image,
            host: &self.host,
            defaults: self.engine.defaults(),
            node: self.node,
            files,
            attached,
        });
        let created = match task {
            Ok(task) => {
                self.create_container(task, assignment).await.map_err(|error| end_cause::engine_error(&error))
            }
            Err(error) => Err(runtime_error(&error)),
        };
        if created.is_err() {
            self.release(assignment.task.id).await;
        }
        created
    }

    async fn pull_image(&self, assignment: &TaskAssignment) -> Result<(), RuntimeError> {
        let name = &assignment.spec.task.container.image;
        self.image(name, &assignment.spec.credentials_for(name)).await?;
        self.prepare_project_volumes(&assignment.spec.task.container.mounts).await
    }

    async fn start(&self, task: TaskId) -> Result<StartedContainer, RuntimeError> {
        let id = container_id(task);
        let started = self.engine.start_task(&id).await.map_err(|error| end_cause::engine_error(&error))?;
        let attached = self.networks.attached(&id);
        let ports =
            attached.map(|attached| attached.host_ports.iter().map(published).collect()).unwrap_or_default();
        Ok(StartedContainer { pid: u32::try_from(started.pid).unwrap_or(0), ports })
    }

    async fn wait_until_ready(&self, task: TaskId) -> Result<(), RuntimeError> {
        // An exited container becomes unhealthy too, as in Docker, but its exit code is the better reason.
        let is_decided = |health: &Health| {
            health.is_failing() || matches!(health.status, HealthStatus::None | HealthStatus::Healthy)
        };
        if self.wait_for_health(task, is_decided).await.is_failing() {
            Err(RuntimeError::unhealthy())
        } else {
            Ok(())
        }
    }

    async fn wait_for_check(&self, task: TaskId, last: Option<CheckFailure>) -> Option<CheckFailure> {
        let failure = |health: &Health| match health.status {
            // A new daemon has no result yet, and an exit is reported as such.
            HealthStatus::Starting => last,
            HealthStatus::Unhealthy if health.has_exited => last,
            HealthStatus::Unhealthy if health.is_overloaded() => Some(CheckFailure::Overloaded),
            HealthStatus::Unhealthy if health.is_timing_out() => Some(CheckFailure::Unresponsive),
            HealthStatus::Unhealthy => Some(CheckFailure::Unhealthy),
            HealthStatus::None | HealthStatus::Healthy => None,
        };
        failure(&self.wait_for_health(task, |health| failure(health) != last).await)
    }

    async fn listeners(&self, assignment: &TaskAssignment) -> Option<model::Listeners> {
        listeners::observe(&self.engine, assignment).await
    }

    async fn wait_for_listener(
        &self,
        assignment: &TaskAssignment,
        last: &model::Listeners,
    ) -> Option<model::Listeners> {
        if *last != model::Listeners::default() || assignment.task.expected_ports.is_some() {
            self.evidence.watch(&assignment.task, last);
        }
        listeners::wait_for_change(&self.engine, assignment, last).await
    }

    async fn wait(&self, task: TaskId) -> Result<Exit, RuntimeError> {
        end_cause::exit_or_error(self.wait_for_exit(task).await?)
    }

    fn restarter(&self) -> Option<&dyn agent::Restarter> {
        Some(self)
    }

    fn mark_stopping(&self, task: TaskId) {
        self.engine.mark_task_stopping(&container_id(task));
    }

    async fn drain(&self, assignment: &TaskAssignment, scope: &DrainScope) {
        let timeout = assignment.spec.service_labels.extensions().drain_timeout;
        let id = container_id(assignment.task.id);
        self.networks
            .wait_until_drained(&id, self.engine.containers().process_list(&id), scope, timeout)
            .await;
    }

    async fn stop(&self, assignment: &TaskAssignment) -> Result<Exit, RuntimeError> {
        let id = container_id(assignment.task.id);
        if self.engine.containers().status(&id).is_err() {
            return Ok(Exit { code: 0, cause: None });
        }
        let spec = &assignment.spec.task.container;
        let grace = match spec.stop_grace_period {
            Some(grace) => grace,
            None => {
                let lacks_stop_handler = self.engine.containers().lacks_stop_handler(&id);
                // Only then do the mounts matter, and finding a database reads their directories.
                let has_database = lacks_stop_handler && self.has_database(&id).await;
                grace_period::default(grace_period::StopFacts { lacks_stop_handler, has_database })
            }
        };
        let exit = self.engine.stop_task(&id, grace).await.map_err(|error| runtime_error(&error))?;
        Ok(end_cause::exit(&exit))
    }

    async fn release(&self, task: TaskId) {
        self.evidence.unwatch(task);
        let id = container_id(task);
        self.engine.release_task_volumes(&id).await;
        self.networks.detach(&id).await;
        self.engine.network_service().update_instance_names();
    }

    async fn record_failure(&self, task: &model::Task) {
        self.log_archive.record_unrequested_end(task.id);
        self.evidence.record_failure(&self.engine, task).await;
    }

    async fn remove(&self, task: TaskId) -> Result<(), RuntimeError> {
        self.evidence.forget(task);
        self.log_archive.add(task).await;
        self.engine.remove_task(&container_id(task)).await.map_err(|error| runtime_error(&error))
    }

    async fn list_containers(&self) -> Result<Vec<TaskContainer>, RuntimeError> {
        let containers = self.engine.containers().list().into_iter().filter_map(|status| {
            let task = task_of(&status)?;
            let phase = match status.phase {
                container::Phase::Created => ContainerPhase::Created,
                container::Phase::Running(started) | container::Phase::Paused(started) => {
                    ContainerPhase::Running(u32::try_from(started.pid).unwrap_or(0))
                }
                container::Phase::Exited(exit) => ContainerPhase::Exited(end_cause::exit(&exit)),
            };
            Some(TaskContainer { task, phase })
        });
        Ok(containers.collect())
    }

    fn has_host_restarted(&self) -> bool {
        self.engine.containers().has_host_restarted()
    }

    async fn volume_users(
        &self,
        assignment: &TaskAssignment,
    ) -> Result<Vec<agent::VolumeUser>, RuntimeError> {
        let volumes = expansion::named_volumes(assignment, self.node, &self.host.description())?;
        Ok(mounts::users(&self.engine, &assignment.task, &volumes).await)
    }

    async fn move_to_slot_volume(&self, assignment: &TaskAssignment) -> Result<(), RuntimeError> {
        let (id, policy) = (container_id(assignment.task.id), container_spec::anonymous_policy(assignment));
        self.engine.move_to_slot_volume(&id, &policy).await.map_err(|error| runtime_error(&error))
    }

    async fn mount_report(&self, task: TaskId) -> Option<MountReport> {
        mounts::report(&self.engine.data_mounts(&container_id(task)).await, &[], None)
    }

    async fn wait_for_mount_report(&self, id: TaskId, last: Option<Arc<MountReport>>) -> Option<MountReport> {
        mounts::wait_for_change(&self.engine, id, last.as_deref()).await
    }

    async fn examine_host_directories(
        &self,
        task: &TaskAssignment,
        last: Option<&MountReport>,
    ) -> Vec<agent::DirectoryContents> {
        host_directories::examine(&self.engine, task, last).await
    }

    async fn wait_for_host_directories(
        &self,
        task: &TaskAssignment,
        last: Option<&MountReport>,
    ) -> Vec<agent::DirectoryContents> {
        host_directories::wait_for_change(&self.engine, task, last).await
    }

    async fn missing_directory(&self, assignment: &TaskAssignment) -> Option<String> {
        host_directories::first_missing(&self.engine, assignment).await
    }

    async fn has_unchanged_databases(&self, task: TaskId, since: model::Timestamp) -> bool {
        self.engine.has_unchanged_databases(&container_id(task), since).await
    }

    async fn keep_image(&self, image: &agent::AssignedImage) -> Result<agent::HeldImage, RuntimeError> {
        self.fetch_assigned(image).await
    }

    async fn wait_for_image_removal(&self, id: &str) {
        self.wait_for_images(|| !id.parse().is_ok_and(|id| self.images.contains(id))).await;
    }

    async fn wait_for_image(&self, name: &str) {
        let candidates = || self.images.images_for_tasks(std::iter::once(name));
        let known = candidates();
        self.wait_for_images(|| !candidates().is_subset(&known)).await;
    }

    async fn logs(&self, task: TaskId, options: LogOptions) -> Result<LogStream, RuntimeError> {
        let LogOptions { follow, stdout, stderr, since, until, tail, text } = options;
        let (since, until) = (since.map(clock::system_time), until.map(clock::system_time));
        if self.engine.containers().log_path(&container_id(task)).is_ok_and(|path| path.is_none()) {
            return Err(RuntimeError::new("configured logging driver does not support reading"));
        }
        let query = container::LogQuery { follow, tail, since, until, text, stdout, stderr };
        Ok(task_log::read(self.engine.containers(), &self.log_archive, task, query).await)
    }

    async fn apply_networks(&self, state: NetworkState) -> Result<(), RuntimeError> {
        self.networks.apply(state).await.map_err(|error| runtime_error(&error))
    }

    async fn change_networks(&self, change: NetworkChange) -> Result<(), RuntimeError> {
        self.networks.change(change).await.map_err(|error| runtime_error(&error))
    }

    fn dns_answer_lifetime(&self, address: std::net::Ipv4Addr) -> Duration {
        self.networks.dns_server.answer_lifetime(address)
    }

    fn description(&self) -> NodeDescription {
        let mut description = self.host.description_with_networks(&self.engine.network().host_networks());
        description.engine.plugins.extend(self.disk.has_pressure().then(model::Plugin::disk_pressure));
        let is_blocked = self.networks.data_path_health.borrow().is_blocked();
        description.engine.plugins.extend(is_blocked.then(model::Plugin::data_path_blocked));
        description
            .engine
            .plugins
            .extend(self.engine.serves_docker_paths().then(model::Plugin::docker_paths));
        description
    }

    fn volumes(&self) -> watch::Receiver<model::VolumeInventory> {
        self.engine.volume_service().inventory()
    }

    fn set_bound_volumes(&self, volumes: model::Labels) {
        self.engine.volume_service().set_bound_volumes(volumes);
    }

    fn set_max_pauses(&self, milliseconds: std::collections::BTreeMap<String, u32>) {
        self.engine.volume_service().set_max_pauses(milliseconds);
    }

    fn set_confined(&self, is_confined: bool) {
        self.networks.set_confined(is_confined);
    }

    async fn unconfined_mount(&self, assignment: &TaskAssignment) -> Option<String> {
        self.find_unconfined_mount(assignment).await
    }

    fn set_project_sources(
        &self,
        sources: model::Labels,
        accepted_conflicts: std::collections::BTreeMap<String, bool>,
    ) {
        self.engine.set_project_sources(sources, accepted_conflicts);
    }

    fn report_digest(&self) -> u64 {
        self.reporter.digest()
    }

    fn port_failures(&self) -> watch::Receiver<Vec<PortFailure>> {
        self.networks.port_failures()
    }

    fn tunnel_status(&self) -> watch::Receiver<Option<model::TunnelStatus>> {
        self.networks.tunnel.status.subscribe()
    }

    fn unreachable_nodes(&self) -> watch::Receiver<std::collections::BTreeSet<std::net::IpAddr>> {
        self.networks.unreachable_nodes.subscribe()
    }

    fn path_mtu(&self) -> watch::Receiver<Option<u32>> {
        self.networks.path_mtu.subscribe()
    }
}

impl Runtime {
    /// Returns `true` if a container has the directory of a database.
    async fn has_database(&self, id: &ContainerId) -> bool {
        self.engine.data_mounts(id).await.iter().any(|mount| mount.access == model::VolumeAccess::Exclusive)
    }

    async fn wait_for_exit(&self, task: TaskId) -> Result<container::Exit, RuntimeError> {
        self.engine.wait_task(&container_id(task)).await.map_err(|error| runtime_error(&error))
    }

    /// Waits until the health of a container meets a condition; forever if it is removed, which `wait` reports.
    async fn wait_for_health(&self, task: TaskId, condition: impl Fn(&Health) -> bool) -> Health {
        if let Ok(mut health) = self.engine.watch_health(&container_id(task))
            && let Ok(health) = health.wait_for(condition).await
        {
            return health.clone();
        }
        std::future::pending().await
    }

    /// Attaches a container to its networks, after these were applied on this node.
    async fn attach(
        &self,
        id: &ContainerId,
        assignment: &TaskAssignment,
    ) -> Result<network::AttachmentStatus, RuntimeError> {
        /// Timeout for the networks to be applied, as in Swarm.
        const NETWORKS_DEADLINE: Duration = Duration::from_secs(30);
        let mut overlays = Vec::new();
        for (address, network) in assignment.task.addresses.iter().zip(&assignment.networks) {
            let network_id = network.id.to_string();
            self.networks
                .wait_for_network(&network_id, NETWORKS_DEADLINE)
                .await
                .map_err(|error| runtime_error(&error))?;
            if !network.ingress {
                self.networks.wait_for_service(network.id, assignment.spec.source_service()).await;
            }
            overlays.push(OverlayAddress {
                network_id,
                address: address.address,
                prefix: network.prefix_of(address.address),
                mac: mac_of(address.address),
            });
        }
        let reserved = self.networks.reserved_ports();
        assignment
            .spec
            .endpoint
            .host_ports()
            .try_for_each(|port| reserved.check(port))
            .map_err(|error| runtime_error(&error))?;
        let host_ports =
            assignment.spec.endpoint.host_ports().map(host_ports).collect::<Result<Vec<_>, _>>()?.concat();
        let dns = assignment.spec.task.container.dns.clone().unwrap_or_default();
        let has_resolver = !overlays.is_empty()
            || !assignment.spec.node_networks.is_empty()
            || self.engine.needs_embedded_dns(&dns.nameservers).await;
        let resolver = has_resolver.then(|| dns_server::parse_resolver(&dns.nameservers));
        let attachment =
            Attachment { overlays, egress: node_networks::needs_gateway_bridge(assignment), host_ports };
        let stack = assignment.spec.service_labels.get(model::STACK_LABEL).map(String::as_str);
        self.networks
            .attach(id, &attachment, resolver, stack)
            .await
            .map_err(|error| end_cause::network_error(&error))
    }
}

fn container_id(task: TaskId) -> ContainerId {
    ContainerId::new(engine_json::container_id(task))
}

fn task_of(container: &container::Status) -> Option<TaskId> {
    // Users can set this label on any container, but only a task's container has the matching id.
    container.labels.get(TASK_LABEL)?.parse().ok().filter(|task| container_id(*task).as_str() == container.id)
}

/// Returns a port of the host for each address.
fn host_ports(port: &model::PortSpec) -> Result<Vec<HostPort>, RuntimeError> {
    let protocol = match port.protocol {
        model::Protocol::Tcp => network::Protocol::Tcp,
        model::Protocol::Udp => network::Protocol::Udp,
        model::Protocol::Sctp => {
            return Err(RuntimeError::new(format!(
                "port {}/sctp cannot be published: use tcp or udp",
                port.target
            )));
        }
    };
    let all = port.host_ips.is_empty().then_some(std::net::Ipv4Addr::UNSPECIFIED.into());
    let bind = |host_ip| HostPort { host_ip, published: port.published, target: port.target, protocol };
    Ok(port.host_ips.iter().copied().chain(all).map(bind).collect())
}

fn published(port: &HostPort) -> PublishedPort {
    let protocol = match port.protocol {
        network::Protocol::Tcp => model::Protocol::Tcp,
        network::Protocol::Udp => model::Protocol::Udp,
    };
    PublishedPort {
        name: String::new(),
        protocol,
        target: port.target,
        published: port.published,
        mode: PublishMode::Host,
        host_ips: Vec::from_iter((!port.host_ip.is_unspecified()).then_some(port.host_ip)),
    }
}

fn runtime_error(error: &dyn std::error::Error) -> RuntimeError {
    RuntimeError::new(format::error_chain(error))
}
