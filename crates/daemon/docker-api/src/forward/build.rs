//! The requests of builds that run on another node.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use engine_json::BuildTarget;
use model::NodeId;

use super::Forwarder;
use crate::build_target::BuildClient;
use crate::{ApiError, Status};

/// Returns `true` for the connections of a build, and for requests about its result that name its node.
pub(super) fn is_part_of_build(request: &Request) -> bool {
    let (method, path) = (request.method().as_str(), request.uri().path());
    match (method, path.strip_prefix("/images/").and_then(|rest| rest.rsplit_once('/'))) {
        ("GET", Some((_, "json"))) | ("POST", Some((_, "tag" | "push"))) => {
            request.headers().contains_key(BuildTarget::NODE_HEADER)
        }
        _ => method == "POST" && matches!(path, "/build" | "/build/cancel" | "/grpc" | "/session"),
    }
}

impl Forwarder {
    /// Forwards a request to the node that builds, or returns it if that is this host.
    pub(super) async fn forward_build(&self, mut request: Request) -> Result<Response, Request> {
        let (node, name) = match self.prepare_build(&mut request) {
            Ok(Some(node)) => node,
            Ok(None) => return Err(request),
            Err(error) => return Ok(error.into_response()),
        };
        Ok(self.send(node, request).await.unwrap_or_else(|error| {
            ApiError::new(Status::Unavailable, format!("build on node {name}: {}", error.message))
                .into_response()
        }))
    }

    fn prepare_build(&self, request: &mut Request) -> Result<Option<(NodeId, String)>, ApiError> {
        let client = BuildClient::authorize(&*self.backend, request.headers(), request.extensions())?;
        match (client.node(&*self.backend, request.headers())?, self.backend.membership().node) {
            (Some((node, name)), Some(own)) if node != own => {
                client.write_header(own, request.headers_mut())?;
                Ok(Some((node, name)))
            }
            (_, _) => Ok(None),
        }
    }
}
