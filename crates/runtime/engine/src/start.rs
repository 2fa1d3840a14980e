//! Starting containers: building the runtime specification, and acquiring volumes, networks and ports.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;

use container::{Phase, Secrets, Started};
use container_config::IpcMode;
use container_config::check::NetworkMode;
use container_config::ports;
use container_config::restart::UserAction;
use container_config::spec::{self, DnsDefaults, DnsServers, HostFiles, NetworkNamespace, SpecInput};
use engine_json::Time;
use network::{Attachment, Bridge, GATEWAY_NETWORK, LocalAttachment, LocalAttachmentStatus};

use crate::engine::{json_time, run_blocking};
use crate::events::Action;
use crate::lifecycle::LifecycleState;
use crate::network_service::NetworkPlan;
use crate::record::{Origin, Record, StartFailure};
use crate::table::ContainerEntry;
use crate::usage_events::RunEvent;
use crate::{ContainerId, Engine, Error, ErrorKind};

/// The exit code for failed starts whose cause is not the program itself.
const EXIT_CODE_NOT_STARTED: i32 = 128;

impl Engine {
    /// Starts a container.
    pub async fn start(&self, name: &str) -> Result<(), Error> {
        self.start_with_secrets(name, Secrets::default()).await
    }

    /// Starts a container with files and variables that only this run has.
    pub async fn start_with_secrets(&self, name: &str, secrets: Secrets) -> Result<(), Error> {
        let entry = self.entry(name)?;
        self.run_to_completion(|engine| async move { engine.start_inner(&entry, secrets).await }).await
    }

    pub(crate) async fn start_inner(
        &self,
        entry: &Arc<ContainerEntry>,
        secrets: Secrets,
    ) -> Result<(), Error> {
        // Without the lock, so that the container can be removed meanwhile.
        self.wait_for_stopping_writers(entry).await;
        let _guard = entry.operation_lock.lock().await;
        let name = entry.name();
        match entry.lifecycle().state {
            LifecycleState::Running if self.is_paused(&entry.id) => {
                return Err(Error::conflict("cannot start a paused container, try unpause instead"));
            }
            LifecycleState::Running => {
                return Err(Error::not_modified(format!("container {name} is already started")));
            }
            LifecycleState::Removing | LifecycleState::Removed => {
                return Err(Error::conflict("container is marked for removal and cannot be started"));
            }
            LifecycleState::Created
            | LifecycleState::Restarting
            | LifecycleState::Exited
            | LifecycleState::Dead => entry.check_usable()?,
        }
        check_not_task(entry)?;
        entry.set_user_action(UserAction::Untouched);
        let result = self.start_run(entry, None, secrets).await;
        match &result {
            Ok(()) => self.records().update(entry, |record| {
                record.is_stopped_by_user = false;
                record.restart_count = 0;
            }),
            Err(_) if entry.record().host_config.auto_remove => self.remove_exited(entry).await,
            Err(_) => {}
        }
        // Cancels a pending automatic restart.
        entry.restart_interrupt.notify_one();
        result
    }

    /// Starts a new run. The caller must hold the operation lock. `backoff` is the time waited before an automatic
    /// restart.
    pub(crate) async fn start_run(
        &self,
        entry: &Arc<ContainerEntry>,
        backoff: Option<std::time::Duration>,
        secrets: Secrets,
    ) -> Result<(), Error> {
        self.wait_for_stopping_writers(entry).await;
        let _admitted = self.inner.start_gate.admit(entry).await;
        let record = entry.record().clone();
        let start = Box::pin(self.start_process(&record, secrets));
        let result = self.containers().with_prestarted_shim(&entry.id, start).await;
        match result {
            Ok(started) => {
                self.records().update(entry, |record| {
                    record.failure = None;
                    record.started_at = json_time(started.at);
                });
                entry.lifecycle.send_modify(|lifecycle| lifecycle.state = LifecycleState::Running);
                self.monitor(entry.clone(), started, backoff);
                self.publish_usage_events(&record, RunEvent::Started);
                self.publish_event(entry, Action::Start, []);
                Ok(())
            }
            Err((error, code)) => {
                self.release_resources(&record).await;
                let failure = StartFailure { code, text: error.message().to_owned(), at: Time::now() };
                self.records().update(entry, |record| record.failure = Some(failure));
                entry.lifecycle.send_modify(|lifecycle| lifecycle.exit_code = code);
                Err(error)
            }
        }
    }

