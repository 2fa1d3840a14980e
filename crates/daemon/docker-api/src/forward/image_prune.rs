//! Pruning of the images of all nodes.

use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use engine_json::ImagesPruned;
use futures_util::future::join_all;
use http::StatusCode;
use http::request::Parts;
use http_body_util::BodyExt;
use model::{Node, NodeState};
use serde_json::Value;
use store::View;

use super::Forwarder;
use crate::respond;
use crate::{ApiError, Status};

/// The time that a node has to delete its layers.
const NODE_TIMEOUT: Duration = Duration::from_secs(10 * 60);

impl Forwarder {
    /// Prunes all nodes that are up. A failure on one fails the request, as the docker client shows no warnings.
    pub(super) async fn prune_images(&self, view: View, request: Parts) -> Response {
        let results = join_all(view.nodes().map(|node| self.prune_node(node, request.clone()))).await;
        let (mut total, mut failures) = (ImagesPruned::default(), Vec::new());
        for (node, result) in view.nodes().zip(results) {
            let with_name = |text: String| format!("node {}: {text}", node.name());
            match result {
                Ok(ImagesPruned { images_deleted, space_reclaimed, warnings }) => {
                    total.images_deleted.extend(images_deleted);
                    total.space_reclaimed = total.space_reclaimed.saturating_add(space_reclaimed);
                    total.warnings.extend(warnings.into_iter().map(with_name));
                }
                Err(error) if error.status == Status::BadRequest => return error.into_response(),
                Err(error) => failures.push(with_name(error.message)),
            }
        }
        if failures.is_empty() {
            return respond::ok(&total);
        }
        let message = format!("images were pruned, except on {}", failures.join("; "));
        ApiError::new(Status::Unavailable, message).into_response()
    }

    async fn prune_node(&self, node: &Node, request: Parts) -> Result<ImagesPruned, ApiError> {
        if node.status.state == NodeState::Down {
            return Ok(ImagesPruned {
                warnings: vec!["it is down, and was left out".to_owned()],
                ..ImagesPruned::default()
            });
        }
        let answer = tokio::time::timeout(
            NODE_TIMEOUT,
            self.ask(node.id, Request::from_parts(request, Body::empty())),
        );
        let (parts, body) =
            answer.await.map_err(|_elapsed| ApiError::internal("no answer in time"))??.into_parts();
        let body = body.collect().await.map_err(|error| ApiError::internal(error.to_string()))?.to_bytes();
        let invalid = |error| ApiError::internal(format!("its response is invalid: {error}"));
        if parts.status.is_success() {
            return serde_json::from_slice(&body).map_err(invalid);
        }
        let error: Value = serde_json::from_slice(&body).map_err(invalid)?;
        let status =
            if parts.status == StatusCode::BAD_REQUEST { Status::BadRequest } else { Status::Internal };
        Err(ApiError::new(status, error["message"].as_str().unwrap_or_default()))
    }
}
