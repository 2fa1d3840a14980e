//! Requests for images that a builder node has.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use http::Uri;
use image_reference::Reference;
use model::{FormatVersion, NodeId, NodeState};
use percent_encoding::percent_decode_str;

use super::Forwarder;
use crate::request::Query;
use crate::routes::image::tagged;
use crate::{ApiError, STACK_IMAGE_PREFIX, Status};

/// Returns the complete tag of a request that a builder node may answer.
///
/// Of names outside of stacks, only pushes qualify: clients inspect those to learn whether this host needs a pull.
pub(super) fn requested_tag(method: &str, uri: &Uri) -> Option<String> {
    let rest = percent_decode_str(uri.path().strip_prefix("/images/")?).decode_utf8_lossy();
    let is_of_stack = rest.starts_with(STACK_IMAGE_PREFIX);
    let name = match (method, rest.rsplit_once('/')) {
        ("GET", Some((name, "json" | "history"))) | ("POST", Some((name, "tag"))) if is_of_stack => {
            name.to_owned()
        }
        ("DELETE", _) if is_of_stack => rest.to_string(),
        ("POST", Some((name, "push"))) => match Query::from_uri(uri).ok()?.text("tag") {
            "" => return None,
            tag => tagged(name, tag),
        },
        _ => return None,
    };
    let reference = Reference::parse_normalized(&name).ok().filter(|it| it.digest().is_none())?;
    Some(format!("{}:{}", reference.name(), reference.tag().unwrap_or("latest")))
}

impl Forwarder {
    /// Forwards a request to the builder node that has the image of a tag, or else returns it.
    pub(super) async fn forward_to_image(&self, tag: &str, request: Request) -> Result<Response, Request> {
        let Some((node, name)) = self.find_builder(tag).await else { return Err(request) };
        Ok(self.send(node, request).await.unwrap_or_else(|error| {
            ApiError::new(Status::Unavailable, format!("the image is on node {name}: {}", error.message))
                .into_response()
        }))
    }

    /// Returns a ready builder node that has the image of a tag, unless this host has it too.
    async fn find_builder(&self, tag: &str) -> Option<(NodeId, String)> {
        let (control, own) = (self.backend.control()?, self.backend.membership().node?);
        let view = control.view();
        if view.format() < FormatVersion::V5 || !view.nodes().any(|node| node.is_builder()) {
            return None;
        }
        // A follower may not have applied the last build yet.
        let view = control.proposer().read_linearizable().await.ok()?;
        let target = view.image_tag(tag)?.targets.last().filter(|target| !target.nodes.contains(&own))?;
        let mut nodes = target.nodes.iter().filter_map(|id| view.node(*id));
        let node = nodes.find(|node| node.is_builder() && node.status.state == NodeState::Ready)?;
        Some((node.id, node.name()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pushes_and_tags_of_stacks_are_forwarded() {
        let own = Some("localhost:5000/stacks/a/b:latest");
        for (method, path, expected) in [
            ("GET", "localhost:5000/stacks/a/b/json", own),
            ("POST", "localhost%3A5000/stacks/a/b/tag?repo=c&tag=2", own),
            ("DELETE", "localhost:5000/stacks/a/b", own),
            ("POST", "shop/push?tag=1", Some("docker.io/library/shop:1")),
            ("POST", "shop/push", None),
            ("GET", "shop/json", None),
            ("DELETE", "shop", None),
        ] {
            let uri: Uri = format!("/images/{path}").parse().unwrap();

            assert_eq!(requested_tag(method, &uri).as_deref(), expected, "{path}");
        }
    }
}