    /// Acquires the resources of the run and starts the process. Errors include the exit code to report.
    async fn start_process(&self, record: &Record, secrets: Secrets) -> Result<Started, (Error, i32)> {
        self.check_not_second_server(record).await.map_err(|error| (error, EXIT_CODE_NOT_STARTED))?;
        let spec = self.build_spec(record).await.map_err(|error| (error, EXIT_CODE_NOT_STARTED))?;
        let started = self.containers().start_with_secrets(spec, secrets).await;
        started.map_err(|error| match error {
            container::Error::Command { message, code, .. } => {
                let text = format!("failed to create task for container: {message}");
                (Error::invalid(text), code)
            }
            other => {
                let error = Error::from(other);
                let kind =
                    if error.kind() == ErrorKind::NoSpace { ErrorKind::NoSpace } else { ErrorKind::Internal };
                (Error::new(kind, error.message()), EXIT_CODE_NOT_STARTED)
            }
        })
    }

    async fn build_spec(&self, record: &Record) -> Result<container::Spec, Error> {
        let config = &record.host_config;
        let image = self.find_image(&record.image_id)?;
        let mut settings = spec::HostSettings::parse(config)?;
        let device_edits = self.device_edits(&settings).await?;
        let volumes = if record.mounts.is_empty() {
            BTreeMap::new()
        } else {
            let (engine, record) = (self.clone(), record.clone());
            run_blocking(move || engine.volume_service().acquire(&record)).await?
        };
        let images = self.mounted_image_layers(record)?;
        let (linked_config, linked_hosts) = self.apply_bridge_links(record).await?;
        settings.extra_hosts.extend(linked_hosts);
        let pid_peer = settings.pid.peer().map(|name| self.peer_pid(name)).transpose()?;
        let ipc_peer = settings.ipc.peer().map(|name| self.ipc_peer_pid(name)).transpose()?;
        let (network_namespace, host) = tokio::join!(self.set_up_network(record), self.host_files());
        let input = SpecInput {
            id: &record.id,
            identity: record.identity(),
            config: &linked_config,
            settings: &settings,
            device_edits: &device_edits,
            mounts: &record.mounts,
            layers: image.layers,
            volumes: &volumes,
            images: &images,
            pid_peer,
            ipc_peer,
            network_namespace: network_namespace?,
            host: &host,
        };
        Ok(spec::build(&input)?)
    }

    /// Returns the settings that containers inherit from the host and from the daemon.
    pub(crate) async fn host_files(&self) -> HostFiles {
        let dns_defaults = self.dns().defaults();
        run_blocking(move || read_host_files(dns_defaults)).await
    }

    /// Sets up the network namespace according to the container's network mode.
    async fn set_up_network(&self, record: &Record) -> Result<NetworkNamespace, Error> {
        match NetworkMode::effective(&record.config, &record.host_config)? {
            NetworkMode::Host => Ok(NetworkNamespace::Host),
            NetworkMode::None => self.create_network_namespace(record, None).await,
            NetworkMode::Bridge | NetworkMode::Named(_) => {
                self.create_network_namespace(record, Some(self.network_service().plan_networks(record)?))
                    .await
            }
            NetworkMode::Container(name) => {
                let pid = self.peer_pid(&name)?;
                let spec = self.containers().spec(&self.entry(&name)?.id)?;
                Ok(NetworkNamespace::Joined {
                    namespace: PathBuf::from(format!("/proc/{pid}/ns/net")),
                    hostname: spec.hostname,
                    files: spec.files,
                })
            }
        }
    }

    /// Creates a network namespace, and connects it to the container's networks.
    async fn create_network_namespace(
        &self,
        record: &Record,
        plan: Option<NetworkPlan>,
    ) -> Result<NetworkNamespace, Error> {
        let attached = self.network().attach(&record.id, &Attachment::default()).await?;
        let (mut network_status, mut dns_servers) =
            (LocalAttachmentStatus::default(), DnsServers::Configured);
        if let Some(plan) = plan {
            network_status = self.attach_networks(record, &plan).await?;
            dns_servers = self.start_dns(record, &plan.networks).await?;
            self.update_linked_hosts(record).await;
        }
        let egress_interface = network_status
            .interfaces
            .iter()
            .find(|interface| Some(&interface.network) == network_status.default_route_network.as_ref());
        Ok(NetworkNamespace::Private {
            namespace: attached.namespace,
            addresses: own_addresses(&network_status),
            gateway: egress_interface.map_or_else(|| self.gateway(), |interface| interface.gateway),
            dns: dns_servers,
        })
    }

