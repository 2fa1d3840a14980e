//! The images that a build reads: bases, sources of `--from`, and those of `--cache-from`.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use futures_util::future::try_join_all;
use image::{CachedStep, Digest, Image, Platform, ProgressReporter, Reference};
use model::STACK_IMAGE_PREFIX;
use tokio::sync::mpsc;

use crate::Error;
use crate::build::Build;
use crate::plan::ImageName;
use crate::progress::{Event, StepId};
use crate::stage::{StageState, cached_steps};

const PROGRESS_MAX: usize = 64;
const CONCURRENT_PULLS_MAX: usize = 4;

/// What a build needs an image for.
#[derive(Clone, Copy)]
enum Purpose {
    Input,
    /// Its tag is often that of the result, and must not go back to the older image of a registry.
    Cache,
}

impl Build<'_> {
    /// Returns the files and configurations of images, which are pulled if they are missing.
    pub(crate) async fn resolve_images(
        &self,
        names: BTreeSet<ImageName>,
    ) -> Result<BTreeMap<ImageName, Arc<StageState>>, Error> {
        let mut images = BTreeMap::new();
        for names in Vec::from_iter(names).chunks(CONCURRENT_PULLS_MAX) {
            let states = try_join_all(names.iter().map(|name| self.resolve_image(name))).await?;
            images.extend(names.iter().cloned().zip(states));
        }
        Ok(images)
    }

    async fn resolve_image(
        &self,
        ImageName { name, platform }: &ImageName,
    ) -> Result<Arc<StageState>, Error> {
        let platform = platform.as_ref().and_then(|platform| platform.parse().ok());
        let step = self.progress.start(format!("[internal] load metadata for {name}")).await?;
        let image = self.find_or_pull(step, name, platform.as_ref(), Purpose::Input).await;
        let image = self.progress.finish(step, image).await?;
        let layers = image.diff_ids.iter().map(|diff_id| self.builder.images.pin_layer(*diff_id));
        let layers = layers.collect::<Option<_>>().ok_or_else(|| image::Error::NoSuchImage(name.clone()))?;
        Ok(Arc::new(StageState::from_image(&image, layers)))
    }

    /// Returns the steps of the images given by `--cache-from`. Other builds do not use them, as they need not trust
    /// these images.
    pub(crate) async fn import_cache(&self) -> Result<HashMap<Digest, CachedStep>, Error> {
        let mut imported = HashMap::new();
        for name in &self.request.cache_from {
            let name = name.familiar();
            let step = self.progress.start(format!("importing cache manifest from {name}")).await?;
            let image = self.find_or_pull(step, &name, self.request.platform.as_ref(), Purpose::Cache).await;
            let image = match self.progress.finish(step, image).await {
                Ok(image) => image,
                Err(error) => {
                    let warning = format!("{name} is not used as a cache: {}", error.message());
                    self.progress.send(Event::Warning(warning)).await?;
                    continue;
                }
            };
            for (key, diff_id, created) in cached_steps(&image) {
                let layer = diff_id.map(|diff_id| self.builder.images.pin_layer(diff_id));
                // A layer that was removed meanwhile is not an empty one.
                if !matches!(layer, Some(None)) {
                    imported.entry(key).or_insert(CachedStep { layer: layer.flatten(), created });
                }
            }
        }
        Ok(imported)
    }

    /// Returns the image of the cluster's tag for a forwarded build, or for the name of a stack, which any manager
    /// builds. The tag of this node may be an earlier copy.
    async fn find_in_cluster(&self, name: &str, platform: Option<&Platform>) -> Result<Option<Image>, Error> {
        let tag = name.parse::<Reference>().ok().filter(|tag| tag.digest().is_none());
        let is_cluster_wide = self.request.is_forwarded || name.starts_with(STACK_IMAGE_PREFIX);
        let Some(tag) = tag.filter(|_| is_cluster_wide && !self.request.pull) else {
            return Ok(None);
        };
        let platform = platform.cloned().unwrap_or_else(Platform::host);
        match Box::pin(self.builder.images.cluster_image(&tag)).await {
            Ok(image) => Ok(image.filter(|image| platform.can_run(&image.platform))),
            Err(error) => {
                let warning =
                    format!("the build may get an earlier image of {name}: {}", error.error_chain());
                self.progress.send(Event::Warning(warning)).await?;
                Ok(None)
            }
        }
    }

    async fn find_or_pull(
        &self,
        step: StepId,
        name: &str,
        platform: Option<&Platform>,
        purpose: Purpose,
    ) -> Result<Image, Error> {
        let images = &self.builder.images;
        let in_cluster = self.find_in_cluster(name, platform).await?;
        if let Some(image) = in_cluster.or_else(|| images.find(name))
            && !self.request.pull
            && platform.is_none_or(|platform| platform.can_run(&image.platform))
        {
            // Steps run on staged images or come from the cache, so that no container records this use.
            if let Err(error) = images.record_use(image.id).await {
                tracing::warn!(image = %image.id, error = error.error_chain(), "cannot record the use of an image");
            }
            return Ok(image);
        }
        let name = name.parse::<Reference>().map_err(image::Error::from)?;
        let auth = match (self.request.credentials.get(name.registry()), &self.session) {
            (None, Some(session)) => session.credentials(name.registry()).await?,
            (auth, _) => auth.cloned(),
        };
        let (sender, mut lines) = mpsc::channel(PROGRESS_MAX);
        let pull = async move {
            let reporter = ProgressReporter::new(sender);
            match purpose {
                Purpose::Input if self.request.restriction.is_none() => {
                    images.pull(&name, auth.as_ref(), platform, &reporter).await
                }
                Purpose::Input | Purpose::Cache => {
                    images.pull_untagged(&name, auth.as_ref(), platform, &reporter).await
                }
            }
        };
        let forward = async move {
            while let Some(progress) = lines.recv().await {
                let _canceled = self.progress.send(Event::Pull { step, progress }).await;
            }
        };
        Ok(tokio::join!(pull, forward).0?)
    }
}
