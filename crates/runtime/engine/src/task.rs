//! Containers of tasks: configured and networked by their service, and otherwise like any other container.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use container::{Exit, InMemoryFile, Started};
use container_config::mounts::{self, Mount, MountSource};
use container_config::spec::{self, DnsServers, HostSettings, NetworkNamespace, SpecInput};
use engine_json::Time;
use engine_json::container::{Config, EndpointSettings, HostConfig, NetworkingConfig};
use image::Image;
use network::AttachmentStatus;
use volume::VolumeId;

use crate::anonymous_volumes::AnonymousPolicy;
use crate::create::name_anonymous_volumes;
use crate::engine::{json_time, run_blocking};
use crate::events::Action;
use crate::lifecycle::{Lifecycle, LifecycleState};
use crate::project_volumes::project_source;
use crate::record::{Origin, Record, Stage};
use crate::remove::RemoveOptions;
use crate::slot_volumes::is_slot_directory;
use crate::table::ContainerEntry;
use crate::task_user::belongs_to_user;
use crate::{ContainerId, Engine, Error};

/// The input for creating the container of a task.
#[derive(Debug, Clone)]
pub struct TaskContainer {
    /// The container ID, which is derived from the task ID.
    pub id: ContainerId,
    pub name: String,
    pub image: Image,
    /// The portable configuration; unset values are inherited from the image.
    pub config: Config,
    /// The settings, which include the [defaults of the daemon](Engine::defaults).
    pub settings: HostSettings,
    pub mounts: Vec<Mount>,
    pub anonymous: AnonymousPolicy,
    /// The ids that volumes must have, by name.
    pub volume_ids: BTreeMap<String, VolumeId>,
    /// The settings and mounts in the format of the Engine API, for inspect.
    pub host_config: HostConfig,
    /// Files that are never stored on disk, such as secrets.
    pub files: Vec<InMemoryFile>,
    /// The network namespace, which the caller removes after the container has exited; `None` for the host's
    /// namespace.
    pub attached: Option<AttachmentStatus>,
    /// The container's addresses; its hostname resolves to the first.
    pub addresses: Vec<Ipv4Addr>,
    /// The endpoints by network name, for inspect.
    pub networks: BTreeMap<String, EndpointSettings>,
}

impl Engine {
    /// Creates the container of a task.
    pub async fn create_task(&self, task: TaskContainer) -> Result<(), Error> {
        self.run_to_completion(|engine| async move {
            let (id, provisional) = (task.id.to_string(), engine.begin_provisional_volumes(&task).await);
            let (mounts, layers) = (task.mounts.clone(), task.image.layers.clone());
            let created = match engine.create_slot_volume(&task).await {
                Ok(()) => engine.create_task_inner(task).await,
                Err(error) => Err(error),
            };
            match engine.end_provisional_volumes(id, provisional, created).await {
                Ok(()) => Ok(()),
                Err(error) => Err(crate::error_detail::with_bind_target(error, &mounts, layers).await),
            }
        })
        .await
    }

    async fn create_task_inner(&self, task: TaskContainer) -> Result<(), Error> {
        let TaskContainer {
            id,
            name,
            image,
            config,
            settings,
            mounts,
            anonymous,
            volume_ids,
            host_config,
            files,
            attached,
            addresses,
            networks,
        } = task;
        container_config::check::validate_config(&config)?;
        let image_reference = config.image.clone();
        let mut config = spec::merge_image_config(config, &image.config)?;
        if config.hostname.is_empty() && attached.is_some() {
            config.hostname = format::short_id(&id).to_owned();
        }
        let mounts = self.docker_directory().redirect(mounts::resolve_for_task(&config, mounts)?)?;
        let resolved_mounts = self.resolve_mounted_images(mounts)?;
        self.table().reserve_name(Some(&name), &id)?;
        let record = Record {
            mounts: name_anonymous_volumes(resolved_mounts),
            id,
            name,
            created: Time::now(),
            image: image_reference,
            image_id: image.id.to_string(),
            config,
            host_config,
            networking: NetworkingConfig { endpoints_config: networks },
            overlays: Vec::new(),
            restart_count: 0,
            is_stopped_by_user: false,
            origin: Origin::Task,
            stage: Stage::Ready,
            started_at: Time::default(),
            failure: None,
        };
        let record = self.use_slot_volume(record, &anonymous).await;
        let record = self.inherit_volumes(record, &anonymous).await;
        let entry = Arc::new(ContainerEntry::new(record, Lifecycle::default()));
        let network_namespace = match attached {
            Some(AttachmentStatus { namespace, interface, resolver, .. }) => {
                let gateway = interface.map_or_else(|| self.gateway(), |interface| interface.gateway);
                let dns = if resolver.is_some() { DnsServers::Embedded } else { DnsServers::Configured };
                let addresses = addresses.into_iter().map(Into::into).collect();
                NetworkNamespace::Private { namespace, addresses, gateway, dns }
            }
            None => NetworkNamespace::Host,
        };
        self.docker_directory().write(&entry.record());
        let created = self
            .create_task_resources(&entry, &settings, image.layers, network_namespace, files, volume_ids)
            .await;
        self.register_new_volumes(&entry, &anonymous).await;
        self.finish_task_creation(entry, created).await
    }

