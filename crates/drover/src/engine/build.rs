//! Builds for the Engine API.

use std::collections::VecDeque;

use async_trait::async_trait;
use builder::{BuildRequest, Output};
use container_json::BuildCachePruned;
use docker_api::ApiError;
use docker_api::backend::{Builds, ByteStream, ProgressStream};
use engine::CommitOptions;
use engine_json as json;
use futures_util::{StreamExt, stream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::io::StreamReader;

use super::Engine;
use super::image::{image_error, progress};

/// Capacity of the channel of output.
const OUTPUT_CHANNEL_CAPACITY: usize = 64;
/// Limit for the output that a quiet build keeps until it has failed.
const QUIET_RECORDS_MAX: usize = 10_000;

#[async_trait]
impl Builds for Engine {
    async fn build_image(
        &self,
        request: BuildRequest,
        context: ByteStream,
        is_quiet: bool,
    ) -> Result<ProgressStream, ApiError> {
        let (sender, output) = mpsc::channel(OUTPUT_CHANNEL_CAPACITY);
        let (failed, failure) = mpsc::channel(1);
        let (builder, image_gc) = (self.builder.clone(), self.image_gc.clone());
        // Ends with the build, or when the client is gone.
        tokio::spawn(async move {
            if let Err(error) = builder.build(request, StreamReader::new(context), sender).await {
                let _gone = failed.send(error).await;
            }
            image_gc.trigger();
        });
        let mut output = ReceiverStream::new(output).map(to_progress);
        let last = ReceiverStream::new(failure).map(|error| failure_record(&error));
        if is_quiet {
            return Ok(quiet(output.chain(last).boxed()));
        }
        // A request that fails before it begins has an error response.
        match output.next().await {
            Some(first) => Ok(stream::iter([first]).chain(output).chain(last).boxed()),
            None => match last.boxed().next().await {
                Some(record) => Err(ApiError::bad_request(record.error)),
                None => Ok(stream::empty().boxed()),
            },
        }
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
        let cutoff = if kept_bytes > 0 { self.images.build_cache_cutoff(kept_bytes) } else { u64::MAX };
        let used_ms_min = used_ms_min.min(cutoff);
        let reclaimed =
            self.images.prune_build_cache(used_ms_min).await.map_err(|error| image_error(&error))?;
        let mounts = self.builder.prune_cache_mounts(used_ms_min).await;
        let mounts = mounts.map_err(|error| ApiError::internal(error.message()))?;
        Ok(BuildCachePruned { caches_deleted: Vec::new(), space_reclaimed: reclaimed + mounts })
    }
}

fn to_progress(output: Output) -> json::Progress {
    match output {
        Output::Text(text) => json::Progress::stream(text),
        Output::Pull(line) => progress(line),
        Output::Image(id) => {
            let built = json::Built { id: id.to_string() };
            json::Progress { aux: Some(json::Aux::Built(built)), ..json::Progress::default() }
        }
    }
}

fn failure_record(error: &builder::Error) -> json::Progress {
    let mut record = json::Progress::error(error.message());
    if let Some(detail) = &mut record.error_detail {
        detail.code = error.exit_code().map_or(0, i64::from);
    }
    record
}

/// Replaces the output of a build with the ID of the image. A failed build has its latest output.
fn quiet(mut records: ProgressStream) -> ProgressStream {
    let result = async move {
        let mut output = VecDeque::new();
        while let Some(record) = records.next().await {
            if let Some(json::Aux::Built(built)) = &record.aux {
                let id = json::Progress::stream(format!("{}\n", built.id));
                // The rest has to be read, as the build ends with its reader.
                while records.next().await.is_some() {}
                return VecDeque::from([id]);
            }
            if output.len() == QUIET_RECORDS_MAX {
                output.pop_front();
            }
            output.push_back(record);
        }
        output
    };
    stream::once(result).flat_map(stream::iter).boxed()
}
