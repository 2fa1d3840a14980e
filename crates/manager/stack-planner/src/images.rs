//! The digests that a deployment gives to the images in its files.

use engine_json::equivalence::IMAGE_LABEL;
use engine_json::{PinnedImage, ResolveImage, ServiceSpec};
use image_reference::{Reference, familiar, has_name};
use model::{RevisionAction, RevisionState, TagTarget};

use crate::planner::Planner;
use crate::services::ServiceChange;

/// Separates the name in a file from an image without that tag, in the value of [`IMAGE_LABEL`].
const BUILT_AS: &str = " built as ";

impl Planner<'_> {
    /// Pins the images of a service's containers and mounts.
    pub(crate) fn pin_images(&mut self, change: &mut ServiceChange<'_>) {
        // An image that is kept must not undo a release which runs before this one.
        let queued = self.view.queued_specs().filter(|spec| spec.name == change.spec.name).last();
        let queued = queued.map(ServiceSpec::from);
        let (images, current) = (&self.request.images, queued.as_ref().or(change.current_spec()).cloned());
        let (spec, current) = (&mut change.spec, current.as_ref());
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
        if self.is_unbuilt(spec.image(), &images.default_names) {
            self.keep_build(spec, current);
        } else {
            self.pin_container_image(spec, current);
        }
        self.pin_mounted_images(spec, current);
        self.warn_of_undone_build(change);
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
        spec.task_template.placement.get_or_insert_default();
        if let Some(pinned) = self.resolve(&name, kept, has_same_label) {
            set_image(spec, pinned);
        }
    }

    /// Keeps the image of a service that names none, if the user can mean no other one.
    ///
    /// The tag cannot choose among several: it also moves with a build that was never released, and stays after a rollback.
    /// No registry is asked either, since a stranger may own the name there.
    fn keep_build(&mut self, spec: &mut ServiceSpec, current: Option<&ServiceSpec>) {
        let name = familiar(spec.image());
        let Some(kept) = current.and_then(|current| kept_image(current, &name)) else {
            let refusal = format!("the image {name} must be built first: add --build");
            if !self.output.refusals.contains(&refusal) {
                self.output.refusals.push(refusal);
            }
            return;
        };
        if !self.is_last_good_image(&spec.name, &kept.image) || self.has_other_build(&name, &kept.image) {
            self.output.missing_builds.push(format!(
                "service {} needs --build, since its last build is not that of its last successful revision",
                spec.name
            ));
        }
        let label = current.and_then(|current| current.labels.get(IMAGE_LABEL));
        spec.labels.extend(label.map(|label| (IMAGE_LABEL.to_owned(), label.clone())));
        set_image(spec, kept);
    }

    pub(crate) fn is_last_good_image(&self, service: &str, image: &str) -> bool {
        let Some(service) = self.view.service_by_name(service) else { return false };
        let good =
            self.view.revisions_of_service(service.id).rfind(|it| it.state == RevisionState::Succeeded);
        good.is_some_and(|revision| revision.spec.task.container.image == image)
    }

    /// Returns `true` if the cluster's tag with this name has moved to another image.
    fn has_other_build(&self, name: &str, image: &str) -> bool {
        let tag = name.parse::<Reference>().ok().and_then(|name| self.view.image_tag(&name.to_string()));
        let digest = image.parse::<Reference>().ok().and_then(|image| image.digest());
        tag.zip(digest).is_some_and(|(tag, digest)| !tag.has_image(digest))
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
            return built.as_ref().or(self.output.reused_images.get(&name)).cloned();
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

    /// Returns `true` if a name is one of these, and this command has not built it.
    fn is_unbuilt(&self, name: &str, names: &[String]) -> bool {
        let name = familiar(name);
        !self.request.images.built.contains_key(&name) && names.iter().any(|other| familiar(other) == name)
    }

    /// Warns if a service with `build` and `image` gets an image again that a rollback has replaced. It is not refused, since
    /// a pipeline may build in an earlier step, and repeat its deployment.
    fn warn_of_undone_build(&mut self, change: &ServiceChange<'_>) {
        let (name, image) = (change.request.spec.image(), change.spec.image());
        let Some(service) = self.view.service_by_name(&change.spec.name) else { return };
        let revisions = Vec::from_iter(self.view.revisions_of_service(service.id));
        let last_use = revisions.iter().rposition(|revision| revision.spec.task.container.image == image);
        let Some(successor) = last_use.and_then(|index| revisions.get(index + 1)) else { return };
        let is_undone =
            matches!(successor.action, RevisionAction::Rollback | RevisionAction::AutomaticRollback);
        if is_undone && self.is_unbuilt(name, &self.request.images.buildable) {
            self.output.warnings.push(format!(
                "warning: service {} gets the build of {name} that was rolled back: add --build to deploy this \
                 checkout instead",
                change.spec.name
            ));
        }
    }

    /// Returns the name of the node that has built an image, if the image is a build that no registry has.
    pub(crate) fn builder_of(&self, image: &str) -> Option<String> {
        Some(self.view.node(*self.unpushed_build(image)?.nodes.first()?)?.name())
    }

    pub(crate) fn unpushed_build(&self, image: &str) -> Option<&TagTarget> {
        let reference = image.parse::<Reference>().ok()?;
        let tag = self.view.image_tag(&format!("{}:{}", reference.name(), reference.tag()?))?;
        tag.targets.iter().find(|it| !it.is_from_registry && Some(it.image) == reference.digest())
    }

    /// Warns if a service with `build` gets an image that another stack runs, and that this command has not built.
    pub(crate) fn warn_of_foreign_build(&mut self, change: &ServiceChange<'_>) {
        let (name, image) = (familiar(change.request.spec.image()), change.spec.image());
        if !self.is_unbuilt(&name, &self.request.images.buildable) || self.builder_of(image).is_none() {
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

fn set_image(spec: &mut ServiceSpec, PinnedImage { image, platforms }: PinnedImage) {
    spec.task_template.container_spec.get_or_insert_default().image = image;
    let placement = spec.task_template.placement.get_or_insert_default();
    if placement.platforms.is_empty() {
        placement.platforms = platforms;
    }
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
pub(crate) fn images_of(spec: &ServiceSpec) -> impl Iterator<Item = &str> {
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
