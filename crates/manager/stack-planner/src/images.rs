//! The digests that a deployment gives to the images in its files.

use engine_json::equivalence::IMAGE_LABEL;
use engine_json::{PinnedImage, ResolveImage, ServiceSpec};
use image_reference::{Reference, familiar, has_name};

use crate::planner::Planner;
use crate::services::ServiceChange;

/// Separates the name in a file from an image without that tag, in the value of [`IMAGE_LABEL`].
const BUILT_AS: &str = " built as ";

impl Planner<'_> {
    /// Pins the images of a service's containers and mounts.
    pub(crate) fn pin_images(&mut self, change: &mut ServiceChange<'_>) {
        let (images, current) = (&self.request.images, change.current.map(|service| &service.spec));
        let spec = &mut change.spec;
        if images.built.is_empty()
            && let Some(tag) =
                current.and_then(|current| tag_replacing_build(current, spec, &images.buildable))
        {
            self.output.missing_builds.push(format!(
                "service {} needs --build, since its build has not assigned the tag {tag}: add --build, or name and \
                 build the image as localhost:5000/stacks/{}/NAME",
                spec.name, self.stack
            ));
        }
        self.pin_container_image(spec, current);
        self.pin_mounted_images(spec, current);
    }

    fn pin_container_image(&mut self, spec: &mut ServiceSpec, current: Option<&ServiceSpec>) {
        let name = spec.image().to_owned();
        let kept = current.and_then(|current| kept_image(current, &name));
        // An exported file names the pinned image, which is no change of the image.
        let unchanged = current.filter(|it| it.image() == name && name.contains('@'));
        let label = unchanged.and_then(|it| it.labels.get(IMAGE_LABEL)).cloned();
        let label = label.or_else(|| self.untagged_label(&name));
        spec.labels.extend(label.map(|label| (IMAGE_LABEL.to_owned(), label)));
        let has_same_label =
            current.is_some_and(|current| current.labels.get(IMAGE_LABEL) == spec.labels.get(IMAGE_LABEL));
        let placement = spec.task_template.placement.get_or_insert_default();
        if let Some(PinnedImage { image, platforms }) = self.resolve(&name, kept, has_same_label) {
            spec.task_template.container_spec.get_or_insert_default().image = image;
            if placement.platforms.is_empty() {
                placement.platforms = platforms;
            }
        }
    }

    fn pin_mounted_images(&mut self, spec: &mut ServiceSpec, current: Option<&ServiceSpec>) {
        for mount in spec.task_template.unpinned_mounts() {
            let (label, name) = (format!("{IMAGE_LABEL}{}", mount.target), mount.source.clone());
            let has_same_label = current.is_some_and(|current| current.labels.get(&label) == Some(&name));
            let kept = current.and_then(|current| current.task_template.mounted_image(mount));
            let kept = kept.map(|image| PinnedImage { image: image.to_owned(), platforms: Vec::new() });
            mount.source =
                self.resolve(&name, kept, has_same_label).map_or(name.clone(), |pinned| pinned.image);
            // The next deployment could not tell otherwise whether the digest came from the file.
            spec.labels.insert(label, self.untagged_label(&name).unwrap_or(name));
        }
    }

    /// Returns the value of the label for a name whose image was built without a tag.
    fn untagged_label(&self, name: &str) -> Option<String> {
        let tag = familiar(name);
        let image = &self.request.images.built.get(&tag)?.as_ref()?.image;
        (!image.starts_with(&format!("{tag}@"))).then(|| format!("{name}{BUILT_AS}{image}"))
    }

    /// Returns the image that a name means now. `kept` is the present one, if it has that name.
    fn resolve(&mut self, name: &str, kept: Option<PinnedImage>, is_same_name: bool) -> Option<PinnedImage> {
        let (images, name) = (&self.request.images, familiar(name));
        if let Some(built) = images.built.get(&name) {
            return built.clone();
        }
        if images.default_names.iter().any(|default| familiar(default) == name) {
            let refusal = format!("the image {name} must be built first: add --build");
            if kept.is_none() && !self.output.refusals.contains(&refusal) {
                self.output.refusals.push(refusal);
            }
            return kept;
        }
        match images.resolve {
            ResolveImage::Changed | ResolveImage::Never if is_same_name && kept.is_some() => return kept,
            ResolveImage::Never => return None,
            ResolveImage::Always | ResolveImage::Changed => {}
        }
        match images.resolved.get(&name) {
            Some(Some(pinned)) => return Some(pinned.clone()),
            Some(None) => {
                let with_digest =
                    kept.as_ref().map(|kept| kept.image.clone()).filter(|image| image.contains('@'));
                self.output.unresolved_images.insert((name, with_digest));
            }
            None => _ = self.queries.client.images.insert(name),
        }
        kept
    }

    /// Returns the name of the node that has built an image, if the image is a build that no registry has.
    pub(crate) fn builder_of(&self, image: &str) -> Option<String> {
        let reference = image.parse::<Reference>().ok()?;
        let tag = self.view.image_tag(&format!("{}:{}", reference.name(), reference.tag()?))?;
        let build =
            tag.targets.iter().find(|it| !it.is_from_registry && Some(it.image) == reference.digest())?;
        Some(self.view.node(*build.nodes.first()?)?.name())
    }

    /// Warns if a service with `build` gets an image that another stack runs, and that this command has not built.
    pub(crate) fn warn_of_foreign_build(&mut self, change: &ServiceChange<'_>) {
        let (images, image) = (&self.request.images, change.spec.image());
        let name = familiar(change.request.spec.image());
        let is_buildable = images.buildable.iter().any(|buildable| familiar(buildable) == name);
        if !is_buildable || images.built.contains_key(&name) || self.builder_of(image).is_none() {
            return;
        }
        let users =
            self.view.services().map(|it| it.requested_spec()).filter(|it| it.task.container.image == image);
        if let Some(other) = users.filter_map(|spec| spec.stack()).find(|stack| *stack != self.stack) {
            self.output.warnings.push(format!(
                "warning: service {} gets the build of {name} that stack {other} runs: add --build to deploy this \
                 checkout instead",
                change.spec.name
            ));
        }
    }
}

