//! The meaning of a tag in a cluster: the image of its registry, or else the one that was tagged last on any node.

use std::time::Duration;

use registry_client::{Auth, Digest, Platform, PullSource, Reference};

use crate::error::Error;
use crate::image::Image;
use crate::image_source::ImageSource;
use crate::inventory::TaggedImage;
use crate::peers::NoLeader;
use crate::progress::ProgressReporter;
use crate::store::{ImageStore, no_such_image, run_blocking};
use crate::tag_source::{KnownTag, TagSource, pulled_by_task};
use crate::timestamp;

/// The time for which a task waits for a registry if a node has an image with its tag.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);

impl ImageStore {
    /// Returns `true` if an image of this node has this tag.
    pub fn has_tag(&self, name: &Reference) -> bool {
        name.digest().is_none()
            && self.inner.lock_state().index.tables().references.contains_key(&name.to_string())
    }

    /// Returns the current image of a tag for a task, and pulls it if necessary.
    ///
    /// The task of one user must not change what a name means for others. It therefore moves no tag of this node, and
    /// adds only those of registries, which hide no later image from services.
    pub async fn pull_for_task(&self, name: &Reference, auth: Option<&Auth>) -> Result<Image, Error> {
        let announced = self.announced_tag(name);
        let known = self.known_tag(name).await.unwrap_or_else(|error| {
            tracing::warn!(image = name.familiar(), %error, "a task may get an earlier image");
            KnownTag { own: self.own_tag(name), newest: self.announced_tag(name) }
        });
        let source = match known.source_for_task() {
            TagSource::Nodes(image) => return self.copy_for_task(name, image, announced).await,
            TagSource::Registry { fallback: None } => self.resolve_in_registry(name, auth).await?,
            TagSource::Registry { fallback: Some(fallback) } => {
                match self.try_registry(name, auth, fallback).await {
                    Some(source) => source,
                    None => return self.copy_for_task(name, fallback, announced).await,
                }
            }
        };
        let pulled = pulled_by_task(source.id, known.newest, timestamp::now_ms());
        if !self.has_tag(name) {
            return Ok(self.fetch_with_tag(name, source, pulled, &ProgressReporter::none()).await?.0);
        }
        let image = self.pull_without_tag(name, source).await?;
        self.record_copy(name, pulled, announced).await?;
        Ok(image)
    }

