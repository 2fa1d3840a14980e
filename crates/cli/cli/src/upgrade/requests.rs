//! The requests of an upgrade, each with a time limit.

use std::io::Cursor;
use std::time::Duration;

use bytes::Bytes;
use client::{EngineClient, Error, Route};
use engine_json::Node;
use engine_json::extension::{RunningBinary, StagedBinary};
use futures_util::{StreamExt as _, stream};
use http::StatusCode;

use super::lock::Lock;
use super::plan::{NodeState, is_ready};

/// Longer than a manager waits for an agent, whose error says more.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(15 * 60);
const CONCURRENT_REQUESTS: usize = 16;

/// Returns the state of all nodes. Managers are asked for their binary, and the workers that `is_asked` selects.
pub(super) async fn node_states(
    engine: &EngineClient,
    is_asked: impl Fn(&Node) -> bool,
) -> Result<Vec<NodeState>, Error> {
    let nodes: Vec<Node> = with_timeout(REQUEST_TIMEOUT, engine.get(Route::new("/nodes"))).await?;
    let state = async |node: Node| {
        let mut binary = None;
        if is_ready(&node) && (node.manager_status.is_some() || is_asked(&node)) {
            binary = Some(running_binary(engine, &node.id).await.map_err(reason));
        }
        NodeState { node, binary }
    };
    Ok(stream::iter(nodes).map(state).buffered(CONCURRENT_REQUESTS).collect().await)
}

pub(super) async fn running_binary(engine: &EngineClient, node: &str) -> Result<RunningBinary, Error> {
    with_timeout(REQUEST_TIMEOUT, engine.get(route(node, "running"))).await
}

pub(super) async fn stage(
    engine: &EngineClient,
    lock: &Lock,
    node: &str,
    digest: &str,
    content: Bytes,
) -> Result<StagedBinary, String> {
    let upload = async {
        let route = lock.add_to(route(node, &format!("{digest}/stage")));
        engine.post_stream(route, "application/octet-stream", Cursor::new(content)).await?.next_json().await
    };
    let staged = with_timeout(UPLOAD_TIMEOUT, upload).await.map_err(reason)?;
    staged.ok_or_else(|| "the response is empty".to_owned())
}

/// Removes the staged binary from nodes. One that cannot be reached removes it when its daemon starts.
pub(super) async fn discard(engine: &EngineClient, lock: &Lock, nodes: &[&NodeState], digest: &str) {
    let requests = stream::iter(nodes).for_each_concurrent(CONCURRENT_REQUESTS, async |state| {
        let request = engine.post_empty(lock.add_to(route(&state.node.id, &format!("{digest}/discard"))));
        let _unreachable = with_timeout(REQUEST_TIMEOUT, request).await;
    });
    requests.await;
}

/// Installs the staged binary. It fails only if the node has refused: its restart may have cut off the response.
pub(super) async fn install(
    engine: &EngineClient,
    lock: &Lock,
    node: &str,
    digest: &str,
) -> Result<(), String> {
    let route = lock.add_to(route(node, &format!("{digest}/install")));
    match with_timeout(REQUEST_TIMEOUT, engine.post_empty(route)).await {
        Ok(_)
        | Err(Error::Connection(_) | Error::ErrorResponse { status: StatusCode::SERVICE_UNAVAILABLE, .. }) => {
            Ok(())
        }
        Err(error) => Err(reason(error)),
    }
}

/// Returns the text of an error, for a line about a node.
pub(super) fn reason(error: Error) -> String {
    if let Error::ErrorResponse { message, .. } = error { message } else { error.to_string() }
}

fn route(node: &str, rest: &str) -> Route {
    Route::new(format!("/drover/nodes/{node}/binaries/{rest}"))
}

pub(super) async fn with_timeout<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let elapsed = |_| Err(Error::Connection(format!("no response within {} s", limit.as_secs())));
    tokio::time::timeout(limit, request).await.unwrap_or_else(elapsed)
}
