//! Creating containers.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use container_config::mounts::{self, Mount, MountSource};
use container_config::spec::{self, HostFiles, NetworkNamespace, SpecInput};
use container_config::{IpcMode, PidMode, check, defaults, names};
use engine_json::Time;
use engine_json::container::{Config, ContainerCreated, CreateBody, HostConfig};
use image::Image;

use crate::events::Action;
use crate::exec::new_id;
use crate::lifecycle::Lifecycle;
use crate::record::{Origin, Record, Stage};
use crate::table::ContainerEntry;
use crate::update::limit_warnings;
use crate::{ContainerId, Engine, Error, ErrorKind};

impl Engine {
    /// Creates a container, with a random name if `name` is `None`. The image must exist on this host.
    pub async fn create(&self, name: Option<&str>, body: CreateBody) -> Result<ContainerCreated, Error> {
        let name = name.filter(|name| !name.is_empty()).map(str::to_owned);
        self.run_to_completion(|engine| async move { engine.create_inner(name.as_deref(), body).await }).await
    }

    async fn create_inner(&self, name: Option<&str>, body: CreateBody) -> Result<ContainerCreated, Error> {
        if let Some(name) = name {
            names::validate(name)?;
        }
        let CreateBody { config, host_config, networking_config } = body;
        let input = check::CreateInput {
            config: &config,
            host_config: &host_config,
            networking: &networking_config,
            processors: std::thread::available_parallelism().map_or(1, usize::from),
        };
        check::create_request(&input).map_err(|error| not_found_as_invalid(error.into()))?;
        let image = self.find_image(&config.image)?;
        self.protect_image(&image).await;
        let id = ContainerId::new(new_id());
        let image_reference = config.image.clone();
        let config = defaults::config(spec::merge_image_config(config, &image.config)?, &host_config, &id)?;
        let mut record = Record {
            mounts: name_anonymous_volumes(
                self.resolve_mounts(&config, &host_config).map_err(not_found_as_invalid)?,
            ),
            name: String::new(),
            id,
            created: Time::now(),
            image: image_reference,
            image_id: image.id.to_string(),
            config,
            host_config: defaults::host_config(self.defaults().apply(host_config)),
            networking: networking_config,
            overlays: Vec::new(),
            restart_count: 0,
            is_stopped_by_user: false,
            origin: Origin::User,
            stage: Stage::Creating,
            started_at: Time::default(),
            failure: None,
        };
        // Built once before anything is created, so that an invalid configuration fails early.
        build_stopped_spec(&record, &image, &SpecMounts::Omitted)?;
        self.resolve_endpoints(&mut record).await.map_err(not_found_as_invalid)?;
        self.create_from_record(name, record, &image).await
    }

    /// Records the use of an image, since the garbage collection removes the least recently used ones first.
    async fn protect_image(&self, image: &Image) {
        if let Err(error) = self.images().record_use(image.id).await {
            // If the image was just removed, the creation fails with its own error.
            tracing::warn!(image = %image.id, error = error.error_chain(), "cannot record the use of an image");
        }
    }

    /// Creates the container of a complete record, and removes everything again on failure.
    async fn create_from_record(
        &self,
        name: Option<&str>,
        mut record: Record,
        image: &Image,
    ) -> Result<ContainerCreated, Error> {
        record.name = self.table().reserve_name(name, &record.id)?;
        let entry = Arc::new(ContainerEntry::new(record, Lifecycle::default()));
        let result = self.create_resources(&entry, image).await;
        // Must be on disk: the next daemon removes containers whose creation was interrupted.
        let result =
            result.and_then(|()| self.records().change(&entry, |record| record.stage = Stage::Ready));
        if result.is_ok() {
            self.table().insert(entry.clone());
        }
        // The container is in the table now, which keeps its volumes from being removed.
        let record = entry.record().clone();
        self.volume_service().release(&record, creation_user(&record.id)).await;
        match result {
            Ok(()) => {
                self.publish_event(&entry, Action::Create, []);
                let mut warnings = check::warnings(&record.host_config);
                warnings.extend(self.link_warning(&record));
                warnings.extend(self.docker_directory().warnings(&record.mounts));
                warnings.extend(self.docker_directory().parent_warning(&record.mounts));
                warnings.extend(limit_warnings(&record.host_config.resources));
                Ok(ContainerCreated { id: entry.id.to_string(), warnings })
            }
            Err(error) => {
                self.delete_resources(&entry, true).await;
                Err(error)
            }
        }
    }

    async fn create_resources(&self, entry: &ContainerEntry, image: &Image) -> Result<(), Error> {
        let record = entry.record().clone();
        self.pin_images(&record)?;
        // Recovery removes a new container without a record, but would not find its anonymous volumes.
        if !record.mounts.is_empty() {
            self.records().write(&record)?;
        }
        let volumes =
            self.volume_service().prepare_mounts(record.mounts.clone(), creation_user(&record.id)).await?;
        let spec = build_stopped_spec(&record, image, &SpecMounts::Omitted)?;
        self.containers().define(&spec).await?;
        if record.mounts.is_empty() {
            return Ok(());
        }
        self.populate_volumes(&record, None).await?;
        let images = self.mounted_image_layers(&record)?;
        let spec = build_stopped_spec(&record, image, &SpecMounts::Included { volumes, images })?;
        Ok(self.containers().redefine(&spec).await?)
    }