    /// Returns the first credentials with which a registry shows a tag. Without a choice, it is not asked.
    pub async fn credentials_for_tag<'a>(
        &self,
        name: &Reference,
        candidates: &'a [Auth],
    ) -> Option<&'a Auth> {
        if candidates.len() > 1 {
            for auth in candidates {
                let registry = PullSource::new(name, Some(auth), self.registry_config());
                let answer = tokio::time::timeout(REGISTRY_TIMEOUT, self.manifest_of_tag(&registry)).await;
                if !matches!(answer, Ok(Err(error)) if error.may_depend_on_credentials()) {
                    return Some(auth);
                }
            }
        }
        candidates.first()
    }

    /// Asks a registry for a limited time. If it fails, warns of a fallback that may be outdated.
    async fn try_registry(
        &self,
        name: &Reference,
        auth: Option<&Auth>,
        fallback: TaggedImage,
    ) -> Option<ImageSource> {
        let error = match tokio::time::timeout(REGISTRY_TIMEOUT, self.resolve_in_registry(name, auth)).await {
            Ok(Ok(source)) => return Some(source),
            Ok(Err(error)) => error.error_chain(),
            Err(_elapsed) => format!("no answer within {REGISTRY_TIMEOUT:?}"),
        };
        if fallback.is_from_registry {
            let (image, id) = (name.familiar(), fallback.id.short());
            tracing::warn!(image, id, error, "the registry fails: a task gets an earlier image");
        }
        None
    }

    async fn resolve_in_registry(&self, name: &Reference, auth: Option<&Auth>) -> Result<ImageSource, Error> {
        let registry = PullSource::new(name, auth, self.registry_config());
        let (document, digest) = self.manifest_of_tag(&registry).await?;
        self.resolve_document(registry, document, digest, None).await
    }

    /// Returns the image of a tag of the cluster. One for another platform yields to the image of this node.
    async fn copy_for_task(
        &self,
        name: &Reference,
        tagged: TaggedImage,
        announced_before: Option<TaggedImage>,
    ) -> Result<Image, Error> {
        let image = match self.find(&tagged.id.to_string()) {
            Some(image) => image,
            None => {
                let config =
                    self.read_stored(tagged.id).await.ok_or_else(|| no_such_image(&name.familiar()))?;
                let registry = PullSource::new(name, None, self.registry_config());
                let platform = self.has_tag(name).then(Platform::host);
                match self.resolve_document(registry, config, tagged.id, platform.as_ref()).await {
                    Err(Error::PlatformMismatch { .. }) => return self.inspect(&name.to_string()),
                    source => self.pull_without_tag(name, source?).await?,
                }
            }
        };
        self.record_copy(name, tagged, announced_before).await?;
        Ok(image)
    }

    async fn pull_without_tag(&self, name: &Reference, source: ImageSource) -> Result<Image, Error> {
        let by_digest = name.by_digest(source.digest);
        match self.find(&by_digest.to_string()) {
            Some(image) => Ok(image),
            None => Ok(self.fetch_image(&by_digest, source, &ProgressReporter::none()).await?.0),
        }
    }

    /// Looks a tag up on this node and, unless it is that of the embedded image, on the others.
    pub(crate) async fn known_tag(&self, name: &Reference) -> Result<KnownTag, NoLeader> {
        let text = name.to_string();
        let is_embedded = self.inner.lock_state().index.tables().embedded.contains_key(&text);
        let elsewhere = if is_embedded { None } else { self.inner.config.peers.find_image(name).await? };
        let newest =
            self.announced_tag(name).into_iter().chain(elsewhere).max_by_key(|image| image.tagged_at_ms);
        Ok(KnownTag { own: self.own_tag(name), newest })
    }

    pub(crate) fn own_tag(&self, name: &Reference) -> Option<TaggedImage> {
        let state = self.inner.lock_state();
        state.tag_times.own_tag(state.index.tables(), &name.to_string())
    }

    pub(crate) fn announced_tag(&self, name: &Reference) -> Option<TaggedImage> {
        let state = self.inner.lock_state();
        state.tag_times.announced_tag(state.index.tables(), &name.to_string())
    }

    /// Records the tag of a copied image with its original time, so that the name keeps its meaning if the node with
    /// the tag is lost.
    ///
    /// A tag that this node announced before the lookup is not recorded, since that would undo a concurrent removal.
    pub(crate) async fn record_copy(
        &self,
        name: &Reference,
        tagged: TaggedImage,
        announced_before: Option<TaggedImage>,
    ) -> Result<(), Error> {
        if [announced_before, self.announced_tag(name)].contains(&Some(tagged)) {
            return Ok(());
        }
        let (images, name) = (self.clone(), name.clone());
        run_blocking(move || {
            images.inner.lock_state().tag_times.record_copy(&name, tagged);
            images.inner.changes.send_replace(());
            Ok(())
        })
        .await
    }

    /// Waits until other nodes can find new images, and these tags mean them. The next command of the user may start
    /// tasks there.
    ///
    /// A tag that another node claims to have assigned later gets a time after that, since clocks differ.
    pub(crate) async fn announce(
        &self,
        tags: impl IntoIterator<Item = (Reference, Digest)>,
    ) -> Result<(), Error> {
        let peers = &self.inner.config.peers;
        if !peers.announce().await {
            return Ok(());
        }
        let mut outranked = Vec::new();
        for (name, id) in tags.into_iter().filter(|(name, _)| name.digest().is_none()).collect::<Vec<_>>() {
            let Ok(Some(newest)) = peers.find_image(&name).await else { break };
            if newest.id != id {
                let tagged_at_ms = newest.tagged_at_ms.saturating_add(1).max(timestamp::now_ms());
                outranked.push((name, TaggedImage { id, tagged_at_ms, is_from_registry: false }));
            }
        }
        if outranked.is_empty() {
            return Ok(());
        }
        let images = self.clone();
        run_blocking(move || {
            let mut state = images.inner.lock_state();
            for (name, image) in outranked {
                // A concurrent build may have moved the tag again.
                if state.index.tables().references.get(&name.to_string()) == Some(&image.id) {
                    state.tag_times.set(&name, image);
                }
            }
            Ok(())
        })
        .await?;
        peers.announce().await;
        Ok(())
    }
}
