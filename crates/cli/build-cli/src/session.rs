//! The session of a build: gRPC services that the daemon calls on the connection of `POST /session`.

mod credentials;
mod directories;
mod export;
mod ssh;

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use anyhow::Result;
use buildkit_wire::files::auth_server::AuthServer;
use buildkit_wire::files::file_send_server::FileSendServer;
use buildkit_wire::files::file_sync_server::FileSyncServer;
use buildkit_wire::metadata;
use buildkit_wire::secrets::secrets_server::SecretsServer;
use buildkit_wire::ssh::ssh_server::SshServer;
use client::{EngineClient, Route};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use hyper::server::conn::http2;
use hyper_util::rt::TokioExecutor;
use hyper_util::service::TowerToHyperService;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use tonic::service::Routes;

pub(crate) use directories::{DOCKERFILE_DIRECTORY, directory_name};

use crate::context::BuildContext;
use crate::request::Request;

/// The lines of `.dockerignore` arrive as headers.
const HEADER_BYTES_MAX: u32 = 16 << 20;
const QUEUE_LENGTH: usize = 64;

/// A session, which ends when it is dropped.
pub(crate) struct Session {
    /// The build reports the loss of its session.
    _server: AbortOnDropHandle<hyper::Result<()>>,
}

impl Session {
    pub(crate) fn new_id() -> String {
        format!("{:032x}", rand::random::<u128>())
    }

    /// Returns `None` if the daemon, or a proxy in front of it, has no sessions for classic builds.
    pub(crate) async fn open(
        engine: &EngineClient,
        id: &str,
        request: &Request,
        files: &BuildContext,
    ) -> Result<Option<Self>> {
        let services =
            Routes::new(FileSyncServer::new(directories::Directories::open(engine.host(), request, files)?))
                .add_service(FileSendServer::new(export::Exporters(request.outputs.exporters.clone())))
                .add_service(SecretsServer::new(credentials::SecretValues::new(&request.secrets)?))
                .add_service(AuthServer::new(credentials::Registries))
                .add_service(SshServer::new(ssh::Agents::open(&request.ssh, files.url()).await?));
        let route = request
            .placement
            .apply(Route::new("/session"))
            .with_header(metadata::SESSION_ID, id.to_owned())
            .with_header(metadata::SHARED_KEY, shared_key(files));
        let (headers, connection) = match engine.upgrade_to_http2(route).await {
            // A missing permission or a failure must not be reported as an old daemon.
            Err(client::Error::ErrorResponse { status, .. })
                if !matches!(status.as_u16(), 401 | 403 | 500 | 502..)
                    || request.option_needing_session(files).is_none() =>
            {
                return Ok(None);
            }
            result => result?,
        };
        if headers.get("server").is_some_and(|server| server.as_bytes().starts_with(b"Docker/")) {
            return Ok(None);
        }
        let server = http2::Builder::new(TokioExecutor::new())
            .max_header_list_size(HEADER_BYTES_MAX)
            .serve_connection(connection, TowerToHyperService::new(services));
        Ok(Some(Self { _server: AbortOnDropHandle::new(tokio::spawn(server)) }))
    }
}

/// Returns the name of the daemon's copy of the context. Clients with the same key only cause each other transfers.
fn shared_key(files: &BuildContext) -> String {
    let mut hasher = DefaultHasher::new();
    let directory = files.directory().and_then(|path| path.canonicalize().ok());
    (std::fs::read("/etc/machine-id").ok(), directory).hash(&mut hasher);
    format!("drover-{:016x}", hasher.finish())
}

type Replies<T> = BoxStream<'static, Result<T, Status>>;

/// Runs the handler of a streaming call until the call is canceled. Its error becomes the status.
fn reply<T: Send + 'static, F>(handle: impl FnOnce(mpsc::Sender<T>) -> F) -> Replies<T>
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let (sender, messages) = mpsc::channel(QUEUE_LENGTH);
    let handler = AbortOnDropHandle::new(tokio::spawn(handle(sender)));
    let status = stream::once(handler).filter_map(|joined| {
        let error = joined.unwrap_or_else(|error| Err(error.into())).err();
        std::future::ready(error.map(|error| Err(Status::unknown(format!("{error:#}")))))
    });
    ReceiverStream::new(messages).map(Ok).chain(status).boxed()
}
