//! Transfers of images, with their progress.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;

use ::image::{Digest, ImageStore, NameFilter, Platform, ProgressReporter, Reference};
use docker_api::backend::{ByteStream, ImportRequest, ProgressStream};
use docker_api::{ApiError, STACK_IMAGE_PREFIX};
use engine::{Action, EventSubject, Events};
use engine_json as json;
use futures_util::StreamExt;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::io::{ReaderStream, StreamReader};

use super::{credentials, image_error, parse};
use task_runtime::image_gc::ImageGc;

/// Capacity of the channel of progress records.
const PROGRESS_CHANNEL_CAPACITY: usize = 64;
/// Size of the buffer for an archive that a client reads.
const ARCHIVE_BUFFER_BYTES: usize = 1 << 20;

/// A transfer of images, which publishes events.
pub struct Transfer {
    pub images: ImageStore,
    pub events: Events,
    pub image_gc: Arc<ImageGc>,
}

impl Transfer {
    /// Pulls an image, or all tags of a repository if no tag is given. Errors before the first progress record are
    /// returned as an error response.
    pub async fn pull(
        self,
        reference: &str,
        auth: json::RegistryAuth,
        platform: Option<Platform>,
    ) -> Result<ProgressStream, ApiError> {
        let (name, is_repository) = (parse(reference)?, is_name_only(reference));
        run_with_progress(move |reporter| async move {
            let auth = credentials(&auth);
            let tags = if is_repository {
                self.images.remote_tags(&name, auth.as_ref()).await
            } else {
                Ok(Vec::new())
            };
            // Without a list, `latest` may still come from a mirror or another node. If not, its error says why.
            let names = tags.as_deref().ok().filter(|tags| !tags.is_empty());
            for name in names.unwrap_or(std::slice::from_ref(&name)) {
                self.image_gc.make_room().await;
                let pulled = self.images.pull(name, auth.as_ref(), platform.as_ref(), &reporter).await;
                self.publish(&pulled?.id.to_string(), name, Action::Pull);
            }
            if let Err(error) = tags {
                let reason = error.error_chain();
                let warning =
                    format!("Only the tag latest was pulled, as the tags cannot be listed: {reason}");
                reporter.report_status(None, warning).await;
            }
            Ok(())
        })
        .await
    }

    /// Pushes an image to its registry, or all tags of a repository if no tag is given. Errors are returned as by a
    /// pull.
    pub async fn push(
        self,
        reference: &str,
        auth: json::RegistryAuth,
        platform: Option<Platform>,
    ) -> Result<ProgressStream, ApiError> {
        let parsed = parse(reference)?;
        let names = if is_name_only(reference) {
            self.images.repository_tags(&parsed).map_err(|error| image_error(&error))?
        } else {
            vec![parsed]
        };
        for name in names.iter().map(Reference::familiar) {
            self.check_platform(&name, platform.as_ref())?;
        }
        run_with_progress(move |reporter| async move {
            let auth = credentials(&auth);
            self.images.push_all(&names, auth.as_ref(), &reporter).await?;
            for name in &names {
                self.publish(&name.familiar(), name, Action::Push);
            }
            Ok(())
        })
        .await
    }

    fn check_platform(&self, name: &str, requested: Option<&Platform>) -> Result<(), ApiError> {
        let Some(requested) = requested else { return Ok(()) };
        let image = self.images.inspect(name).map_err(|error| image_error(&error))?;
        if requested.can_run(&image.platform) {
            return Ok(());
        }
        Err(ApiError::other_platform(name, &image.platform, requested))
    }

    /// Requires a requested platform for each image, and an image for each of them.
    fn check_platforms(&self, names: &[String], requested: &[Platform]) -> Result<(), ApiError> {
        let mut missing: Vec<&Platform> = requested.iter().collect();
        for name in names {
            let image = self.images.inspect(name).map_err(|error| self.images.suggest_untagged(error));
            let actual = image.map_err(|error| image_error(&error))?.platform;
            let matching = requested.iter().find(|platform| platform.can_run(&actual));
            self.check_platform(name, matching.or(requested.first()))?;
            missing.retain(|platform| !platform.can_run(&actual));
        }
        names.iter().try_for_each(|name| self.check_platform(name, missing.first().copied()))
    }

