//! The requests of builds that run on another node.
//!
//! That node assigns no tags. This one copies the image and tags it before the client learns of the success, so that
//! commands on images are never forwarded.

use std::io;

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use engine_json::{BuildTarget, Progress};
use futures_util::{StreamExt, TryStreamExt, stream};
use model::NodeId;
use tokio::io::AsyncBufReadExt;
use tokio_util::io::StreamReader;

use super::Forwarder;
use crate::backend::ProgressStream;
use crate::build_target::BuildClient;
use crate::request::Query;
use crate::routes::build::forwarded_build;
use crate::{ApiError, Status, respond};

/// Returns `true` for the connections of a build that name its node, and for a build that has only one connection.
///
/// Any other session may belong to a build of `/grpc`. That runs on this host, which would not see its result otherwise.
pub(super) fn may_be_forwarded(request: &Request) -> bool {
    let names_node = || request.headers().contains_key(BuildTarget::NODE_HEADER);
    let is_single = |query: Query| query.text("session").is_empty() && query.text("buildid").is_empty();
    match (request.method().as_str(), request.uri().path()) {
        ("POST", "/build") => names_node() || Query::from_uri(request.uri()).is_ok_and(is_single),
        ("POST", "/build/cancel" | "/grpc" | "/session") => names_node(),
        _ => false,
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
        Ok(self.send_build(node, name, request).await.into_response())
    }

    async fn send_build(&self, node: NodeId, name: String, request: Request) -> Result<Response, ApiError> {
        let build = match request.uri().path() {
            "/build" => Some(forwarded_build(&Query::from_uri(request.uri())?, name.clone())?),
            "/grpc" => {
                return Err(ApiError::not_supported(
                    "buildx cannot build on another node: remove the header X-Drover-Build-Node, or use `drover build --node`",
                ));
            }
            _ => None,
        };
        let response = self.send(node, request).await.map_err(|error| {
            ApiError::new(Status::Unavailable, format!("build on node {name}: {}", error.message))
        })?;
        let Some(build) = build.filter(|_| response.status().is_success()) else { return Ok(response) };
        let (parts, body) = response.into_parts();
        let records = self.backend.complete_build(build, read_records(body, name));
        Ok(Response::from_parts(parts, respond::progress(records).into_body()))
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

/// Decodes the output of a build. If it is interrupted or invalid, the last record is an error.
fn read_records(body: Body, node_name: String) -> ProgressStream {
    let lines = StreamReader::new(body.into_data_stream().map_err(io::Error::other)).lines();
    let records = stream::try_unfold(lines, |mut lines| async move {
        let Some(line) = lines.next_line().await? else { return Ok(None) };
        Ok::<_, io::Error>(Some((serde_json::from_str::<Progress>(&line)?, lines)))
    });
    records
        .map(move |record| {
            record.unwrap_or_else(|error| Progress::error(format!("build on node {node_name}: {error}")))
        })
        .boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_of_a_build_reach_the_same_node() {
        // Without and with the header of the node.
        for (uri, expected) in [
            ("/build?t=a", [true, true]),
            ("/build?session=a", [false, true]),
            ("/build?buildid=a", [false, true]),
            ("/build/cancel?id=a", [false, true]),
            ("/session", [false, true]),
            ("/grpc", [false, true]),
            ("/images/a/tag", [false, false]),
            ("/images/a/push", [false, false]),
        ] {
            let results = [BuildTarget::STACK_HEADER, BuildTarget::NODE_HEADER].map(|header| {
                may_be_forwarded(&http::Request::post(uri).header(header, "a").body(Body::empty()).unwrap())
            });

            assert_eq!(results, expected, "{uri}");
        }
    }

    #[tokio::test]
    async fn interrupted_output_ends_with_an_error() {
        let body = Body::from("{\"stream\":\"a\"}\r\n{\"aux\":");

        let records: Vec<Progress> = read_records(body, "w1".to_owned()).collect().await;

        assert_eq!((records.len(), &records[0]), (2, &Progress::stream("a")));
        assert!(records[1].error.starts_with("build on node w1: "));
    }
}
