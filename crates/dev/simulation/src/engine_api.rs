//! The part of the Engine API of a simulated host that imports volumes and reports load, for connections of managers.

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::post;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use identity::Tunnel;
use tokio::sync::mpsc;
use tokio_stream::StreamExt;

use crate::host::HostId;

/// Serves the connections that an agent accepts, until it has stopped.
pub fn serve(host: HostId) -> mpsc::Sender<Tunnel> {
    let (sender, mut connections) = mpsc::channel(1);
    tokio::spawn(async move {
        while let Some(tunnel) = connections.recv().await {
            let routes = Router::new()
                .route("/drover/volumes/{name}/import", post(import))
                .route("/drover/load", post(crate::controllers::report_load))
                .with_state(host);
            let service = TowerToHyperService::new(routes);
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(tunnel), service));
        }
    });
    sender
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
