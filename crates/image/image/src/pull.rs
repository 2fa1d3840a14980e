//! Pulling of images: the missing layers are read from other nodes, or downloaded from the registry.

use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryStreamExt};
use model::{TagCandidate, TagChange, TagUse};
use registry_client::manifest::Descriptor;
use registry_client::{Auth, Download, Login, Platform, PullSource, Reference, Repository};
use tokio::sync::Semaphore;

use crate::byte_stream::{self, ChunkSender, Content};
use crate::error::Error;
use crate::image::Image;
use crate::image_source::{ImageSource, LayerSource, NodeFallback};
use crate::inventory::TaggedImage;
use crate::layers::{self, Layer, LayerBlob, Pin};
use crate::peers::{self, ContentRequest, ContentSource, Fallback};
use crate::progress::{ProgressDetail, ProgressReporter};
use crate::store::{ImageStore, NewImage, run_blocking};
use crate::tag_publication::ChangeKind;
use crate::unpack;

/// The interval of progress messages.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// The time for which an image that is complete waits for the lookup of its tag, which a new leader may delay for a minute.
const COPIED_TAG_TIMEOUT: Duration = Duration::from_secs(10);

impl ImageStore {
    /// Pulls an image, unless it is up to date, and assigns its name.
    ///
    /// Without `platform`, selects the best match for this host.
    pub async fn pull(
        &self,
        name: &Reference,
        auth: Option<&Auth>,
        platform: Option<&Platform>,
        reporter: &ProgressReporter,
    ) -> Result<Image, Error> {
        if let Some(image) = self
            .find_embedded(name)
            .filter(|image| platform.is_none_or(|wanted| wanted.can_run(&image.platform)))
        {
            reporter
                .report_status(None, format!("Status: Image is up to date for {}", name.familiar()))
                .await;
            return Ok(image);
        }
        let source = self.resolve_source(name, auth, platform).await?;
        let source = ImageSource { is_manifest_trusted: name.digest().is_none(), ..source };
        let shown_tag = name.tag().map_or_else(|| source.digest.to_string(), str::to_owned);
        let from = match name.registry() {
            "docker.io" => name.repository().to_owned(),
            _ => name.familiar_name(),
        };
        reporter.report_status(Some(&shown_tag), format!("Pulling from {from}")).await;
        if let Some(NodeFallback { image, registry_error }) = &source.fallback {
            let id = image.id.short();
            let warning =
                format!("Warning: using the image {id} of a node instead of the registry: {registry_error}");
            reporter.report_status(None, warning).await;
        }
        let moves_tag =
            name.digest().is_none() && self.find(&name.to_string()).is_none_or(|old| old.id != source.id);
        let (digest, fallback) = (source.digest, source.fallback.clone());
        // The image of another node must not outrank a build that has ended during the transfer.
        let kind: ChangeKind = if fallback.is_some() { TagChange::Offer } else { TagChange::Pull };
        let (image, is_new) = match fallback {
            Some(fallback) => self.fetch_with_tag(name, source, fallback.image, reporter).await?,
            None => self.fetch_image(name, source, reporter).await?,
        };
        if name.digest() == Some(image.id) {
            self.record_copied_tag(name, image.id).await?;
        }
        self.publish_tag(name, kind, reporter).await;
        reporter.report_status(None, format!("Digest: {digest}")).await;
        let outcome =
            if is_new || moves_tag { "Downloaded newer image for" } else { "Image is up to date for" };
        reporter.report_status(None, format!("Status: {outcome} {}", name.familiar())).await;
        Ok(image)
    }

    /// Pulls the current image of a name without assigning the name, which keeps its meaning on all nodes.
    pub async fn pull_untagged(
        &self,
        name: &Reference,
        auth: Option<&Auth>,
        platform: Option<&Platform>,
        reporter: &ProgressReporter,
    ) -> Result<Image, Error> {
        let source = self.resolve_source(name, auth, platform).await?;
        Ok(self.fetch_image(&name.by_digest(source.digest), source, reporter).await?.0)
    }

