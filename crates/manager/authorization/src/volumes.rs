//! The volumes that a user with some of the stacks may mount.

use model::{Mount, ServiceId, ServiceSpec, TaskId};
use placeholder::VolumePattern;

use crate::scope::Scope;
use crate::{Denied, refuse};

/// The placeholders whose values a user cannot choose. Any other template could expand to a name that was not checked.
const PLACEHOLDERS: [&str; 7] =
    [".Service.ID", ".Service.Name", ".Node.ID", ".Node.Hostname", ".Task.ID", ".Task.Name", ".Task.Slot"];

/// Refuses volumes of other stacks, by their expanded names and by the labels that they have on their nodes.
pub(crate) fn check(scope: Scope<'_>, service: ServiceId, spec: &ServiceSpec) -> Result<(), Denied> {
    for mount in spec.task.container.mounts.iter().filter(|_| scope.is_restricted()) {
        let Some(options) = mount.named_volume() else { continue };
        scope.check_shared(&options.labels)?;
        if !has_only_known_placeholders(&mount.source) {
            return refuse(format!(
                "uses the volume {}, whose name has other placeholders than {}",
                mount.source,
                PLACEHOLDERS.join(", ")
            ));
        }
        check_names(scope, service, spec, mount)?;
    }
    Ok(())
}

fn check_names(
    scope: Scope<'_>,
    service: ServiceId,
    spec: &ServiceSpec,
    mount: &Mount,
) -> Result<(), Denied> {
    let mut checked = None;
    for node in scope.view.nodes().map(|node| Some(&**node)).chain([None]) {
        if node.is_none_or(|node| node.description.is_none()) && checked.is_some() {
            continue;
        }
        let Some(pattern) = VolumePattern::new(service, spec, mount, node, TaskId::from_bits(0)) else {
            return refuse(format!("uses the volume {}, whose name cannot be expanded", mount.source));
        };
        if checked.as_ref() != Some(&pattern) {
            scope.check_prefix("volume", pattern.prefix(), &spec.labels)?;
        }
        let volumes = node.into_iter().flat_map(|node| &node.description).flat_map(|it| &it.volumes.volumes);
        for volume in volumes.filter(|volume| pattern.matches(&volume.name)) {
            if let Some(stack) = volume.stack().filter(|stack| !scope.user.may_change(Some(stack))) {
                return refuse(format!(
                    "uses the volume {}, which belongs to the stack {stack}",
                    volume.name
                ));
            }
        }
        checked = Some(pattern);
    }
    Ok(())
}

fn has_only_known_placeholders(source: &str) -> bool {
    source.split("{{").skip(1).all(|rest| {
        rest.split_once("}}").is_some_and(|(action, _)| PLACEHOLDERS.contains(&action.trim_matches(' ')))
    })
}
