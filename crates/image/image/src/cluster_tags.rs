//! Resolves tags in a cluster, as [`TagLookup::source`] decides.

use std::time::Duration;

use model::{ResolvedImage, TagCandidate, TagLookup, TagSource, TagUse};
use registry_client::{Auth, Digest, Platform, PullSource, Reference};

use crate::error::Error;
use crate::image::Image;
use crate::image_source::{ImageSource, is_image_config};
use crate::inventory::TaggedImage;
use crate::peers::{Fallback, NoLeader};
use crate::progress::ProgressReporter;
use crate::store::{ImageStore, no_such_image, run_blocking};
use crate::timestamp;

/// The number of times that a task resolves a tag whose meaning changes meanwhile.
const RESOLUTIONS_MAX: usize = 3;
/// The time for which a task waits for a registry if a node has an image with its tag.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which the error of a pull waits for the last holders of its image.
const HOLDERS_TIMEOUT: Duration = Duration::from_secs(1);

/// What this node and the cluster know about a tag.
#[derive(Debug, Default)]
pub(crate) struct KnownTag {
    /// The image that has the name on this node.
    pub(crate) own: Option<TaggedImage>,
    /// What the name had last meant on this node before the lookup: its tag, or its copy for a task.
    pub(crate) remembered: Option<TaggedImage>,
    pub(crate) lookup: TagLookup,
    pub(crate) is_in_log: bool,
    /// The image that was tagged last, if the lookup is not from the log.
    pub(crate) newest: Option<TaggedImage>,
}

impl KnownTag {
    pub(crate) fn source(&self, purpose: TagUse) -> TagSource {
        // Tasks move no tag, so that their last pull may be newer.
        let own = self.own.map(|own| {
            self.remembered.filter(|last| own.is_from_registry && last.is_from_registry).unwrap_or(own)
        });
        let own = own.map(|own| TagCandidate { digest: own.id, is_from_registry: own.is_from_registry });
        self.lookup.source(purpose, own, &Platform::host().architecture)
    }

    /// Returns the record with which this node remembers that the name means an image.
    pub(crate) fn record(&self, TagCandidate { digest: id, is_from_registry }: TagCandidate) -> TaggedImage {
        let tagged_at_ms = match self.newest.or(self.remembered) {
            Some(last) if last.id == id => last.tagged_at_ms,
            Some(last) => last.tagged_at_ms.saturating_add(1).max(timestamp::now_ms()),
            None => timestamp::now_ms(),
        };
        TaggedImage { id, tagged_at_ms, is_from_registry }
    }

    /// Takes the image that was tagged last as that of the cluster.
    fn by_time(self, newest: Option<TaggedImage>) -> Self {
        let targets = Vec::from_iter(newest.map(|image| image.target(String::new())));
        Self { lookup: TagLookup { targets, ..TagLookup::default() }, newest, is_in_log: false, ..self }
    }

    /// Adds the last holders to the error of an image that no node has.
    pub(crate) fn lost(&self, error: Error) -> Error {
        match self.lookup.holders.is_empty() {
            true => error,
            false => Error::Lost { holders: self.lookup.holders.join(", "), cause: Box::new(error) },
        }
    }
}

