//! Builds for the Engine API.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;

use ::image::{BuildDirectory, BuildFiles, EvictionClass, EvictionPlan, ImageStore};
use async_trait::async_trait;
use builder::Protocol;
use buildkit_server::{BuildRecord, CacheKind, CacheRecord, HttpBuild, Output, PruneOptions, Server};
use docker_api::ApiError;
use docker_api::backend::{Builds, ByteStream, ForwardedBuild, ProgressStream};
use engine::CommitOptions;
use engine_json as json;
use engine_json::container::{BuildCache, BuildCachePruned};
use futures_util::{StreamExt, stream};
use network::{Bridge, Network};
use task_runtime::image_gc::{BuildDirectories, ImageGc};
use tokio_stream::wrappers::ReceiverStream;

use super::Daemon;
use super::image::{image_error, progress};

/// Limit for the output that a quiet build keeps until it has failed.
const QUIET_RECORDS_MAX: usize = 10_000;

/// The parts of the daemon that the BuildKit server uses.
pub struct BuildHost {
    pub id: String,
    pub network: Network,
    /// The setting `host-gateway-ip`.
    pub gateway: Option<IpAddr>,
    pub image_gc: Arc<ImageGc>,
}

#[async_trait]
impl buildkit_server::BuildEnvironment for BuildHost {
    fn id(&self) -> String {
        self.id.clone()
    }

    fn gateway(&self) -> IpAddr {
        self.gateway.unwrap_or_else(|| self.network.address_on(Bridge::Open).address().into())
    }

    async fn make_room(&self) {
        self.image_gc.make_room().await;
    }
}

/// The cache mounts and the copies of contexts of the BuildKit server.
pub struct BuildKitDirectories(pub Arc<Server>);

const DIRECTORY_CLASSES: [(CacheKind, EvictionClass); 2] =
    [(CacheKind::Context, EvictionClass::BuildContext), (CacheKind::Mount, EvictionClass::CacheMount)];

#[async_trait]
impl BuildDirectories for BuildKitDirectories {
    async fn list(&self) -> BuildFiles {
        // It fails only while the daemon stops.
        let records = self.0.cache_records().await.unwrap_or_default();
        let directories = records.into_iter().filter(|record| !record.is_in_use).filter_map(|record| {
            let (_, class) = DIRECTORY_CLASSES.into_iter().find(|(kind, _)| *kind == record.kind)?;
            Some(BuildDirectory { class, used_ms: record.used_ms?, size_bytes: record.size_bytes })
        });
        BuildFiles { directories: directories.collect(), running_since_ms: self.0.running_since_ms() }
    }

    async fn evict(&self, plan: &EvictionPlan) {
        for (kind, class) in DIRECTORY_CLASSES {
            let Some(used_ms_min) = plan.cutoff_ms(class) else { continue };
            match self.0.prune(PruneOptions { kinds: vec![kind], used_ms_min, kept_bytes: 0 }).await {
                Ok(removed) => {
                    tracing::warn!(?removed, "evicted directories of builds: the disk is nearly full")
                }
                Err(error) => tracing::warn!(%error, "cannot evict directories of builds"),
            }
        }
    }
}

#[async_trait]
impl Builds for Daemon {
    async fn build_image(
        &self,
        build: HttpBuild,
        context: ByteStream,
        is_quiet: bool,
    ) -> Result<ProgressStream, ApiError> {
        let protocol = build.request.protocol;
        let mut records = ReceiverStream::new(self.buildkit.build(build, context).await?);
        if is_quiet {
            return Ok(quiet(records.map(to_progress).boxed(), protocol));
        }
        // A request that fails before it begins has an error response.
        match records.next().await {
            Some(BuildRecord::Failed(error)) => Err(ApiError::bad_request(error.message())),
            first => Ok(stream::iter(first).chain(records).map(to_progress).boxed()),
        }
    }

    fn complete_build(&self, build: ForwardedBuild, records: ProgressStream) -> ProgressStream {
        let (protocol, is_quiet) = (build.protocol, build.is_quiet);
        let (images, image_gc) = (self.images.clone(), self.image_gc.clone());
        let records =
            stream::unfold(Some(ResultLoader { images, image_gc, build, records }), |loader| async move {
                let mut loader = loader?;
                let record = loader.records.next().await?;
                Some(match record.aux.clone() {
                    Some(json::Aux::Built(built)) => (loader.finish(built.id, record).await, None),
                    Some(json::Aux::Pushed(_) | json::Aux::Trace(_)) | None => (vec![record], Some(loader)),
                })
            });
        let records = records.flat_map(stream::iter).boxed();
        if is_quiet { quiet(records, protocol) } else { records }
    }

    fn buildkit(&self) -> Result<Arc<Server>, ApiError> {
        Ok(self.buildkit.clone())
    }

    async fn commit(&self, container: &str, options: CommitOptions) -> Result<String, ApiError> {
        Ok(self.engine.commit(container, options).await?.id.to_string())
    }