    /// Publishes the container, or deletes what a failed creation has left.
    async fn finish_task_creation(
        &self,
        entry: Arc<ContainerEntry>,
        created: Result<(), Error>,
    ) -> Result<(), Error> {
        match created {
            Ok(()) => {
                self.table().insert(entry.clone());
                self.publish_event(&entry, Action::Create, []);
                Ok(())
            }
            Err(error) => {
                self.containers().remove_in_memory_files(&entry.id).await;
                self.delete_resources(&entry, true).await;
                let record = entry.record().clone();
                self.take_back_image_files(&record).await;
                Err(error)
            }
        }
    }

    /// Creates the resources of the container. The record is written last: without one, a crash leaves a container
    /// that is removed at the next start. Only anonymous volumes require an earlier record, or they would be leaked.
    async fn create_task_resources(
        &self,
        entry: &ContainerEntry,
        settings: &HostSettings,
        layers: Vec<PathBuf>,
        network_namespace: NetworkNamespace,
        files: Vec<InMemoryFile>,
        volume_ids: BTreeMap<String, VolumeId>,
    ) -> Result<(), Error> {
        let record = entry.record().clone();
        self.pin_images(&record)?;
        if !record.mounts.is_empty() {
            self.records().write(&Record { stage: Stage::Creating, ..record.clone() })?;
        }
        let device_edits = self.device_edits(settings).await?;
        // Acquired by the container itself from the beginning, because its init process is created now.
        self.acquire_task_volumes(&record, volume_ids).await?;
        let volume_dirs =
            self.volume_service().prepare_mounts(record.mounts.clone(), record.id.to_string()).await?;
        let files = files.into_iter().map(|file| {
            let target = mounts::clean_path(&file.target.to_string_lossy()).into();
            InMemoryFile { target, ..file }
        });
        let files = Vec::from_iter(files);
        let in_memory_mounts = self.containers().create_in_memory_files(&record.id, files.clone()).await?;
        let (host, images) = (self.host_files().await, self.mounted_image_layers(&record)?);
        // A program that cannot start is rejected before its new volumes or host directories are bound.
        let has_new_volumes = self.has_provisional_volumes(&record).await;
        let may_bind = has_new_volumes
            || record
                .mounts
                .iter()
                .any(|mount| matches!(mount.source, MountSource::Bind { .. }) && !mount.read_only);
        let build_spec = |mounts: &[Mount], network_namespace: NetworkNamespace| {
            let spec = spec::build(&SpecInput {
                id: &record.id,
                config: &record.config,
                identity: record.identity(),
                device_edits: &device_edits,
                settings,
                mounts,
                layers: layers.clone(),
                volumes: &volume_dirs,
                images: &images,
                network_namespace,
                pid_peer: None,
                ipc_peer: None,
                host: &host,
            });
            spec.map(|mut spec| {
                spec.mounts.extend(in_memory_mounts.iter().cloned());
                spec.verifies_program = may_bind && !crate::program_source::may_be_mounted(&spec, mounts);
                spec
            })
        };
        let private_uploads = self.private_uploads(&record.mounts).await;
        if has_volumes_to_prepare(&record) || !private_uploads.is_empty() || files.iter().any(belongs_to_user)
        {
            self.containers().define(&build_spec(&[], NetworkNamespace::Absent)?).await?;
            let uid = self.user_id(&record).await?;
            self.write_task_files(&record, files).await?;
            self.populate_volumes(&record, uid).await?;
            self.deliver_image_files(&record).await?;
            self.prepare_slot_directories(&record).await?;
            self.give_empty_volumes(&record, uid).await?;
            let mut spec = build_spec(&record.mounts, network_namespace)?;
            self.prepare_project_paths(&record, uid, &mut spec, private_uploads).await?;
            self.containers().redefine(&spec).await?;
            if has_new_volumes && spec.verifies_program {
                self.containers().create_process(&record.id).await?;
            }
        } else {
            self.containers().create(&build_spec(&record.mounts, network_namespace)?).await?;
        }
        self.records().write(&record)
    }

