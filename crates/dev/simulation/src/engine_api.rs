//! The part of the Engine API of a simulated host that imports volumes and reports load and problems, for connections of managers.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use identity::GrpcStream;
use problem_monitor::{ProblemState, Snapshot};
use tokio::sync::mpsc;
use tokio_stream::StreamExt;

use crate::host::HostId;

/// Serves the connections that an agent accepts, until it has stopped.
pub fn serve(host: HostId, problems: Arc<ProblemState>) -> mpsc::Sender<GrpcStream> {
    let (sender, mut connections) = mpsc::channel(1);
    tokio::spawn(async move {
        while let Some(stream) = connections.recv().await {
            let routes = Router::new()
                .route("/drover/volumes/{name}/import", post(import))
                .route(node_client::backup::PATH, post(crate::backups::target::serve_operation))
                .route("/drover/load", post(crate::controllers::report_load))
                .route("/drover/responses/node", post(crate::controllers::report_responses))
                .route("/drover/problems/state", get(problem_state).with_state(problems.clone()))
                .with_state(host);
            let service = TowerToHyperService::new(routes);
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    sender
}

async fn problem_state(
    State(problems): State<Arc<ProblemState>>,
    RawQuery(query): RawQuery,
) -> Json<Option<Snapshot>> {
    let known = query.and_then(|query| query.strip_prefix("known=")?.parse().ok());
    Json(problems.next_snapshot(known).await.map(Arc::unwrap_or_clone))
}

async fn import(
    State(host): State<HostId>,
    Path(name): Path<String>,
    body: Body,
) -> (StatusCode, &'static str) {
    let archive = body.into_data_stream().map(|chunk| chunk.map_err(std::io::Error::other));
    match crate::volume::import(host, &name, Box::pin(archive)).await {
        Ok(()) => (StatusCode::OK, "{}"),
        Err(_) => (StatusCode::CONFLICT, ""),
    }
}