    async fn prune_build_cache(
        &self,
        filters: json::Filters,
        kept_bytes: u64,
    ) -> Result<BuildCachePruned, ApiError> {
        let until = engine::parse_until(&filters)?;
        // Without a filter, nothing was used recently enough to be kept.
        let used_ms_min =
            until.map_or(u64::MAX, |until| u64::try_from(until.nanoseconds() / 1_000_000).unwrap_or(0));
        let (mut kinds, types) = (CacheKind::ALL.to_vec(), filters.values("type"));
        kinds.retain(|kind| types.is_empty() || types.iter().any(|name| name == kind.as_str()));
        let removed = self.buildkit.prune(PruneOptions { kinds, used_ms_min, kept_bytes }).await?;
        let space_reclaimed = removed.iter().map(|record| record.size_bytes).sum();
        Ok(BuildCachePruned { caches_deleted: Vec::new(), space_reclaimed })
    }
}

impl Daemon {
    /// Returns the build cache for `system df`.
    pub(super) async fn build_cache_usage(&self) -> Result<Vec<BuildCache>, ApiError> {
        let convert =
            |CacheRecord { id, kind, description, size_bytes, used_ms, usage_count, is_in_use }| BuildCache {
                id,
                kind: kind.as_str().to_owned(),
                description,
                in_use: is_in_use,
                size: size_bytes.cast_signed(),
                created_at: used_ms
                    .map(|ms| json::Time::from_nanoseconds(ms.cast_signed().saturating_mul(1_000_000)))
                    .unwrap_or_else(json::Time::now),
                usage_count: usage_count.cast_signed(),
                shared: false,
            };
        Ok(self.buildkit.cache_records().await?.into_iter().map(convert).collect())
    }
}

/// Stores the result of a forwarded build on this host.
struct ResultLoader {
    images: ImageStore,
    image_gc: Arc<ImageGc>,
    build: ForwardedBuild,
    records: ProgressStream,
}

impl ResultLoader {
    /// Returns the output from the record of the image onward, or else the error of its copy.
    async fn finish(self, id: String, record: json::Progress) -> Vec<json::Progress> {
        let Self { images, image_gc, build, records } = self;
        let mut output: Vec<json::Progress> = records.collect().await;
        // The copy decides, even if the connection has failed after the build.
        output.retain(|later| later.error_detail.is_none());
        output.insert(0, record);
        image_gc.make_room().await;
        let result = Box::pin(copy_and_tag(&images, &id, &build)).await;
        if let Err(error) = result {
            let text = format!("cannot copy the image from node {}: {}", build.node_name, error.message);
            return vec![json::Progress::error(text)];
        }
        let warnings = build.names.iter().filter_map(|name| images.unpublished_warning(name));
        output.extend(warnings.map(|text| json::Progress::stream(text + "\n")));
        output
    }
}

async fn copy_and_tag(images: &ImageStore, id: &str, build: &ForwardedBuild) -> Result<(), ApiError> {
    let digest = id.parse::<::image::Digest>().map_err(|error| ApiError::internal(error.to_string()))?;
    images.copy_by_id(digest).await.map_err(|error| image_error(&error))?;
    // An earlier copy without a tag could be collected before the client uses it.
    images.record_use(digest).await.map_err(|error| image_error(&error))?;
    for name in &build.names {
        images.tag(id, name).await.map_err(|error| image_error(&error))?;
    }
    Ok(())
}

fn to_progress(record: BuildRecord) -> json::Progress {
    let aux =
        |id: &str, aux| json::Progress { id: id.to_owned(), aux: Some(aux), ..json::Progress::default() };
    let built = |id: ::image::Digest| json::Aux::Built(json::Built { id: id.to_string() });
    match record {
        BuildRecord::Classic(Output::Text(text)) => json::Progress::stream(text),
        BuildRecord::Classic(Output::Pull(line)) => progress(line),
        BuildRecord::Classic(Output::Image(id)) => aux("", built(id)),
        BuildRecord::Trace(status) => aux("moby.buildkit.trace", json::Aux::Trace(status)),
        BuildRecord::Image(id) => aux("moby.image.id", built(id)),
        BuildRecord::Failed(error) => failure_record(&error),
    }
}

fn failure_record(error: &buildkit_server::Error) -> json::Progress {
    let mut record = json::Progress::error(error.message());
    if let Some(detail) = &mut record.error_detail {
        detail.code = error.exit_code().map_or(0, i64::from);
    }
    record
}

/// Replaces the output of a build with the ID of the image. A failed build has its latest output.
fn quiet(mut records: ProgressStream, protocol: Protocol) -> ProgressStream {
    let result = async move {
        let mut output = VecDeque::new();
        while let Some(record) = records.next().await {
            if let Some(json::Aux::Built(built)) = &record.aux {
                let id = json::Progress::stream(format!("{}\n", built.id));
                // The rest has to be read, as the build ends with its reader.
                while records.next().await.is_some() {}
                return (protocol == Protocol::BuildKit).then_some(record).into_iter().chain([id]).collect();
            }
            if output.len() == QUIET_RECORDS_MAX {
                output.pop_front();
            }
            output.push_back(record);
        }
        // A build that only exports files has no ID.
        if output.back().is_some_and(|last| last.error_detail.is_some()) { output } else { VecDeque::new() }
    };
    stream::once(result).flat_map(stream::iter).boxed()
}