    /// Starts the container of a task.
    pub async fn start_task(&self, id: &ContainerId) -> Result<Started, Error> {
        let entry = self.entry(id)?;
        let _guard = entry.operation_lock.lock().await;
        let _admitted = self.inner.start_gate.admit(&entry).await;
        let (engine, record) = (self.clone(), entry.record().clone());
        if entry.lifecycle().state == LifecycleState::Created && !record.mounts.is_empty() {
            // Fails if an import has begun since the container was created.
            run_blocking(move || engine.volume_service().acquire(&record)).await?;
            self.follow_moved_volumes(&entry).await?;
        }
        let started = self.containers().start(id).await;
        // The container's own mounts keep the files in memory. A task that failed to start is not started again.
        self.containers().remove_in_memory_files(id).await;
        let started = started?;
        if entry.lifecycle().state == LifecycleState::Created {
            // Not written to disk: its shim knows the start time.
            entry.record().started_at = json_time(started.at);
            entry.lifecycle.send_modify(|lifecycle| lifecycle.state = LifecycleState::Running);
            self.monitor(entry.clone(), started, None);
            self.publish_event(&entry, Action::Start, []);
        }
        Ok(started)
    }

    /// Returns the TCP ports that the image of a task exposes.
    pub fn exposed_tcp_ports(&self, id: &ContainerId) -> Result<Vec<u16>, Error> {
        let entry = self.entry(id)?;
        let record = entry.record();
        let ports = record.config.exposed_ports.keys();
        Ok(ports.filter_map(|port| port.trim_end_matches("/tcp").parse().ok()).collect())
    }

    /// Waits until the container of a task exits.
    pub async fn wait_task(&self, id: &ContainerId) -> Result<Exit, Error> {
        Ok(self.containers().wait(id).await?)
    }

    /// Stops the container of a task. A further stop does not extend the grace period, on whose end fencing relies.
    pub async fn stop_task(&self, id: &ContainerId, mut grace: Duration) -> Result<Exit, Error> {
        let now = Instant::now();
        if let (Ok(entry), Some(deadline)) = (self.entry(id), now.checked_add(grace)) {
            grace = grace.min(entry.stop_deadline.get_or_init(|| deadline).saturating_duration_since(now));
        }
        // A server waits for its replication clients before it exits.
        self.stop_helpers(id.as_str(), Duration::ZERO).await;
        // The stop signal is part of the container's configuration.
        Ok(self.containers().stop(id, None, grace).await?)
    }

    /// Removes the container of a task and its anonymous volumes that are not retained; succeeds if it does not exist.
    pub async fn remove_task(&self, id: &ContainerId) -> Result<(), Error> {
        self.stop_volume_writer(id).await;
        match self.remove(id, RemoveOptions { force: true, volumes: true, link: false }).await {
            Err(error) if error.kind() == crate::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}

/// Returns `true` if the preparation of a volume needs the files of the image.
fn has_volumes_to_prepare(record: &Record) -> bool {
    record.mounts.iter().any(|mount| {
        matches!(mount.source, MountSource::Volume { is_populated: true, .. })
            || (mount.volume_name().is_some() && !mount.read_only)
            || project_source(mount).is_some()
            || is_slot_directory(record, mount)
    })
}
