//! The digests that a deployment gives to the images in its files.

use std::collections::{BTreeMap, BTreeSet};

use build_cli::BuiltImage;
use clap::ValueEnum;
use client::{Context, Error};
use compose::IMAGE_LABEL;
use engine_json::ServiceSpec;

use crate::service::image::{PinnedImage, UnresolvedImage, familiar, has_name, image_of, query_registry};
use crate::service::mounted_image;

/// Separates the name in a file from an image without that tag, in the value of [`IMAGE_LABEL`].
const BUILT_AS: &str = " built as ";

/// The deployments that resolve image tags to digests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum ResolveImage {
    /// With each deployment.
    Always,
    /// If the file names another image than before.
    Changed,
    Never,
}

/// The resolver of one deployment. It queries each name once, so that all services get the same digest.
pub(super) struct ImageResolver {
    mode: ResolveImage,
    built: BTreeMap<String, BuiltImage>,
    queried: BTreeMap<String, Result<PinnedImage, UnresolvedImage>>,
    /// The names of the images that are yet to be built.
    unbuilt: BTreeSet<String>,
}

impl ImageResolver {
    pub(super) fn new(mode: ResolveImage, built: BTreeMap<String, BuiltImage>) -> Self {
        Self { mode, built, queried: BTreeMap::new(), unbuilt: BTreeSet::new() }
    }

    /// Returns a resolver that leaves the images of these builds as they are.
    pub(super) fn before_builds(mode: ResolveImage, builds: &[compose::Build]) -> Self {
        let unbuilt = builds.iter().flat_map(|build| build.names.clone()).collect();
        Self { unbuilt, ..Self::new(mode, BTreeMap::new()) }
    }

    /// Returns the value of the label for a name whose image was built without a tag.
    fn untagged_label(&self, name: &str) -> Option<String> {
        let tag = familiar(name);
        let image = &self.built.get(&tag)?.reference;
        (!image.starts_with(&format!("{tag}@"))).then(|| format!("{name}{BUILT_AS}{image}"))
    }

    /// Pins the images of a service's containers and mounts.
    pub(super) async fn pin(
        &mut self,
        context: &mut Context,
        spec: &mut ServiceSpec,
        current: Option<&ServiceSpec>,
    ) -> Result<(), Error> {
        let kept = current.and_then(|current| kept_image(current, image_of(spec)));
        // An exported file names the pinned image, which is no change of the image.
        let unchanged = current.filter(|it| image_of(it) == image_of(spec) && image_of(spec).contains('@'));
        let name = unchanged.and_then(|it| it.labels.get(IMAGE_LABEL)).cloned();
        let name = name.or_else(|| self.untagged_label(image_of(spec)));
        spec.labels.extend(name.map(|name| (IMAGE_LABEL.to_owned(), name)));
        let has_same_label =
            current.is_some_and(|current| current.labels.get(IMAGE_LABEL) == spec.labels.get(IMAGE_LABEL));
        let pinned = match kept {
            Some(kept) if has_same_label && !self.must_resolve_again(image_of(spec)) => Some(kept),
            kept => self.resolve(context, image_of(spec), kept).await?,
        };
        let placement = spec.task_template.placement.get_or_insert_default();
        if let Some(PinnedImage { image, platforms }) = pinned {
            spec.task_template.container_spec.get_or_insert_default().image = image;
            if placement.platforms.is_empty() {
                placement.platforms = platforms;
            }
        }
        for mount in mounted_image::unpinned(&mut spec.task_template) {
            let (label, name) = (format!("{IMAGE_LABEL}{}", mount.target), mount.source.clone());
            let has_same_label = current.is_some_and(|current| current.labels.get(&label) == Some(&name));
            let kept = current.and_then(|current| mounted_image::kept_in(current, mount));
            let pinned =
                match kept.map(|image| PinnedImage { image: image.to_owned(), platforms: Vec::new() }) {
                    Some(kept) if has_same_label && !self.must_resolve_again(&name) => Some(kept),
                    kept => self.resolve(context, &name, kept).await?,
                };
            mount.source = pinned.map_or(name.clone(), |pinned| pinned.image);
            // The next deployment could not tell otherwise whether the digest came from the file.
            spec.labels.insert(label, self.untagged_label(&name).unwrap_or(name));
        }
        Ok(())
    }

    /// Returns `true` if a name gets a new digest although it has not changed.
    fn must_resolve_again(&self, name: &str) -> bool {
        self.mode == ResolveImage::Always || self.built.contains_key(&familiar(name))
    }

    /// Returns the image that a name means now, or `kept` if its registry fails.
    async fn resolve(
        &mut self,
        context: &mut Context,
        name: &str,
        kept: Option<PinnedImage>,
    ) -> Result<Option<PinnedImage>, Error> {
        if let Some(built) = self.built.get(&familiar(name)) {
            return Ok(Some(PinnedImage {
                image: built.reference.clone(),
                platforms: vec![built.platform.clone()],
            }));
        }
        if self.mode == ResolveImage::Never || self.unbuilt.contains(&familiar(name)) {
            return Ok(None);
        }
        if !self.queried.contains_key(name) {
            self.queried.insert(name.to_owned(), query_registry(context, name).await?);
        }
        match (&self.queried[name], kept.as_ref().filter(|kept| kept.image.contains('@'))) {
            (Ok(pinned), _) => return Ok(Some(pinned.clone())),
            (Err(unresolved), Some(kept)) => unresolved.warn_of_kept_image(context, &kept.image),
            (Err(unresolved), None) => unresolved.warn(context),
        }
        Ok(kept)
    }
}

/// Returns the image of a service if it has this name. The stack's label is stale after `service update --image`.
fn kept_image(current: &ServiceSpec, name: &str) -> Option<PinnedImage> {
    let image = image_of(current);
    let platforms = current.task_template.placement.clone().unwrap_or_default().platforms;
    has_name(image, name).then(|| PinnedImage { image: image.to_owned(), platforms })
}

/// Returns the `buildable` tag in `desired` that would replace a build of the service which has not assigned that tag.
pub(super) fn tag_replacing_build<'a>(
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
    mounts.filter(|mount| mount.kind == "image").map(|mount| mount.source.as_str()).chain([image_of(spec)])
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