    /// Fetches the missing layers of an image and registers it. Returns it, and whether it is new.
    pub(crate) fn fetch_image<'a>(
        &'a self,
        name: &'a Reference,
        source: ImageSource,
        reporter: &'a ProgressReporter,
    ) -> BoxFuture<'a, Result<(Image, bool), Error>> {
        // Boxed, so that the crates of callers get no copies of its code.
        Box::pin(async move {
            let pins = self.fetch_layers(&source, reporter).await?;
            let (images, references) = (self.clone(), references_of_pull(name, &source));
            run_blocking(move || {
                let ImageSource { index, manifest, id, config, .. } = &source;
                let (index, manifest) = (index.as_deref(), manifest.as_deref());
                images.register(NewImage { id: *id, config, manifest, index, references, pins })
            })
            .await
        })
    }

    /// Fetches an image whose tag gets the given time, so that it does not outrank a build that ends during the transfer.
    pub(crate) async fn fetch_with_tag(
        &self,
        name: &Reference,
        source: ImageSource,
        tagged: TaggedImage,
        reporter: &ProgressReporter,
    ) -> Result<(Image, bool), Error> {
        let (_, is_new) = self.fetch_image(&name.by_digest(tagged.id), source, reporter).await?;
        let (images, name) = (self.clone(), name.clone());
        run_blocking(move || {
            let mut state = images.inner.lock_state();
            state.assign_tag(&name, tagged.id)?;
            state.tag_times.set(&name, tagged);
            Ok((images.usable_image(&state, tagged.id, &name.familiar())?, is_new))
        })
        .await
    }

    /// Returns the names of all tags that a repository has in its registry.
    pub async fn remote_tags(&self, name: &Reference, auth: Option<&Auth>) -> Result<Vec<Reference>, Error> {
        let source = PullSource::new(name, auth, self.registry_config());
        let tags = source.origin().await?.list_tags().await?;
        tags.iter().map(|tag| Ok(name.with_tag(tag)?)).collect()
    }

    /// Verifies credentials with a registry: `host[:port]`, or empty for Docker Hub.
    pub async fn login(&self, server: &str, auth: &Auth) -> Result<Login, Error> {
        Ok(registry_client::login(server, auth, self.registry_config()).await?)
    }

    async fn fetch_layers(
        &self,
        source: &ImageSource,
        reporter: &ProgressReporter,
    ) -> Result<Vec<Pin>, Error> {
        for layer in &source.layers {
            if self.inner.layers.get(layer.diff_id).is_none() {
                reporter.report_status(Some(&layer.short_id()), "Pulling fs layer").await;
            }
        }
        let mut order: Vec<&LayerSource> = source.layers.iter().collect();
        // Nodes that pull the same image at the same time begin with different layers, and exchange them.
        let rotation = std::process::id() as usize % order.len().max(1);
        order.rotate_left(rotation);
        // A node only requests layers that it can transfer soon, so that others can download the rest.
        let requests = Semaphore::new(self.inner.config.parallel_layers.max(1));
        let fetches = order.into_iter().map(|layer| {
            // The compiler cannot prove that the future is `Send` unless it is boxed.
            self.fetch_layer(source, layer, &requests, reporter).boxed()
        });
        source.unpack_tasks.join_all(self, fetches.collect()).await
    }

    async fn fetch_layer(
        &self,
        source: &ImageSource,
        layer: &LayerSource,
        requests: &Semaphore,
        reporter: &ProgressReporter,
    ) -> Result<Pin, Error> {
        let (id, diff_id) = (layer.short_id(), layer.diff_id);
        let pin = self.inner.layers.pin(diff_id);
        let lock = self.inner.layers.fetch_lock(diff_id);
        let _guard = lock.lock().await;
        if self.inner.layers.get(diff_id).is_some() {
            if let Some(blob) = trusted_blob(source, layer) {
                let images = self.clone();
                run_blocking(move || Ok(images.inner.layers.record_blob(diff_id, blob)?)).await?;
            }
            reporter.report_status(Some(&id), "Already exists").await;
            return Ok(pin);
        }
        let _request = requests.acquire().await.map_err(|_closed| Error::Canceled)?;
        let fallback = if layer.blob.is_some() { Fallback::Registry } else { Fallback::Retry };
        let mut request = peers::request(&*self.inner.config.peers, diff_id, fallback);
        let layer = self.transfer(source, layer, &mut *request, reporter).await?;
        request.complete();
        let size = ProgressDetail { current: layer.tar_bytes, total: layer.tar_bytes };
        reporter.report_bytes(&id, "Extracting", size);
        reporter.report_status(Some(&id), "Pull complete").await;
        Ok(pin)
    }

    /// Fetches a layer from the first source that has it.
    async fn transfer(
        &self,
        source: &ImageSource,
        layer: &LayerSource,
        request: &mut dyn ContentRequest,
        reporter: &ProgressReporter,
    ) -> Result<Layer, Error> {
        loop {
            let content = request.next_source().await;
            let _permit = self.inner.layer_permits.acquire().await.map_err(|_closed| Error::Canceled)?;
            match (content, &layer.blob) {
                (ContentSource::Node(content), _) => {
                    let received = self.unpack_received(source, layer, trusted_blob(source, layer), |out| {
                        forward(content, out, layer, reporter)
                    });
                    match received.await {
                        Ok(layer) => return Ok(layer),
                        Err(error) if error.is_local() => return Err(error),
                        Err(error) => {
                            let error = error.error_chain();
                            tracing::warn!(layer = %layer.diff_id, error, "cannot read a layer from another node");
                        }
                    }
                }
                (ContentSource::Registry | ContentSource::Missing, Some(blob)) => {
                    return self.download(source, layer, blob, reporter).await;
                }
                (ContentSource::Registry | ContentSource::Missing, None) => {
                    return Err(Error::LayerNotDelivered(layer.diff_id));
                }
            }
        }
    }

    /// Downloads a layer from a mirror or its registry, or else from the URLs in its descriptor.
    async fn download(
        &self,
        source: &ImageSource,
        layer: &LayerSource,
        blob: &Descriptor,
        reporter: &ProgressReporter,
    ) -> Result<Layer, Error> {
        let download = |repository| self.download_from(repository, source, layer, blob, reporter);
        let mut result = source.registry.try_each(download, Error::is_local).await;
        let needs_other_source =
            |result: &Result<Layer, Error>| result.as_ref().is_err_and(|error| !error.is_local());
        if needs_other_source(&result) {
            for external in source.registry.external_sources(blob).await? {
                result = self.download_from(&external, source, layer, blob, reporter).await;
                if !needs_other_source(&result) {
                    break;
                }
            }
        }
        result
    }

    async fn download_from(
        &self,
        repository: &Repository,
        source: &ImageSource,
        layer: &LayerSource,
        blob: &Descriptor,
        reporter: &ProgressReporter,
    ) -> Result<Layer, Error> {
        let receive = |out| forward_download(repository.download(blob), out, layer, blob.size, reporter);
        self.unpack_received(source, layer, registry_blob(source, layer), receive).await
    }

    /// Unpacks a layer while it is received. The transferred layer is never written to disk.
    async fn unpack_received<F>(
        &self,
        source: &ImageSource,
        layer: &LayerSource,
        blob: Option<LayerBlob>,
        receive: impl FnOnce(ChunkSender) -> F,
    ) -> Result<Layer, Error>
    where
        F: Future<Output = Result<(), Error>>,
    {
        let (sender, reader) = byte_stream::reader();
        let (images, diff_id) = (self.clone(), layer.diff_id);
        let description = format!("layer {} of {}", layer.short_id(), source.registry.name().familiar());
        let unpacking =
            source.unpack_tasks.run(move || images.unpack_layer(reader, diff_id, &description, blob));
        let (received, unpacked) = tokio::join!(receive(sender), unpacking);
        // If the transfer failed, unpacking fails as a consequence. The first error is the cause.
        received?;
        unpacked
    }

    /// Unpacks a layer, verifies its digest and adds it to the store.
    pub(crate) fn unpack_layer(
        &self,
        compressed: impl std::io::Read + Send,
        diff_id: registry_client::Digest,
        description: &str,
        blob: Option<LayerBlob>,
    ) -> Result<Layer, Error> {
        let staging = self.inner.layers.create_staging()?;
        let (files, skeleton) =
            (staging.path().join(layers::FS_DIRECTORY), staging.path().join(layers::SKELETON_FILE));
        let unpacked = unpack::layer(
            Box::new(compressed),
            diff_id.digester(),
            &files,
            &skeleton,
            self.inner.config.limits,
        )
        .map_err(|source| Error::Unpack { what: description.to_owned(), source })?;
        if unpacked.diff_id != diff_id {
            let (expected, actual) = (diff_id.to_string(), unpacked.diff_id.to_string());
            return Err(Error::LayerDigestMismatch { name: description.to_owned(), expected, actual });
        }
        // The caller holds its own pin.
        let (layer, _pin) = self.inner.layers.commit(staging, unpacked, blob)?;
        Ok(layer)
    }

    /// Records the tag in the name of an image that was copied by its id, if the cluster knows the image by that tag.
    async fn record_copied_tag(&self, name: &Reference, id: registry_client::Digest) -> Result<(), Error> {
        let Some(name) = name.tag().and_then(|tag| name.with_tag(tag).ok()) else { return Ok(()) };
        let lookup = tokio::time::timeout(COPIED_TAG_TIMEOUT, self.known_tag(&name, TagUse::Pull));
        let Ok(Ok(known)) = lookup.await else { return Ok(()) };
        let Some(target) = known.lookup.targets.iter().find(|target| target.image == id) else {
            return Ok(());
        };
        let tagged = known.record(TagCandidate { digest: id, is_from_registry: target.is_from_registry });
        self.record_copy(&name, tagged, known.remembered).await
    }
}

