//! The anonymous volumes of services: mounts without a source, and each `VOLUME` of the image without a mount.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::LazyLock;

use crate::{Invalid, Mount, MountKind, ServiceSpec, TaskTemplate, VolumeOptions};

const SLOT_VOLUME_SUFFIX: &str = ".anonymous";

/// Stands for all mounts of the slot volume. Their targets depend on the image, which managers need not know.
static SLOT_MOUNT: LazyLock<Mount> = LazyLock::new(|| Mount {
    kind: MountKind::Volume(VolumeOptions::default()),
    source: slot_volume_name("{{.Service.Name}}", "{{.Task.Slot}}"),
    target: String::new(),
    read_only: false,
    consistency: String::new(),
});

/// What happens to the anonymous volumes of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AnonymousVolumes {
    /// Each task gets new ones, as in Swarm. Nodes retain those that were written to.
    #[default]
    Task,
    /// They are directories of the *slot volume*, a named volume that all tasks of a slot use.
    Slot,
    /// Each task gets new ones, which are deleted with it.
    Disposable,
}

impl AnonymousVolumes {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text {
            "slot" => Some(Self::Slot),
            "disposable" => Some(Self::Disposable),
            _ => None,
        }
    }

    /// Returns the mount that stands for the slot volume, if there is one.
    pub fn implied_mount<'a>(self) -> Option<&'a Mount> {
        if self == Self::Slot { Some(&*SLOT_MOUNT) } else { None }
    }
}

/// Returns the name of a slot volume. The slot of a global service is the id of the node.
pub fn slot_volume_name(service: &str, slot: impl std::fmt::Display) -> String {
    format!("{service}.{slot}{SLOT_VOLUME_SUFFIX}")
}

impl ServiceSpec {
    /// Returns the mounts of the tasks, with one that stands for the slot volume.
    pub fn mounts(&self) -> impl Iterator<Item = &Mount> + Clone {
        self.task
            .container
            .mounts
            .iter()
            .chain(self.labels.extensions().task.anonymous_volumes.implied_mount())
    }

    /// Returns `true` if the user has not said what happens to anonymous volumes. The tasks of a job expect no earlier data.
    pub fn may_lose_anonymous_data(&self) -> bool {
        !self.mode.is_job() && self.labels.extensions().task.anonymous_volumes == AnonymousVolumes::Task
    }

    /// Returns the sorted targets of the writable anonymous volumes without mount options.
    pub fn anonymous_targets(&self, of_image: &[String]) -> Vec<String> {
        let mut paths: BTreeSet<&Path> = of_image.iter().map(Path::new).collect();
        for mount in &self.task.container.mounts {
            let is_local = matches!(&mount.kind, MountKind::Volume(volume) if volume.driver.iter().all(|(_, options)| options.is_empty()));
            if is_local && mount.source.is_empty() && !mount.read_only {
                paths.insert(Path::new(&mount.target));
            } else {
                paths.remove(Path::new(&mount.target));
            }
        }
        paths.into_iter().map(|path| path.components().as_path().display().to_string()).collect()
    }
}

impl Mount {
    /// Returns `true` for the mount at a target, and for the one that stands for all targets of a slot volume.
    pub fn has_target(&self, target: &str) -> bool {
        self.target.is_empty() || Path::new(&self.target) == Path::new(target)
    }
}

impl TaskTemplate {
    /// Returns the mount of the named volume, host path or slot volume that the tasks have at a target.
    pub fn mount_at(&self, target: &str) -> Option<&Mount> {
        self.mounts().find(|mount| !mount.source.is_empty() && mount.has_target(target))
    }

    /// Returns `true` if the anonymous volumes of the tasks are directories of their slot volumes.
    pub fn has_slot_volume(&self) -> bool {
        self.service_labels.extensions().anonymous_volumes == AnonymousVolumes::Slot
    }

    /// Returns the mounts of the tasks, with one that stands for the slot volume.
    pub fn mounts(&self) -> impl Iterator<Item = &Mount> + Clone {
        self.task
            .container
            .mounts
            .iter()
            .chain(self.service_labels.extensions().anonymous_volumes.implied_mount())
    }
}

/// Refuses slot volumes for jobs, whose slots are neither stable nor bounded.
pub(crate) fn validate(spec: &ServiceSpec) -> Result<(), Invalid> {
    if spec.mode.is_job() && spec.labels.extensions().task.anonymous_volumes == AnonymousVolumes::Slot {
        let name = label::ANONYMOUS_VOLUMES.name;
        return Err(Invalid::because(format!("{name}=slot is not for jobs: mount a named volume")));
    }
    Ok(())
}
