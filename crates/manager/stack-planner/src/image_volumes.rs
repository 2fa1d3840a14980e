//! The named volumes whose files follow an image that the deployment builds.

use engine_json::{Mount, ServiceSpec};
use image_reference::familiar;
use model::FormatVersion;

use crate::planner::Planner;
use crate::services::ServiceChange;

/// The value of the label in a mount.
const BUILD: &str = "build";

impl Planner<'_> {
    /// Labels the mounts of a service, whose image has to be pinned.
    pub(crate) fn label_image_volumes(&self, change: &mut ServiceChange<'_>) {
        let is_built = self.request.images.built.contains_key(&familiar(change.request.spec.image()));
        if self.view.format() >= FormatVersion::V7 {
            add_labels(&mut change.spec, change.current.map(|service| &service.spec), is_built);
        }
    }
}

/// A mount changes only together with the image, so that the label alone replaces no task.
fn add_labels(spec: &mut ServiceSpec, current: Option<&ServiceSpec>, is_built: bool) {
    let current = current.filter(|current| current.image() == spec.image());
    let current_mounts =
        || current.into_iter().flat_map(|it| &it.task_template.container_spec).flat_map(|it| &it.mounts);
    let mounts = spec.task_template.container_spec.iter_mut().flat_map(|it| &mut it.mounts);
    for mount in mounts.filter(|mount| is_populated(mount)) {
        let unchanged = current_mounts().find(|it| it.source == mount.source && it.target == mount.target);
        if unchanged.map_or(is_built, has_label) {
            let labels = &mut mount.volume_options.get_or_insert_default().labels;
            labels.insert(label::IMAGE_SOURCE.name.to_owned(), BUILD.to_owned());
        }
    }
}

fn has_label(mount: &Mount) -> bool {
    mount.volume_options.as_ref().is_some_and(|it| model::image_source_in(&it.labels).is_some())
}

/// Returns `true` for a writable local volume that begins with the files of the image.
fn is_populated(mount: &Mount) -> bool {
    let Ok(mount) = model::Mount::try_from(mount.clone()) else { return false };
    let is_whole_copy = mount.named_volume().is_some_and(|it| !it.no_copy && it.subpath.is_empty());
    is_whole_copy && mount.is_local_volume() && !mount.read_only
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn spec(image: &str, options: &Value) -> ServiceSpec {
        let mount =
            json!({"Type": "volume", "Source": "static", "Target": "/static", "VolumeOptions": options});
        from_value(json!({"TaskTemplate": {"ContainerSpec": {"Image": image, "Mounts": [mount]}}})).unwrap()
    }

    #[test]
    fn volume_follows_a_built_image_from_its_next_version_on() {
        let (plain, no_copy) = (json!({}), json!({"NoCopy": true}));
        let labelled = json!({"Labels": {(label::IMAGE_SOURCE.name): BUILD}});

        for (current, options, is_built, expected) in [
            (None, &plain, true, true),
            (None, &plain, false, false),
            (None, &no_copy, true, false),
            (Some(spec("app:1", &plain)), &plain, true, true),
            (Some(spec("app:2", &plain)), &plain, true, false),
            (Some(spec("app:2", &labelled)), &plain, false, true),
            (Some(spec("app:1", &labelled)), &plain, false, false),
        ] {
            let mut next = spec("app:2", options);

            add_labels(&mut next, current.as_ref(), is_built);

            let mounts = next.task_template.container_spec.unwrap().mounts;
            assert_eq!(has_label(&mounts[0]), expected, "{current:?} {options} {is_built}");
        }
    }
}
