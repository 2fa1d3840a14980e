//! The digests that a deployment gives to the images in its files.

use engine_json::equivalence::IMAGE_LABEL;
use engine_json::{PinnedImage, Platform, ResolveImage, ServiceSpec};
use image_reference::{Reference, familiar, has_name};
use model::RevisionAction;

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
        self.pin_container_image(spec, current);
        self.pin_mounted_images(spec, current);
        self.report_undone_build(change);
    }

    fn pin_container_image(&mut self, spec: &mut ServiceSpec, current: Option<&ServiceSpec>) {
        let name = spec.image().to_owned();
        let kept = current.and_then(|current| kept_image(current, &name));
        // An exported file names the pinned image, which is no change of the image.
        let is_exported = |spec: &ServiceSpec| spec.image() == name && name.contains('@');
        let is_untagged = |spec: &ServiceSpec| self.is_unbuilt_default(&name) && has_untagged_build(spec);
        let unchanged = current.filter(|spec| is_exported(spec) || is_untagged(spec));
        let label = unchanged.and_then(|it| it.labels.get(IMAGE_LABEL)).cloned();
        let label = label.or_else(|| self.untagged_label(&name));
        spec.labels.extend(label.map(|label| (IMAGE_LABEL.to_owned(), label)));
        let has_same_label =
            current.is_some_and(|current| current.labels.get(IMAGE_LABEL) == spec.labels.get(IMAGE_LABEL));
        let placement = spec.task_template.placement.get_or_insert_default();
        let pinned = if self.is_unbuilt_default(&name) {
            self.resolve_default(&name, kept, current.is_some_and(has_untagged_build))
        } else {
            self.resolve(&name, kept, has_same_label)
        };
        if let Some(PinnedImage { image, platforms }) = pinned {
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

    /// Returns `true` for the image of a service that names none, unless this command has built it.
    fn is_unbuilt_default(&self, name: &str) -> bool {
        let (images, name) = (&self.request.images, familiar(name));
        !images.built.contains_key(&name) && images.default_names.iter().any(|other| familiar(other) == name)
    }

    /// Returns the last build with a default name, as Compose does. No registry is asked: a stranger may own the name there.
    /// A service whose build has not assigned the tag keeps its image, since the tag is that of another user.
    fn resolve_default(
        &mut self,
        name: &str,
        kept: Option<PinnedImage>,
        is_untagged: bool,
    ) -> Option<PinnedImage> {
        if kept.is_some() && (is_untagged || self.request.images.resolve != ResolveImage::Always) {
            return kept;
        }
        let pinned = match (self.last_build(name), kept) {
            (Some(build), Some(kept)) if build.image == kept.image => Some(kept),
            (build, kept) => build.or(kept),
        };
        let refusal = format!("the image {} must be built first: add --build", familiar(name));
        if pinned.is_none() && !self.output.refusals.contains(&refusal) {
            self.output.refusals.push(refusal);
        }
        pinned
    }

    fn last_build(&self, name: &str) -> Option<PinnedImage> {
        let tag = self.view.image_tag(&name.parse::<Reference>().ok()?.to_string())?;
        let build = tag.targets.iter().rfind(|target| !target.is_from_registry)?;
        // `arm` without a variant is too unspecific to be matched against nodes.
        let architecture = if build.architecture == "arm" { "" } else { &build.architecture };
        let platform = Platform { architecture: architecture.to_owned(), os: "linux".to_owned() };
        Some(PinnedImage { image: format!("{}@{}", familiar(name), build.image), platforms: vec![platform] })
    }

    /// Reports a service with `build` that gets an image again which a rollback has replaced: the tag stays with that image.
    /// With `image`, that is only a warning, since a pipeline may build in an earlier step, and repeat its deployment.
    fn report_undone_build(&mut self, change: &ServiceChange<'_>) {
        let (name, image) = (change.request.spec.image(), change.spec.image());
        let Some(service) = self.view.service_by_name(&change.spec.name) else { return };
        let revisions = Vec::from_iter(self.view.revisions_of_service(service.id));
        let last_use = revisions.iter().rposition(|revision| revision.spec.task.container.image == image);
        let Some(successor) = last_use.and_then(|index| revisions.get(index + 1)) else { return };
        if !matches!(successor.action, RevisionAction::Rollback | RevisionAction::AutomaticRollback) {
            return;
        }
        let text = format!(
            "service {}: the last build of {} was rolled back: add --build to deploy this checkout",
            change.spec.name,
            familiar(name)
        );
        if self.is_unbuilt_default(name) {
            self.output.missing_builds.push(text);
        } else if self.is_unbuilt_buildable(name) {
            self.output.warnings.push(format!("warning: {text}"));
        }
    }

    /// Returns `true` for the `image` of a service with `build`, unless this command has built it.
    fn is_unbuilt_buildable(&self, name: &str) -> bool {
        let (images, name) = (&self.request.images, familiar(name));
        !images.built.contains_key(&name) && images.buildable.iter().any(|other| familiar(other) == name)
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
        let (name, image) = (familiar(change.request.spec.image()), change.spec.image());
        let is_unbuilt = self.is_unbuilt_buildable(&name) || self.is_unbuilt_default(&name);
        if !is_unbuilt || self.builder_of(image).is_none() {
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

fn has_untagged_build(spec: &ServiceSpec) -> bool {
    spec.labels.get(IMAGE_LABEL).is_some_and(|label| label.contains(BUILT_AS))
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