/// Returns the image of a service if it has this name. The stack's label is stale after `service update --image`.
fn kept_image(current: &ServiceSpec, name: &str) -> Option<PinnedImage> {
    let image = current.image();
    let platforms = current.task_template.placement.clone().unwrap_or_default().platforms;
    has_name(image, name).then(|| PinnedImage { image: image.to_owned(), platforms })
}

/// Returns the `buildable` tag in `desired` that would replace a build of the service which has not assigned that tag.
fn tag_replacing_build<'a>(
    current: &'a ServiceSpec,
    desired: &ServiceSpec,
    buildable: &[String],
) -> Option<&'a str> {
    let labels = current.labels.iter().filter(|(label, _)| label.starts_with(IMAGE_LABEL));
    labels.filter_map(|(_, value)| value.split_once(BUILT_AS)).find_map(|(tag, build)| {
        let is_tag = |name: &str| !name.contains('@') && familiar(name) == familiar(tag);
        let is_replaced = images_of(current).any(|image| image == build) && images_of(desired).any(is_tag);
        (is_replaced && buildable.iter().map(String::as_str).any(is_tag)).then_some(tag)
    })
}

/// Returns the images of a service's containers and mounts.
fn images_of(spec: &ServiceSpec) -> impl Iterator<Item = &str> {
    let mounts = spec.task_template.container_spec.iter().flat_map(|it| &it.mounts);
    mounts.filter(|mount| mount.kind == "image").map(|mount| mount.source.as_str()).chain([spec.image()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untagged_build_is_not_replaced_by_its_buildable_tag() {
        let spec = |image: &str| {
            let mut spec = ServiceSpec::default();
            spec.task_template.container_spec.get_or_insert_default().image = image.to_owned();
            spec
        };
        for (image, desired, buildable, expected) in [
            ("app@old", "app:1", "app:1", Some("app:1")),
            ("app@old", "app:1", "other:1", None),
            ("app@old", "other:1", "app:1", None),
            ("app@old", "app@old", "app:1", None),
            ("app:1@new", "app:1", "app:1", None),
        ] {
            let mut current = spec(image);
            current.labels.insert(IMAGE_LABEL.to_owned(), format!("app:1{BUILT_AS}app@old"));

            let tag = tag_replacing_build(&current, &spec(desired), &[buildable.to_owned()]);

            assert_eq!(tag, expected, "{image} {desired} {buildable}");
        }
    }
}
