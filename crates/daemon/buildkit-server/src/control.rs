//! The service `Control`: builds, their progress, and the cache.

use std::sync::Arc;

use builder::BuildAccess;
use buildkit_wire::control::control_server::Control;
use buildkit_wire::control::{
    DiskUsageRequest, DiskUsageResponse, InfoResponse, ListWorkersResponse, PruneRequest, SolveRequest,
    SolveResponse, StatusRequest, StatusResponse, UsageRecord,
};
use buildkit_wire::{BytesMessage, Empty};
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Request, Response, Result, Streaming};

use crate::caller::Caller;
use crate::job::Job;
use crate::{CacheKind, CacheRecord, Error, PruneOptions, Server, SessionHeaders, clock, server, transport};

pub(crate) struct ControlService {
    pub server: Arc<Server>,
    pub caller: Caller,
}

#[tonic::async_trait]
impl Control for ControlService {
    type StatusStream = BoxStream<'static, Result<StatusResponse>>;
    type SessionStream = BoxStream<'static, Result<BytesMessage>>;
    type PruneStream = BoxStream<'static, Result<UsageRecord>>;

    async fn info(&self, _request: Request<Empty>) -> Result<Response<InfoResponse>> {
        Ok(Response::new(InfoResponse { version: Some(server::version()) }))
    }

    async fn list_workers(&self, _request: Request<Empty>) -> Result<Response<ListWorkersResponse>> {
        Ok(Response::new(ListWorkersResponse { workers: vec![self.server.worker()] }))
    }

    async fn solve(&self, request: Request<SolveRequest>) -> Result<Response<SolveResponse>> {
        let exporter_response =
            Job::run(self.server.clone(), self.caller.clone(), request.into_inner()).await?;
        Ok(Response::new(SolveResponse { exporter_response }))
    }

    async fn status(&self, request: Request<StatusRequest>) -> Result<Response<Self::StatusStream>> {
        let statuses = self.server.statuses.take(&self.caller.owner, &request.get_ref().build_id).await?;
        Ok(Response::new(ReceiverStream::new(statuses).map(Ok).boxed()))
    }

    /// The same as `POST /session`, with the bytes of the connection in messages.
    async fn session(
        &self,
        request: Request<Streaming<BytesMessage>>,
    ) -> Result<Response<Self::SessionStream>> {
        let headers = SessionHeaders::parse(request.metadata().as_ref())?;
        let (writer, written) = tokio::io::duplex(transport::CHUNK_BYTES);
        let connection =
            tokio::io::join(transport::reader(request.into_inner().map_err(Error::from)), writer);
        let session = self.server.clone().serve_session(connection, self.caller.owner.clone(), headers);
        let session = AbortOnDropHandle::new(tokio::spawn(session));
        Ok(Response::new(transport::messages(written).take_until(session).map(Ok).boxed()))
    }

    async fn disk_usage(&self, request: Request<DiskUsageRequest>) -> Result<Response<DiskUsageResponse>> {
        self.caller.authorize(BuildAccess::ManageCache)?;
        let DiskUsageRequest { filters, unused_ns } = request.into_inner();
        let (kinds, used_ms_min) = (CacheKind::matching(&filters)?, used_ms_min(unused_ns));
        let mut records = self.server.cache_records().await?;
        records.retain(|record| kinds.contains(&record.kind) && record.used_ms < Some(used_ms_min));
        Ok(Response::new(DiskUsageResponse { records: records.into_iter().map(usage_record).collect() }))
    }

    async fn prune(&self, request: Request<PruneRequest>) -> Result<Response<Self::PruneStream>> {
        let mut record = self.caller.record("build prune", String::new());
        let removed = async {
            self.caller.authorize(BuildAccess::ManageCache)?;
            self.server.prune(prune_options(request.into_inner())?).await
        }
        .await;
        record.end(removed.as_ref().err());
        Ok(Response::new(stream::iter(removed?).map(usage_record).map(Ok).boxed()))
    }
}

fn prune_options(request: PruneRequest) -> Result<PruneOptions, Error> {
    // `all` adds BuildKit's internal records, of which there are none.
    let PruneRequest { filters, all: _, unused_ns, reserved_bytes, max_used_bytes, min_free_bytes } = request;
    if min_free_bytes > 0 {
        return Err(Error::unsupported("--min-free-space", "use --max-used-space"));
    }
    Ok(PruneOptions {
        kinds: CacheKind::matching(&filters)?,
        used_ms_min: used_ms_min(unused_ns),
        kept_bytes: u64::try_from(reserved_bytes.max(max_used_bytes)).unwrap_or(0),
    })
}

/// Converts the filter `until` to a time. Without it, no entry is recent.
fn used_ms_min(unused_ns: i64) -> u64 {
    if unused_ns > 0 {
        clock::now_ms().saturating_sub(unused_ns.unsigned_abs() / 1_000_000)
    } else {
        u64::MAX
    }
}

fn usage_record(record: CacheRecord) -> UsageRecord {
    let CacheRecord { id, kind, description, size_bytes, used_ms, usage_count, is_in_use } = record;
    UsageRecord {
        id,
        mutable: kind != CacheKind::Steps,
        in_use: is_in_use,
        size_bytes: size_bytes.cast_signed(),
        created: used_ms.map(clock::timestamp),
        last_used: used_ms.map(clock::timestamp),
        usage_count: usage_count.cast_signed(),
        description,
        kind: kind.as_str().to_owned(),
        shared: false,
    }
}