    fn publish(&self, id: &str, reference: &Reference, action: Action) {
        let labels = self.images.find(&reference.familiar()).map(|image| image.config.labels.clone());
        let subject = EventSubject::image(id, &reference.familiar(), &labels.unwrap_or_default());
        self.events.publish(subject, action, []);
    }

    /// Loads images from an archive.
    pub fn load(
        self,
        archive: ByteStream,
        platforms: Vec<Platform>,
        may_assign: NameFilter,
        quiet: bool,
    ) -> ProgressStream {
        let (reporter, lines) = mpsc::channel(PROGRESS_CHANNEL_CAPACITY);
        let loading = tokio::spawn(async move {
            let reporter = if quiet { ProgressReporter::none() } else { ProgressReporter::new(reporter) };
            self.image_gc.make_room().await;
            let loaded = self
                .images
                .load_platforms(StreamReader::new(archive), platforms, may_assign, &reporter)
                .await;
            let loaded = loaded?;
            for image in &loaded {
                let id = image.id.to_string();
                let name = image.name.as_ref().map_or_else(|| id.clone(), ToString::to_string);
                self.events.publish(EventSubject::image(&id, &name, &json::Labels::new()), Action::Load, []);
            }
            Ok::<_, ::image::Error>(loaded)
        });
        let lines = ReceiverStream::new(lines).map(progress);
        let last = futures_util::stream::once(async move {
            let records = match loading.await {
                Ok(Ok(loaded)) => loaded.into_iter().flat_map(describe_loaded).collect(),
                Ok(Err(error)) => vec![json::Progress::error(error.error_chain())],
                Err(error) => vec![json::Progress::error(format!("loading was aborted: {error}"))],
            };
            futures_util::stream::iter(records)
        });
        Box::pin(lines.chain(last.flatten()))
    }

    /// Creates an image from a tree of files.
    pub async fn import(self, import: ImportRequest, tree: ByteStream) -> Result<ProgressStream, ApiError> {
        let ImportRequest { reference, message, changes, platform } = import;
        let name = if reference.is_empty() { None } else { Some(parse(&reference)?) };
        let import = ::image::ImportOptions { name: name.clone(), message, changes, platform };
        self.image_gc.make_room().await;
        let imported = self.images.import(StreamReader::new(tree), import).await;
        let image = imported.map_err(|error| image_error(&error))?;
        let id = image.id.to_string();
        let display_name = name.map_or_else(|| id.clone(), |name| name.familiar());
        self.events.publish(
            EventSubject::image(&id, &display_name, &image.config.labels),
            Action::Import,
            [],
        );
        let last = json::Progress { status: id, ..json::Progress::default() };
        Ok(Box::pin(futures_util::stream::iter([last])))
    }

    /// Copies the images of those tags of the cluster that this node lacks, and returns their ids.
    async fn copy_missing(&self, names: &[String]) -> Result<BTreeMap<String, Digest>, ApiError> {
        let mut copies = BTreeMap::new();
        for name in names {
            let Ok(tag) = parse(name) else { continue };
            if tag.digest().is_none() && self.images.find(name).is_none() {
                let image = missing_without_leader(self.images.cluster_image(&tag).await)?;
                copies.extend(image.map(|image| (name.clone(), image.id)));
            }
        }
        Ok(copies)
    }

    /// Saves images to an archive. A missing image is returned as an error response.
    pub async fn save(self, names: Vec<String>, platforms: &[Platform]) -> Result<ByteStream, ApiError> {
        let copies = self.copy_missing(&names).await?;
        let local_names: Vec<String> = names
            .iter()
            .map(|name| copies.get(name).map_or_else(|| name.clone(), ToString::to_string))
            .collect();
        self.check_platforms(&local_names, platforms)?;
        for (name, local_name) in names.iter().zip(&local_names) {
            let image = self.images.inspect(local_name).map_err(|error| image_error(&error))?;
            let subject = EventSubject::image(&image.id.to_string(), name, &image.config.labels);
            self.events.publish(subject, Action::Save, []);
        }
        let (reader, writer) = tokio::io::duplex(ARCHIVE_BUFFER_BYTES);
        let (failed, failure) = mpsc::channel(1);
        // Ends with the archive, or when its reader is dropped.
        drop(tokio::spawn(async move {
            if let Err(error) = self.images.save_with_copies(&names, copies, writer).await {
                let _gone = failed.send(Err(std::io::Error::other(error.error_chain()))).await;
            }
        }));
        // A failure aborts the response, so that a partial archive is not taken for a complete one.
        Ok(Box::pin(
            ReaderStream::with_capacity(reader, ARCHIVE_BUFFER_BYTES).chain(ReceiverStream::new(failure)),
        ))
    }
}

