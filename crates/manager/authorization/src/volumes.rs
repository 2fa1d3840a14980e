//! The volumes that the role `deploy` may mount.

use model::{Mount, NodeVolume, ServiceId, ServiceSpec, TaskId};
use placeholder::VolumePattern;

use crate::scope::Scope;
use crate::{Denied, placeholders, refuse};

/// Refuses the volumes of other stacks, and those with mount options that the service does not have yet. Both follow from
/// the expanded names, and from what nodes report under these.
pub(crate) fn check(
    scope: Scope<'_>,
    service: ServiceId,
    spec: &ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<(), Denied> {
    for mount in spec.mounts() {
        let Some(options) = mount.named_volume() else { continue };
        scope.check_shared(&options.labels)?;
        placeholders::check("volume", &mount.source)?;
        scope.check_prefix("volume", &placeholders::fixed_prefix(&mount.source, &spec.name), &spec.labels)?;
        let mut present = current.iter().flat_map(|current| current.mounts());
        let is_new = !present.any(|old| old.source == mount.source && old.named_volume().is_some());
        for volume in existing_volumes(scope, service, spec, mount)? {
            let name = &volume.name;
            if let Some(stack) = volume.stack().filter(|stack| !scope.user.may_change(Some(stack))) {
                return refuse(format!("uses the volume {name}, which belongs to the stack {stack}"));
            }
            if is_new && !volume.is_local() {
                return refuse_options(name);
            }
        }
        if is_new && has_options_in_a_service(scope, mount) {
            return refuse_options(&mount.source);
        }
    }
    Ok(())
}

/// Returns the volumes of all nodes that a mount may stand for.
fn existing_volumes<'a>(
    scope: Scope<'a>,
    service: ServiceId,
    spec: &ServiceSpec,
    mount: &Mount,
) -> Result<Vec<&'a NodeVolume>, Denied> {
    let mut found = Vec::new();
    for node in scope.view.nodes() {
        let volumes = node.description.as_ref().map_or(&[][..], |description| &description.volumes.volumes);
        if volumes.is_empty() {
            continue;
        }
        let pattern = VolumePattern::new(service, spec, mount, Some(node), TaskId::from_bits(0));
        let unknown =
            || Denied::OutOfScope(format!("uses the volume {}, which cannot be expanded", mount.source));
        let pattern = pattern.ok_or_else(unknown)?;
        match pattern.as_name() {
            Some(name) => found.extend(node.volume(name)),
            None => found.extend(volumes.iter().filter(|volume| pattern.matches(&volume.name))),
        }
    }
    Ok(found)
}

/// Returns `true` if a service creates the volume with mount options on each node to which it comes.
fn has_options_in_a_service(scope: Scope<'_>, mount: &Mount) -> bool {
    let specs = scope.view.services().flat_map(|service| service.active_specs());
    let mut mounts = specs.flat_map(|spec| &spec.task.container.mounts);
    mounts.any(|other| {
        other.source == mount.source && other.named_volume().is_some() && !other.is_local_volume()
    })
}

fn refuse_options(name: &str) -> Result<(), Denied> {
    refuse(format!(
        "uses the volume {name}, whose options may mount files of a host: an administrator can add it to the service"
    ))
}
