//! Changes of the mount options of a volume that nodes cannot apply.
//!
//! A node replaces one set of options by another. It never turns a mounted volume into a local one or the reverse,
//! since tasks would then see other files under the same name.

use model::{ServiceSpec, VolumeContent};
use store::View;

use crate::Error;
use crate::volume_name::{VolumeName, describe_copies};

/// Refuses a spec that removes all options of a volume, or adds options to one that has files or is bound.
pub fn check_volume_options(
    view: &View,
    spec: &ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<(), Error> {
    for volume in VolumeName::all(view, spec) {
        let name = &volume.mount.source;
        let problem = match (current.and_then(|current| has_options(current, name)), has_options(spec, name)) {
            (Some(true), Some(false)) => Some(format!(
                "the mount options of volume {name} cannot be removed, since nodes that have it would keep them"
            )),
            (Some(false), Some(true)) => describe_copies(&volume.copies(VolumeContent::Files)).map(|copies| {
                format!("mount options cannot be added to volume {name}, since they would hide the files of {copies}")
            }),
            // The binding outlives its service. On other nodes, the replicas would start without that data.
            (None, Some(true)) => {
                let mut copies = volume.copies(VolumeContent::Files);
                copies.retain(|(node, copy)| {
                    view.volume_binding(&copy.name).is_some_and(|binding| binding.copies.contains_key(&node.id))
                });
                describe_copies(&copies).map(|copies| {
                    format!("volume {name} cannot have mount options, since replicas have their data in {copies}")
                })
            }
            _ => None,
        };
        if let Some(problem) = problem {
            return Err(Error::Refused(format!("{problem}: use another volume name")));
        }
    }
    Ok(())
}

/// Returns whether a spec has mount options for a volume, or `None` if it does not mount it.
pub(crate) fn has_options(spec: &ServiceSpec, source: &str) -> Option<bool> {
    let mounts = spec.task.container.mounts.iter();
    let mounts = mounts.filter(|mount| mount.named_volume().is_some() && mount.source == source);
    mounts.map(|mount| !mount.is_local_volume()).max()
}
