//! Adoption: a project volume starts with a copy of the data that its node has at a host path.

use std::path::Path;

use crate::{
    EMPTY_PROJECT_SOURCE, Mount, MountKind, SINGLE_FILE, STACK_LABEL, ServiceSpec, Timestamp, VolumeOptions,
};

/// The host path from which a project volume is, or was, copied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Adoption {
    pub stack: String,
    pub path: String,
    pub is_file: bool,
    /// The time since which the volume has the data. Absent before the copy is bound.
    pub completed_at: Option<Timestamp>,
}

impl Adoption {
    /// Returns the path within the volume that corresponds to a host path.
    pub fn subpath<'a>(&self, host_path: &'a str) -> Option<&'a str> {
        let rest = Path::new(host_path).strip_prefix(&self.path).ok()?;
        if self.is_file { Some(SINGLE_FILE) } else { rest.to_str() }
    }

    /// Returns `true` for a bind mount of the path, or of one in it.
    pub fn covers(&self, mount: &Mount) -> bool {
        matches!(mount.kind, MountKind::Bind(_)) && self.subpath(&mount.source).is_some()
    }

    /// Lets a service of the stack mount the volume instead of the path.
    pub fn redirect(&self, volume: &str, spec: &mut ServiceSpec) {
        if spec.stack() != Some(self.stack.as_str()) {
            return;
        }
        let labels = [(STACK_LABEL, self.stack.as_str()), (label::PROJECT_SOURCE.name, EMPTY_PROJECT_SOURCE)];
        for mount in spec.task.container.mounts.iter_mut().filter(|mount| self.covers(mount)) {
            mount.kind = MountKind::Volume(VolumeOptions {
                no_copy: true,
                labels: labels
                    .iter()
                    .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                    .collect(),
                subpath: self.subpath(&mount.source).unwrap_or_default().to_owned(),
                driver: None,
            });
            volume.clone_into(&mut mount.source);
        }
    }
}
