//! The images of a service's containers and mounts.

use image_reference::{Reference, has_name};

use crate::{Mount, ServiceSpec, TaskSpec};

impl ServiceSpec {
    /// Returns the image of its containers.
    pub fn image(&self) -> &str {
        self.task_template
            .container_spec
            .as_ref()
            .map(|container| container.image.as_str())
            .unwrap_or_default()
    }
}

impl TaskSpec {
    /// Returns the mounts of images that have a tag and no digest.
    pub fn unpinned_mounts(&mut self) -> impl Iterator<Item = &mut Mount> {
        let mounts = self.container_spec.iter_mut().flat_map(|container| &mut container.mounts);
        mounts.filter(|mount| mount.kind == "image" && is_tag(&mount.source))
    }

    /// Returns the image at the target of a mount, if it has the same tag.
    pub fn mounted_image(&self, mount: &Mount) -> Option<&str> {
        let mut mounts = self.container_spec.iter().flat_map(|container| &container.mounts);
        let current = mounts.find(|current| current.kind == mount.kind && current.target == mount.target)?;
        has_name(&current.source, &mount.source).then_some(&current.source)
    }
}

fn is_tag(name: &str) -> bool {
    let id = name.strip_prefix("sha256:").unwrap_or(name);
    let is_id = id.len() >= 12 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    !is_id && name.parse::<Reference>().is_ok_and(|reference| reference.digest().is_none())
}