    /// Connects a container to its networks and publishes its ports. If a host port of a range is in use, the next
    /// one is tried.
    pub(crate) async fn attach_networks(
        &self,
        record: &Record,
        plan: &NetworkPlan,
    ) -> Result<LocalAttachmentStatus, Error> {
        let port_requests = ports::requested_ports(&record.config, &record.host_config)?;
        let default_host_ip = plan.default_host_ip.unwrap_or(Ipv4Addr::UNSPECIFIED);
        let mut attempts = vec![0; port_requests.len()];
        let base_attachment = self.network_service().allocate_addresses(record, plan).await?;
        loop {
            let requested = port_requests
                .iter()
                .zip(&attempts)
                .map(|(request, attempt)| request.host_port(*attempt, default_host_ip));
            let host_ports: Vec<_> = requested.flatten().collect();
            let attachment = LocalAttachment { host_ports: host_ports.clone(), ..base_attachment.clone() };
            let error = match self.network().attach_local(&record.id, &attachment).await {
                Ok(status) => return Ok(status),
                Err(error) => error,
            };
            let network::Error::PortInUse { port, .. } = &error else { return Err(error.into()) };
            let port_index = host_ports.iter().position(|host_port| host_port.to_string() == *port);
            let next = port_index.filter(|index| {
                port_requests[*index].host_port(attempts[*index] + 1, default_host_ip).is_some()
            });
            let Some(index) = next else {
                return Err(Error::new(ErrorKind::Internal, port_in_use_message(record, port)));
            };
            attempts[index] += 1;
        }
    }

    /// Returns the ID of the init process of a running container whose namespace is to be joined.
    fn peer_pid(&self, name: &str) -> Result<i32, Error> {
        let entry = self.entry(name)?;
        match self.containers().status(&entry.id)?.phase {
            Phase::Running(started) | Phase::Paused(started) => Ok(started.pid),
            Phase::Created | Phase::Exited(_) => {
                let id = &entry.id;
                Err(Error::conflict(format!("cannot join network of a non running container: {id}")))
            }
        }
    }

    /// Returns the PID of a container whose IPC namespace is to be joined, which must permit that.
    fn ipc_peer_pid(&self, name: &str) -> Result<i32, Error> {
        if !IpcMode::parse(&self.entry(name)?.record().host_config.ipc_mode)?.is_joinable() {
            return Err(Error::invalid(format!(
                "cannot join the IPC namespace of container {name}: non-shareable IPC; create it with --ipc shareable"
            )));
        }
        self.peer_pid(name)
    }

    /// Releases the networks and volumes of a run.
    pub(crate) async fn release_resources(&self, record: &Record) {
        if record.origin == Origin::User {
            self.dns().stop_container(&record.id);
            if let Err(error) = self.network().detach(&record.id).await {
                tracing::warn!(container = record.id.as_str(), %error, "failed to remove the network of a container");
            }
            if !record.overlays.is_empty() {
                self.cluster_networks().detach_container(&record.id, None).await;
            }
            self.network_service().update_dns(&self.network_service().connected_networks(record));
        }
        self.volume_service().release(record, record.id.to_string()).await;
    }

    /// Returns the host's address on the default bridge.
    pub(crate) fn gateway(&self) -> Ipv4Addr {
        self.network().address_on(Bridge::Open).address()
    }

    pub(crate) fn is_paused(&self, id: &ContainerId) -> bool {
        self.containers().status(id).is_ok_and(|status| matches!(status.phase, Phase::Paused(_)))
    }
}

/// Returns an error for the container of a task, which only its service starts.
fn check_not_task(entry: &ContainerEntry) -> Result<(), Error> {
    let record = entry.record();
    match record.origin {
        Origin::User => Ok(()),
        Origin::Task => Err(Error::conflict(format!(
            "container {} is a task of a service, which only the managers of its cluster can replace",
            record.name
        ))),
    }
}

/// Returns the container's own addresses, without the one on the gateway network.
fn own_addresses(status: &LocalAttachmentStatus) -> Vec<IpAddr> {
    let interfaces = status.interfaces.iter().filter(|interface| interface.network != GATEWAY_NETWORK);
    interfaces.flat_map(network::LocalInterface::addresses).collect()
}

fn port_in_use_message(record: &Record, port: &str) -> String {
    let Record { id, name, .. } = record;
    let port = port.split('/').next().unwrap_or(port);
    format!(
        "failed to set up container networking: driver failed programming external connectivity on endpoint {name} \
         ({id}): Bind for {port} failed: port is already allocated"
    )
}

/// Reads the host's settings that containers inherit; missing files are treated as empty.
fn read_host_files(dns_defaults: DnsDefaults) -> HostFiles {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    HostFiles {
        hostname: read("/proc/sys/kernel/hostname").trim().to_owned(),
        hosts: read("/etc/hosts"),
        resolv_conf: read("/etc/resolv.conf"),
        dns_defaults,
    }
}