/// Returns the references of a pulled image. As in Docker, one that was pulled by its digest does not get the tag, which
/// nothing verifies. An image that was never in a registry has no digest there.
fn references_of_pull(name: &Reference, source: &ImageSource) -> Vec<Reference> {
    let tag = name.tag().filter(|_| name.digest().is_none());
    let by_digest = (source.manifest.is_some() || name.is_reserved()).then(|| name.by_digest(source.digest));
    by_digest.into_iter().chain(tag.and_then(|tag| name.with_tag(tag).ok())).collect()
}

/// Describes the layer's blob in the registry of the image.
fn registry_blob(source: &ImageSource, layer: &LayerSource) -> Option<LayerBlob> {
    Some(LayerBlob::from_pull(layer.blob.as_ref()?, source.registry.name()))
}

/// Describes a blob that this node does not download.
fn trusted_blob(source: &ImageSource, layer: &LayerSource) -> Option<LayerBlob> {
    registry_blob(source, layer).filter(|_| source.is_manifest_trusted)
}

/// Forwards the content of another node to the unpacking thread. The digest of the layer is verified there.
async fn forward(
    content: Content,
    out: ChunkSender,
    layer: &LayerSource,
    reporter: &ProgressReporter,
) -> Result<(), Error> {
    let Content { size_bytes, mut stream } = content;
    let mut progress = Progress::new(layer, size_bytes, reporter);
    let failed = |source| Error::ReadFromNode { digest: layer.diff_id, source };
    while let Some(chunk) = stream.try_next().await.map_err(failed)? {
        progress.add(chunk.len());
        if !out.send(chunk).await {
            return Ok(());
        }
    }
    out.finish().await;
    reporter.report_status(Some(&layer.short_id()), "Download complete").await;
    Ok(())
}