/// Returns the tag of an image that a task has pulled without a leader. It follows earlier pulls, and ranks below the
/// tags that users have assigned, since its time is in seconds instead of milliseconds.
fn pulled_by_task(id: Digest, newest: Option<TaggedImage>, now_ms: u64) -> TaggedImage {
    let tagged_at_ms = match newest.filter(|newest| newest.is_from_registry) {
        Some(earlier) if earlier.id == id => earlier.tagged_at_ms,
        Some(earlier) => earlier.tagged_at_ms.saturating_add(1),
        None => now_ms / 1000,
    };
    TaggedImage { id, tagged_at_ms, is_from_registry: true }
}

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
        for _ in 0..RESOLUTIONS_MAX {
            let known = self.known_tag(name, TagUse::Task).await;
            let has_leader = known.is_ok();
            let known = known.unwrap_or_else(|error| {
                tracing::warn!(image = name.familiar(), %error, "a task may get an earlier image");
                self.locally_known_tag(name)
            });
            let source = match known.source(TagUse::Task) {
                TagSource::Nodes(image) => return self.take_build(name, image, &known).await,
                TagSource::Registry { fallback: None } => self.resolve_in_registry(name, auth).await?,
                TagSource::Registry { fallback: Some(fallback) } => {
                    match self.try_registry(name, auth, fallback).await {
                        Ok(source) if known.lookup.is_outdated(source.id, &Platform::host().architecture) => {
                            return self.copy_for_task(name, fallback, &known, None).await;
                        }
                        Ok(source) => source,
                        Err(error) => return self.copy_for_task(name, fallback, &known, error).await,
                    }
                }
            };
            let image = self.pull_resolved(name, source, &known).await?;
            let resolved = ResolvedImage { image: image.id, based_on: known.lookup.version };
            let is_new = known.lookup.is_kept && known.lookup.resolved != Some(image.id);
            let is_current = match (has_leader, is_new) {
                (false, _) => Err(NoLeader),
                (true, false) => Ok(true),
                (true, true) if self.has_returned(name, auth, &known.lookup).await => Ok(false),
                (true, true) => self.inner.config.peers.record_resolution(name, resolved).await,
            };
            if is_current.is_err() {
                let replaced = known.lookup.resolved.or(known.remembered.map(|last| last.id));
                self.defer_resolution(name, replaced, image.id).await;
            }
            // A task starts also without a leader.
            if is_current.unwrap_or(true) {
                return Ok(image);
            }
        }
        Err(Error::Conflict(format!("the tag {} has moved during each pull", name.familiar())))
    }

    /// Returns `true` if the registry names the recorded image again. The log cannot show that, since tasks that find
    /// the recorded image write nothing.
    async fn has_returned(&self, name: &Reference, auth: Option<&Auth>, lookup: &TagLookup) -> bool {
        let Some(recorded) = lookup.resolved else { return false };
        let answer = tokio::time::timeout(REGISTRY_TIMEOUT, self.resolve_in_registry(name, auth)).await;
        matches!(answer, Ok(Ok(source)) if source.id == recorded)
    }

    /// Returns the image of a task that asks no registry, and lets the tasks of other nodes follow.
    async fn take_build(
        &self,
        name: &Reference,
        build: TagCandidate,
        known: &KnownTag,
    ) -> Result<Image, Error> {
        let image = self.copy_for_task(name, build, known, None).await?;
        let resolved = ResolvedImage { image: image.id, based_on: known.lookup.version };
        if known.lookup.is_first_run(image.id, &Platform::host().architecture)
            && self.inner.config.peers.record_resolution(name, resolved).await.is_err()
        {
            self.defer_resolution(name, known.lookup.resolved, image.id).await;
        }
        Ok(image)
    }

    /// Pulls the image that a registry has named for the tag of a task.
    async fn pull_resolved(
        &self,
        name: &Reference,
        source: ImageSource,
        known: &KnownTag,
    ) -> Result<Image, Error> {
        let pulled = match known.is_in_log {
            true => known.record(TagCandidate { digest: source.id, is_from_registry: true }),
            false => pulled_by_task(source.id, known.newest, timestamp::now_ms()),
        };
        if !self.has_tag(name) {
            return Ok(self.fetch_with_tag(name, source, pulled, &ProgressReporter::none()).await?.0);
        }
        let image = self.pull_without_tag(name, source).await?;
        self.record_copy(name, pulled, known.remembered).await?;
        Ok(image)
    }

    /// Returns the image of a tag of the cluster, and copies it to this node if necessary, without the tag.
    pub async fn cluster_image(&self, name: &Reference) -> Result<Option<Image>, Error> {
        let lookup = self.inner.config.peers.look_up_tag(name).await?.unwrap_or_default();
        let Some(id) = lookup.target(&Platform::host().architecture).map(|target| target.image) else {
            return Ok(None);
        };
        let known = KnownTag { lookup, ..KnownTag::default() };
        let config = self.read_stored(id).await.ok_or_else(|| known.lost(no_such_image(&name.familiar())))?;
        let registry = PullSource::new(name, None, self.registry_config());
        let source = self.resolve_document(registry, config, id, None).await?;
        self.pull_without_tag(name, source).await.map(Some)
    }

    /// Copies an image from another node, without a name. No registry is asked.
    pub async fn copy_by_id(&self, id: Digest) -> Result<Image, Error> {
        let config =
            self.read_stored_with(id, Fallback::Retry).await.filter(|document| is_image_config(document));
        let config = config.ok_or_else(|| no_such_image(&id.to_string()))?;
        // An id has the syntax of a tag. This name appears only in errors.
        let name: Reference = id.to_string().parse()?;
        let registry = PullSource::new(&name, None, self.registry_config());
        let source = self.resolve_document(registry, config, id, None).await?;
        self.pull_without_tag(&name, source).await
    }

    /// Adds the last holders of the pinned image of a service to the error of its pull.
    pub async fn with_last_holders(&self, name: &Reference, error: Error) -> Error {
        match tokio::time::timeout(HOLDERS_TIMEOUT, self.inner.config.peers.look_up_tag(name)).await {
            Ok(Ok(Some(lookup))) => KnownTag { lookup, ..KnownTag::default() }.lost(error),
            Ok(Ok(None) | Err(NoLeader)) | Err(_) => error,
        }
    }

    /// Returns the first credentials with which a registry shows a tag, or else the first that it does not refuse.
    /// Without a choice, it is not asked.
    pub async fn credentials_for_tag<'a>(
        &self,
        name: &Reference,
        candidates: &'a [Auth],
    ) -> Option<&'a Auth> {
        let mut accepted = None;
        if candidates.len() > 1 {
            for auth in candidates {
                let registry = PullSource::new(name, Some(auth), self.registry_config());
                let answer = tokio::time::timeout(REGISTRY_TIMEOUT, self.current_manifest(&registry)).await;
                match answer {
                    Ok(Err(error)) if error.is_refusal() => {}
                    Ok(Err(error)) if error.may_depend_on_credentials() => accepted = accepted.or(Some(auth)),
                    Ok(_) | Err(_) => return Some(auth),
                }
            }
        }
        accepted.or(candidates.first())
    }

    /// Asks a registry for a limited time. If it fails, warns of a fallback that may be outdated.
    async fn try_registry(
        &self,
        name: &Reference,
        auth: Option<&Auth>,
        fallback: TagCandidate,
    ) -> Result<ImageSource, Option<Error>> {
        let failure = match tokio::time::timeout(REGISTRY_TIMEOUT, self.resolve_in_registry(name, auth)).await
        {
            Ok(Ok(source)) => return Ok(source),
            Ok(Err(error)) => Some(error),
            Err(_elapsed) => None,
        };
        if fallback.is_from_registry {
            let error = failure
                .as_ref()
                .map_or_else(|| format!("no answer within {REGISTRY_TIMEOUT:?}"), Error::error_chain);
            let (image, id) = (name.familiar(), fallback.digest.short());
            tracing::warn!(image, id, error, "the registry fails: a task gets an earlier image");
        }
        Err(failure)
    }

    async fn resolve_in_registry(&self, name: &Reference, auth: Option<&Auth>) -> Result<ImageSource, Error> {
        let registry = PullSource::new(name, auth, self.registry_config());
        let (document, digest) = self.current_manifest(&registry).await?;
        self.resolve_document(registry, document, digest, None).await
    }

    /// Returns the image of a tag of the cluster. One for another platform yields to the image of this node.
    async fn copy_for_task(
        &self,
        name: &Reference,
        image: TagCandidate,
        known: &KnownTag,
        registry_error: Option<Error>,
    ) -> Result<Image, Error> {
        let tagged = known.record(image);
        let image = match self.find(&tagged.id.to_string()) {
            Some(image) => image,
            None => {
                let Some(config) = self.read_stored_with(tagged.id, Fallback::Retry).await else {
                    return Err(known.lost(registry_error.unwrap_or_else(|| no_such_image(&name.familiar()))));
                };
                let registry = PullSource::new(name, None, self.registry_config());
                let platform = self.has_tag(name).then(Platform::host);
                match self.resolve_document(registry, config, tagged.id, platform.as_ref()).await {
                    Err(Error::PlatformMismatch { .. }) => return self.inspect(&name.to_string()),
                    source => self.pull_without_tag(name, source?).await?,
                }
            }
        };
        // The candidate may be the digest of a manifest.
        self.record_copy(name, TaggedImage { id: image.id, ..tagged }, known.remembered).await?;
        Ok(image)
    }

    async fn pull_without_tag(&self, name: &Reference, source: ImageSource) -> Result<Image, Error> {
        let by_digest = name.by_digest(source.digest);
        match self.find(&by_digest.to_string()) {
            Some(image) => Ok(image),
            None => Ok(self.fetch_image(&by_digest, source, &ProgressReporter::none()).await?.0),
        }
    }

    /// Looks a tag up on this node and, unless it is that of the embedded image, in the cluster.
    pub(crate) async fn known_tag(&self, name: &Reference, purpose: TagUse) -> Result<KnownTag, NoLeader> {
        let local = self.locally_known_tag(name);
        if self.is_embedded_name(&name.to_string()) {
            return Ok(local);
        }
        match self.inner.config.peers.look_up_tag(name).await? {
            Some(lookup) => Ok(KnownTag { lookup, is_in_log: true, newest: None, ..local }),
            None if purpose == TagUse::Pull => Ok(local.by_time(None)),
            None => Ok(local),
        }
    }

    fn locally_known_tag(&self, name: &Reference) -> KnownTag {
        let remembered = self.announced_tag(name);
        KnownTag { own: self.own_tag(name), remembered, ..KnownTag::default() }.by_time(remembered)
    }

    pub(crate) fn is_embedded_name(&self, name: &str) -> bool {
        self.inner.lock_state().index.tables().embedded.contains_key(name)
    }

    pub(crate) fn own_tag(&self, name: &Reference) -> Option<TaggedImage> {
        let state = self.inner.lock_state();
        state.tag_times.own_tag(state.index.tables(), &name.to_string())
    }

    pub(crate) fn announced_tag(&self, name: &Reference) -> Option<TaggedImage> {
        let state = self.inner.lock_state();
        state.tag_times.announced_tag(state.index.tables(), &name.to_string())
    }

    /// Remembers the tag of a copied image, for tasks that start without a leader.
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
}
