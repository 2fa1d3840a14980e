//! The import from Docker Swarm, for the Engine API.

use async_trait::async_trait;
use docker_api::backend::{ProgressStream, SwarmImport};
use docker_api::{ApiError, Status};
use engine_json::Progress;
use futures_util::{StreamExt, stream};
use import_node::{Error, Importer, InspectScope, Transfer};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;

use super::Daemon;

#[async_trait]
impl SwarmImport for Daemon {
    async fn inspect_dockerd(&self, scope: InspectScope) -> Result<engine_json::import::Dockerd, ApiError> {
        self.run_importer(move |importer| importer.inspect(scope)).await
    }

    async fn take_over_port(&self, port: u16) -> Result<(), ApiError> {
        let result = self.overlays.take_over_port(port).await;
        result.map_err(|error| ApiError::new(Status::Unavailable, format::error_chain(&error)))
    }

    async fn start_transfer(&self, transfer: Transfer) -> Result<ProgressStream, ApiError> {
        let (sender, mut records) = mpsc::channel(1);
        let result = self.run_importer(move |importer| importer.transfer(transfer, sender));
        let done = |id| Progress { id, status: engine_json::import::DONE.to_owned(), ..Progress::default() };
        let Some(first) = records.recv().await else {
            return Ok(Box::pin(stream::iter([done(result.await?)])));
        };
        let last = async move { result.await.map_or_else(|error| Progress::error(error.message), done) };
        Ok(Box::pin(stream::iter([first]).chain(ReceiverStream::new(records)).chain(stream::once(last))))
    }
}

impl Daemon {
    /// Starts an operation at once. It has a thread of its own, so that the daemon can exit during a long copy.
    fn run_importer<T, F>(&self, operation: F) -> impl Future<Output = Result<T, ApiError>> + use<T, F>
    where
        T: Send + 'static,
        F: FnOnce(&Importer) -> Result<T, Error> + Send + 'static,
    {
        let (importer, runtime) = (self.importer.clone(), tokio::runtime::Handle::current());
        let (sender, result) = oneshot::channel();
        // If the thread cannot start, the sender is dropped.
        let _detached = std::thread::Builder::new().spawn(move || {
            let _context = runtime.enter();
            let _disconnected = sender.send(operation(&importer).map_err(api_error));
        });
        async { result.await.unwrap_or_else(|_| Err(ApiError::internal("the operation was aborted"))) }
    }
}

fn api_error(error: Error) -> ApiError {
    let status = match error {
        Error::Volume(error) => return engine::Error::from(error).into(),
        Error::NoDockerd | Error::NotFound { .. } => Status::NotFound,
        Error::NotRunning | Error::Request { .. } => Status::Unavailable,
        Error::Blocked { .. } | Error::InUse { .. } => Status::Conflict,
        Error::File { .. } | Error::UnusableArchive { .. } | Error::Image(_) => Status::Internal,
    };
    ApiError::new(status, format::error_chain(&error))
}