/// Forwards the chunks of a download to the unpacking thread.
async fn forward_download(
    mut download: Download<'_>,
    out: ChunkSender,
    layer: &LayerSource,
    total: u64,
    reporter: &ProgressReporter,
) -> Result<(), Error> {
    let mut progress = Progress::new(layer, total, reporter);
    while let Some(chunk) = download.next().await? {
        progress.add(chunk.len());
        if !out.send(chunk).await {
            return Ok(());
        }
    }
    out.finish().await;
    reporter.report_status(Some(&layer.short_id()), "Download complete").await;
    Ok(())
}

/// Reports the progress of a transfer.
struct Progress<'a> {
    id: String,
    current: u64,
    total: u64,
    last_report: Instant,
    reporter: &'a ProgressReporter,
}

impl<'a> Progress<'a> {
    fn new(layer: &LayerSource, total: u64, reporter: &'a ProgressReporter) -> Self {
        Self { id: layer.short_id(), current: 0, total, last_report: Instant::now(), reporter }
    }

    fn add(&mut self, count: usize) {
        self.current += count as u64;
        if self.last_report.elapsed() >= PROGRESS_INTERVAL || self.current == self.total {
            self.last_report = Instant::now();
            let detail = ProgressDetail { current: self.current, total: self.total };
            self.reporter.report_bytes(&self.id, "Downloading", detail);
        }
    }
}
