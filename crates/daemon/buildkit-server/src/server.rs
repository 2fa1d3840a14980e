//! The state that all connections share, and the serving of a connection.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};

use builder::{BuildResult, Builder, Restriction};
use buildkit_wire::control::StatusResponse;
use buildkit_wire::control::control_server::ControlServer;
use buildkit_wire::gateway::llb_bridge_server::{self, LlbBridgeServer};
use buildkit_wire::{Platform, Version, Worker};
use futures_util::TryFutureExt;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper_util::rt::TokioIo;
use image::ImageStore;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::body::Body as GrpcBody;
use tower::Service;

use crate::caller::Caller;
use crate::context_cache::ContextCache;
use crate::control::ControlService;
use crate::gateway::GatewayService;
use crate::http_build::Body;
use crate::job::Job;
use crate::rendezvous::{Once, Rendezvous};
use crate::session::Session;
use crate::transport::{CONNECTION_WINDOW_BYTES, Channel, Executor, STREAM_WINDOW_BYTES};
use crate::{AuditLog, Error, Owner, SessionHeaders};

/// The label from which buildx resolves `--add-host NAME:host-gateway`.
const HOST_GATEWAY_LABEL: &str = "org.mobyproject.buildkit.worker.moby.host-gateway-ip";
/// The release of BuildKit whose options are understood. Tools enable their features by it.
const BUILDKIT_VERSION: &str = concat!("v0.20.0+drover.", env!("CARGO_PKG_VERSION"));

/// What builds need from the daemon.
#[async_trait::async_trait]
pub trait BuildEnvironment: Send + Sync + 'static {
    /// Returns the id of the daemon.
    fn id(&self) -> String;

    /// Returns the address of this host, as containers on the default network see it.
    fn gateway(&self) -> IpAddr;

    /// Frees space before a build, if the disk is nearly full.
    async fn make_room(&self);
}

/// The BuildKit server of a host.
pub struct Server {
    pub(crate) builder: Builder,
    pub(crate) images: ImageStore,
    pub(crate) host: Box<dyn BuildEnvironment>,
    pub(crate) contexts: Arc<ContextCache>,
    pub(crate) sessions: Rendezvous<Session>,
    pub(crate) jobs: Rendezvous<Arc<Job>>,
    pub(crate) results: Rendezvous<BuildResult>,
    pub(crate) statuses: Rendezvous<Once<mpsc::Receiver<StatusResponse>>>,
    pub(crate) uploads: Rendezvous<Once<Body>>,
    pub(crate) cancellations: Rendezvous<CancellationToken>,
    /// The starts of builds, in milliseconds since 1970. A build holds its entry while it runs.
    pub(crate) starts_ms: Mutex<Vec<Weak<u64>>>,
}

thread_safe::declare!(Server {
    builder,
    images,
    host,
    contexts,
    sessions,
    jobs,
    results,
    statuses,
    uploads,
    cancellations,
    starts_ms
});

impl Server {
    /// Creates a server that keeps copies of contexts in a directory. Those of an earlier process are removed.
    pub fn new(
        builder: Builder,
        images: ImageStore,
        host: Box<dyn BuildEnvironment>,
        directory: PathBuf,
    ) -> Arc<Self> {
        Arc::new(Self {
            builder,
            images,
            host,
            contexts: ContextCache::open(directory),
            sessions: Rendezvous::new("session"),
            jobs: Rendezvous::new("build"),
            results: Rendezvous::new("build result"),
            statuses: Rendezvous::new("build"),
            uploads: Rendezvous::new("uploaded context"),
            cancellations: Rendezvous::new("build"),
            starts_ms: Mutex::default(),
        })
    }

    /// Serves the connection of `POST /grpc`. Its builds are canceled when it ends, or when the future is dropped.
    /// Each of them shows the `warning`.
    pub async fn serve_control(
        self: Arc<Self>,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        owner: Owner,
        restriction: Option<Restriction>,
        audit_log: Arc<dyn AuditLog>,
        warning: Option<String>,
    ) -> Result<(), Error> {
        let gateway = LlbBridgeServer::new(GatewayService { server: self.clone(), owner: owner.clone() });
        let control = ControlServer::new(ControlService {
            server: self,
            caller: Caller { owner, restriction, audit_log, warning },
        });
        // Both answer unknown calls with UNIMPLEMENTED, from which clients conclude that there is no history and no tracing.
        let service = hyper::service::service_fn(move |request: http::Request<Incoming>| {
            let path = request.uri().path().to_owned();
            let response = if path.split('/').nth(1) == Some(llb_bridge_server::SERVICE_NAME) {
                gateway.clone().call(request)
            } else {
                control.clone().call(request)
            };
            response.map_ok(move |response| explain_unimplemented(response, &path))
        });
        let closed = CancellationToken::new();
        let _close = closed.clone().drop_guard();
        let mut server = http2::Builder::new(Executor(closed));
        // Each target of bake keeps three calls open while it waits for the others: a limit would be a deadlock.
        server.max_concurrent_streams(None);
        server
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        Ok(server.serve_connection(TokioIo::new(stream), service).await?)
    }

    /// Offers the connection of `POST /session` to the builds of its owner, until it ends.
    pub async fn serve_session(
        self: Arc<Self>,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        owner: Owner,
        headers: SessionHeaders,
    ) -> Result<(), Error> {
        let closed = CancellationToken::new();
        let _close = closed.clone().drop_guard();
        let (channel, connection) = Channel::open(stream, Executor(closed)).await?;
        let session = Session { channel, shared_key: headers.shared_key };
        let _registration = self.sessions.register(&owner, &headers.id, session)?;
        Ok(connection.await?)
    }

    /// Returns the session that a request names, if it names one.
    pub(crate) async fn find_session(&self, owner: &Owner, id: &str) -> Result<Option<Session>, Error> {
        if id.is_empty() { Ok(None) } else { self.sessions.wait_for(owner, id).await.map(Some) }
    }

    /// Describes this host. It has no label for a snapshotter, so that buildx itself refuses several platforms,
    /// attestations and OCI archives, and pushes through the Engine API.
    pub(crate) fn worker(&self) -> Worker {
        let image::Platform { os, architecture, variant } = image::Platform::host();
        Worker {
            id: self.host.id(),
            labels: [(HOST_GATEWAY_LABEL.to_owned(), self.host.gateway().to_string())].into(),
            platforms: vec![Platform { architecture, os, variant: variant.unwrap_or_default() }],
            version: Some(version()),
        }
    }
}

/// Adds a message to the status of an unknown call, which `buildx history` and `buildx debug` print.
fn explain_unimplemented(response: http::Response<GrpcBody>, path: &str) -> http::Response<GrpcBody> {
    if Status::from_header_map(response.headers())
        .is_none_or(|status| status.code() != tonic::Code::Unimplemented)
    {
        return response;
    }
    let message = Error::needs_buildkit(format!("the call {path}")).message();
    // Only after this text does buildx continue without the optional policy of a remote context.
    if path.ends_with("/StatFile") {
        return Status::not_found(format!("no such file or directory: {message}")).into_http();
    }
    Status::unimplemented(message).into_http()
}

pub(crate) fn version() -> Version {
    Version { package: "drover".to_owned(), version: BUILDKIT_VERSION.to_owned() }
}
