//! Pins images to the digest that their registry reports.

use client::{Context, Error, Route, credentials, percent_encode_path};
use engine_json::{Distribution, PinnedImage, Platform, ServiceSpec};
use image_reference::Reference;

/// An image whose registry could not be queried.
pub(crate) struct UnresolvedImage {
    image: String,
    cause: String,
    /// Set if the registry has answered that it lacks the image.
    is_missing: bool,
}

impl UnresolvedImage {
    /// Returns `true` if a spec has this tag with a digest.
    pub(crate) fn is_pinned_in(&self, spec: &ServiceSpec) -> bool {
        spec.image().starts_with(&format!("{}@", self.image))
    }

    /// Fails if a build could take the place of an image that the registry has.
    pub(crate) fn check_build(&self) -> anyhow::Result<()> {
        let Self { image, cause, is_missing } = self;
        // Users cannot push a name without a namespace, so that such a build also works without a network.
        anyhow::ensure!(
            *is_missing || !image.contains('/'),
            "cannot tell whether the registry has {image}: add --build to build it, or --no-build to pull it: {cause}"
        );
        Ok(())
    }

    /// Warns that a service keeps its digest if it has one for this tag, and otherwise that it gets none.
    pub(crate) fn warn_of_update(&self, context: &mut Context, current: Option<&ServiceSpec>) {
        if let Some(current) = current.filter(|spec| self.is_pinned_in(spec)) {
            return self.warn_of_kept_image(context, current.image());
        }
        self.warn(context);
        if current.is_some_and(|spec| spec.image() == self.image) {
            context.console.write_error_line(
                "The service already has this tag: its tasks keep their image until they are replaced, as by --force.\n",
            );
        }
    }

    pub(crate) fn warn_of_kept_image(&self, context: &mut Context, kept: &str) {
        let Self { image, cause, is_missing: _ } = self;
        context.console.write_error_line(&format!(
            "image {image} could not be accessed on a registry: the service keeps {kept}\nCause: {cause}\n"
        ));
    }

    pub(crate) fn warn(&self, context: &mut Context) {
        let Self { image, cause, is_missing: _ } = self;
        context.console.write_error_line(&format!(
            "image {image} could not be accessed on a registry to record\n\
             its digest. Each node will access {image} independently,\n\
             possibly leading to different nodes running different\n\
             versions of the image.\n\
             Cause: {cause}\n"
        ));
    }
}

/// Writes the image's digest and platforms into a spec. If the registry cannot be queried, leaves the spec unchanged
/// and returns the image, so that the caller can warn once the daemon has accepted the spec.
pub(super) async fn pin_digest(
    context: &mut Context,
    spec: &mut ServiceSpec,
) -> Result<Option<UnresolvedImage>, Error> {
    let Some(container) = &mut spec.task_template.container_spec else { return Ok(None) };
    let PinnedImage { image, platforms } = match query_registry(context, &container.image).await? {
        Ok(pinned) => pinned,
        Err(unresolved) => return Ok(Some(unresolved)),
    };
    container.image = image;
    spec.task_template.placement.get_or_insert_default().platforms = platforms;
    Ok(None)
}

/// Queries an image's registry for its digest and platforms.
pub(crate) async fn query_registry(
    context: &mut Context,
    image: &str,
) -> Result<Result<PinnedImage, UnresolvedImage>, Error> {
    let reference = match image.parse::<Reference>() {
        Ok(reference) => reference,
        Err(error) => {
            return Ok(Err(UnresolvedImage {
                image: image.to_owned(),
                cause: error.to_string(),
                is_missing: false,
            }));
        }
    };
    let image = reference.familiar();
    let route = Route::new(format!("/distribution/{}/json", percent_encode_path(&image)))
        .with_registry_auth(credentials::auth_header(&image));
    let distribution = match context.engine.get::<Distribution>(route).await {
        Ok(distribution) => distribution,
        Err(error @ Error::Unreachable { .. }) => return Err(error),
        Err(error) => {
            return Ok(Err(UnresolvedImage {
                image,
                cause: error.to_string(),
                is_missing: error.is_not_found(),
            }));
        }
    };
    if let Some(warning) = &distribution.warning {
        context.console.write_error_line(&format!("WARNING: {warning}"));
    }
    let platforms = distribution.platforms.into_iter().map(|platform| Platform {
        // `arm` without a variant is too unspecific to be matched against nodes.
        architecture: if platform.architecture == "arm" { String::new() } else { platform.architecture },
        os: platform.os,
    });
    let platforms = platforms.collect();
    let has_digest = reference.digest().is_some() || distribution.descriptor.digest.is_empty();
    let image = if has_digest { image } else { format!("{image}@{}", distribution.descriptor.digest) };
    Ok(Ok(PinnedImage { image, platforms }))
}