fn is_name_only(reference: &str) -> bool {
    Reference::parse_normalized(reference).is_ok_and(|name| name.is_name_only())
}

/// Runs a transfer that reports its progress. It continues if the client disconnects, since others may wait for the
/// same layers. Errors before the first progress record are returned directly.
async fn run_with_progress<F>(work: impl FnOnce(ProgressReporter) -> F) -> Result<ProgressStream, ApiError>
where
    F: Future<Output = Result<(), ::image::Error>> + Send + 'static,
{
    let (reporter, lines) = mpsc::channel(PROGRESS_CHANNEL_CAPACITY);
    let (failed, failure) = mpsc::channel(1);
    let transfer = work(ProgressReporter::new(reporter));
    drop(tokio::spawn(async move {
        if let Err(error) = transfer.await {
            // The receiver is dropped if the client has disconnected.
            let _gone = failed.send(error).await;
        }
    }));
    let mut lines = ReceiverStream::new(lines).map(progress);
    let mut failure = ReceiverStream::new(failure);
    match lines.next().await {
        Some(first) => {
            let last = failure.map(|error| json::Progress::error(error.error_chain()));
            Ok(Box::pin(futures_util::stream::iter([first]).chain(lines).chain(last)))
        }
        None => match failure.next().await {
            Some(error) => Err(image_error(&error)),
            None => Ok(Box::pin(futures_util::stream::empty())),
        },
    }
}

pub fn progress(line: ::image::Progress) -> json::Progress {
    let detail =
        line.detail.map(|detail| json::ProgressDetail { current: detail.current, total: detail.total });
    let progress_bar = match &detail {
        Some(json::ProgressDetail { current, total }) if *total > 0 => bar(*current, *total),
        Some(_) | None => String::new(),
    };
    let has_id = line.id.is_some();
    let aux = line.pushed.map(|pushed| {
        json::Aux::Pushed(json::Pushed {
            tag: pushed.tag,
            digest: pushed.digest.to_string(),
            size: pushed.size_bytes,
        })
    });
    json::Progress {
        status: line.status,
        progress: progress_bar,
        progress_detail: detail.or_else(|| (has_id || aux.is_some()).then(json::ProgressDetail::default)),
        aux,
        id: line.id.unwrap_or_default(),
        ..json::Progress::default()
    }
}

/// Returns a progress bar like Docker's, for clients that print it unchanged.
fn bar(current: u64, total: u64) -> String {
    const WIDTH: usize = 50;
    let done = usize::try_from(current.min(total).saturating_mul(WIDTH as u64) / total).unwrap_or(WIDTH);
    let (full, rest) = ("=".repeat(done.saturating_sub(1)), " ".repeat(WIDTH - done));
    format!("[{full}>{rest}] {:.1}MB/{:.1}MB", current as f64 / 1e6, total as f64 / 1e6)
}

/// Without a leader, a node answers from its own images.
fn missing_without_leader<T>(found: Result<Option<T>, ::image::Error>) -> Result<Option<T>, ApiError> {
    if matches!(found, Err(::image::Error::NoLeader(_))) {
        return Ok(None);
    }
    found.map_err(|error| image_error(&error))
}

fn describe_loaded(loaded: ::image::LoadedImage) -> Vec<json::Progress> {
    let result = match loaded.name {
        Some(name) => format!("Loaded image: {name}\n"),
        None => format!("Loaded image ID: {}\n", loaded.id),
    };
    let warnings = loaded.skipped_names.into_iter().map(|name| {
        format!(
            "Warning: the tag {name} is not assigned, since others may use it: name the image \
             {STACK_IMAGE_PREFIX}STACK/NAME, or use its ID\n"
        )
    });
    warnings.chain([result]).map(json::Progress::stream).collect()
}

#[cfg(test)]
mod tests {
    use super::missing_without_leader;

    #[test]
    fn only_the_lack_of_a_leader_counts_as_a_missing_image() {
        let errors = [::image::Error::NoLeader(::image::NoLeader), ::image::Error::TagWithDigest];

        let found = errors.map(|error| missing_without_leader::<()>(Err(error)).ok());

        assert_eq!(found, [Some(None), None]);
    }
}