    /// Populates empty volumes with the image's files at their targets. The volumes must be acquired.
    pub(crate) async fn populate_volumes(&self, record: &Record, writer: Option<u32>) -> Result<(), Error> {
        let volumes: Vec<(String, String)> = record
            .mounts
            .iter()
            .filter_map(|mount| match &mount.source {
                MountSource::Volume { name, subpath, is_populated: true, .. } if subpath.is_empty() => {
                    Some((name.clone(), mount.target.clone()))
                }
                MountSource::Volume { .. }
                | MountSource::Bind { .. }
                | MountSource::Image { .. }
                | MountSource::Tmpfs { .. } => None,
            })
            .collect();
        if volumes.is_empty() {
            return Ok(());
        }
        let engine = self.clone();
        let populate = move |root: &std::fs::File| -> Result<(), Error> {
            let root = archive::Root::from_directory(root).map_err(|error| Error::internal(&error))?;
            for (name, target) in &volumes {
                engine.volumes().populate(name, &root, Path::new(target), writer)?;
            }
            Ok(())
        };
        self.containers().with_rootfs(&record.id, populate).await?
    }

    fn resolve_mounts(&self, config: &Config, host_config: &HostConfig) -> Result<Vec<Mount>, Error> {
        let mut inherited_mounts = Vec::new();
        for reference in &host_config.volumes_from {
            let (name, _) = mounts::parse_volumes_from(reference)?;
            inherited_mounts.push(self.entry(name)?.record().mounts.clone());
        }
        let (ipc, pid) = (IpcMode::parse(&host_config.ipc_mode)?, PidMode::parse(&host_config.pid_mode)?);
        for name in
            [check::peer_container(&host_config.network_mode), ipc.peer(), pid.peer()].into_iter().flatten()
        {
            self.entry(name)?;
        }
        let mounts =
            self.docker_directory().redirect(mounts::resolve(config, host_config, &inherited_mounts)?)?;
        for mount in &mounts {
            if let MountSource::Bind { path, is_created_if_missing: false, .. } = &mount.source {
                check_bind_source(path)?;
            }
        }
        self.resolve_mounted_images(mounts)
    }

    /// Returns an image of this host.
    pub(crate) fn find_image(&self, name: &str) -> Result<Image, Error> {
        if name.is_empty() {
            return Err(Error::invalid("no image is given"));
        }
        self.images().inspect(name).map_err(|error| match error.kind() {
            image::ErrorKind::NotFound => Error::not_found(error.to_string()),
            _ => Error::invalid(error.to_string()),
        })
    }
}

/// The mounts to include in a container's specification.
enum SpecMounts {
    /// All mounts, with the directories of the volumes and the layers of the mounted images.
    Included {
        volumes: BTreeMap<String, PathBuf>,
        images: BTreeMap<String, Vec<PathBuf>>,
    },
    Omitted,
}

/// Builds the specification of a container that is not running, and so has no network yet.
fn build_stopped_spec(record: &Record, image: &Image, mounts: &SpecMounts) -> Result<container::Spec, Error> {
    let empty = (BTreeMap::new(), BTreeMap::new());
    let (mounts, volumes, images) = match mounts {
        SpecMounts::Included { volumes, images } => (record.mounts.as_slice(), volumes, images),
        SpecMounts::Omitted => (&[][..], &empty.0, &empty.1),
    };
    let input = SpecInput {
        id: &record.id,
        identity: record.identity(),
        device_edits: &cdi::ContainerEdits::default(),
        config: &record.config,
        settings: &spec::HostSettings::parse(&record.host_config)?,
        mounts,
        layers: image.layers.clone(),
        volumes,
        images,
        network_namespace: NetworkNamespace::Absent,
        pid_peer: None,
        ipc_peer: None,
        host: &HostFiles::default(),
    };
    spec::LogSettings::validate(&input)?;
    Ok(spec::build(&input)?)
}

/// Returns the user that holds the volumes of a container during its creation, when it is not in the table yet.
fn creation_user(id: &ContainerId) -> String {
    format!("{id} (being created)")
}

/// Converts "not found" errors: clients would take them for a missing image, and pull it.
fn not_found_as_invalid(error: Error) -> Error {
    if error.kind() == ErrorKind::NotFound { Error::new(ErrorKind::Invalid, error.message()) } else { error }
}

/// Generates names for anonymous volumes, so that the record contains them before the volumes exist.
pub(crate) fn name_anonymous_volumes(mut mounts: Vec<Mount>) -> Vec<Mount> {
    for mount in &mut mounts {
        if let MountSource::Volume { name, create_options, .. } = &mut mount.source
            && name.is_empty()
        {
            *name = new_id();
            create_options.labels.insert(volume::ANONYMOUS_LABEL.to_owned(), String::new());
        }
    }
    mounts
}

pub(crate) fn check_bind_source(path: &str) -> Result<(), Error> {
    if Path::new(path).exists() {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "invalid mount config for type \"bind\": bind source path does not exist: {path}"
    ))
    .with_start_failure(model::EndCause::MissingBindSource)
    .with_detail(model::ErrorDetail::MissingBindSource { path: path.to_owned(), is_target_file: false }))
}

/// Creates the missing source of a bind mount, or returns an error if that was not requested.
pub(crate) fn prepare_bind_source(path: &str, is_created_if_missing: bool) -> Result<(), Error> {
    if !is_created_if_missing {
        return check_bind_source(path);
    }
    if Path::new(path).exists() {
        return Ok(());
    }
    std::fs::create_dir_all(path).map_err(|error| {
        Error::from(error).context(format!("error while creating mount source path '{path}'"))
    })
}
