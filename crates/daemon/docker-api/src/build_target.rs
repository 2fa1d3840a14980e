//! For whom a build runs, and on which node.
//!
//! A build consists of several connections. Each has the same headers, from which a manager derives the same node.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use builder::{BuildAccess, Refusal, Restriction};
use buildkit_server::Owner;
use engine_json::BuildTarget;
use http::request::Parts;
use http::{Extensions, HeaderMap, HeaderValue};
use model::{Node, NodeId, NodeState};
use serde::{Deserialize, Serialize};
use store::View;

use crate::access::Access;
use crate::audit::Client;
use crate::request::App;
use crate::{ApiError, Backend, Status};

/// The header with the [`BuildClient`] of a forwarded request. It is read only on the connections of managers.
const CLIENT_HEADER: &str = "x-drover-build-client";

/// The authorized client of a build.
#[derive(Serialize, Deserialize)]
pub(crate) struct BuildClient {
    owner: Owner,
    /// The stack to which its builds are restricted.
    stack: Option<String>,
    /// As from [`Client::describe`].
    pub description: (String, String),
}

impl FromRequestParts<App> for BuildClient {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, ApiError> {
        if app.access != Access::Forwarded {
            return Self::authorize(&*app.backend, &parts.headers, &parts.extensions);
        }
        let json = parts.headers.get(CLIENT_HEADER).map(HeaderValue::as_bytes).unwrap_or_default();
        serde_json::from_slice(json)
            .map_err(|error| ApiError::bad_request(format!("{CLIENT_HEADER}: {error}")))
    }
}

impl BuildClient {
    /// Returns the client of a request that was not forwarded.
    pub fn authorize(
        backend: &dyn Backend,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Result<Self, ApiError> {
        let client = extensions.get::<Arc<Client>>().ok_or(authorization::Denied::UnknownUser)?;
        let requested = header(headers, BuildTarget::STACK_HEADER);
        let is_valid = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
        if let Some(name) = requested.filter(|name| !name.chars().all(is_valid)) {
            return Err(ApiError::bad_request(format!(
                "invalid stack name {name:?}: use letters, digits, - and _"
            )));
        }
        let mut stack = None;
        if let Some(principal) = client.principal() {
            let view = backend.control().ok_or(authorization::Denied::UnknownUser)?.view();
            stack = authorization::build_stack(principal.find(&view)?, requested)?.map(str::to_owned);
        }
        Ok(Self { owner: client.owner(), stack, description: client.describe() })
    }

    pub fn owner(&self) -> Owner {
        self.owner.clone()
    }

    pub fn restriction(&self) -> Option<Restriction> {
        self.stack.clone().map(|stack| Restriction { stack, decide })
    }

    /// Returns the id and the name of the node that builds; `None` for the host that has received the request.
    pub fn node(
        &self,
        backend: &dyn Backend,
        headers: &HeaderMap,
    ) -> Result<Option<(NodeId, String)>, ApiError> {
        let requested = header(headers, BuildTarget::NODE_HEADER);
        // `run` and `push` after a plain `docker build` expect the image on this host.
        if requested.or(self.stack.as_deref()).or(header(headers, BuildTarget::STACK_HEADER)).is_none() {
            return Ok(None);
        }
        match (backend.control().map(|control| control.view()), requested) {
            (Some(view), _) => Ok(choose_node(&view, requested)?.map(|node| (node.id, node.name()))),
            (None, Some(_)) => Err(ApiError::bad_request("a build on another node needs a manager")),
            (None, None) => Ok(None),
        }
    }

    /// Returns a warning for a build of buildx, which stays on this host, if that of another client would not.
    pub fn unused_builder_warning(&self, backend: &dyn Backend, headers: &HeaderMap) -> Option<String> {
        let (node, name) = self.node(backend, headers).ok()??;
        (backend.membership().node != Some(node)).then(|| {
            format!(
                "buildx builds on this manager: to use the builder node {name}, run `drover build --stack`"
            )
        })
    }

    /// Describes the client to the node to which a manager forwards its request.
    pub fn write_header(self, manager: NodeId, headers: &mut HeaderMap) -> Result<(), ApiError> {
        let Self { owner, stack, description } = self;
        let client =
            Self { owner: Owner::Forwarded(manager.to_string(), Box::new(owner)), stack, description };
        let value = serde_json::to_vec(&client).ok().and_then(|json| HeaderValue::from_bytes(&json).ok());
        headers
            .insert(CLIENT_HEADER, value.ok_or_else(|| ApiError::bad_request("invalid name of the client"))?);
        Ok(())
    }
}

fn decide(stack: &str, access: BuildAccess<'_>) -> Result<(), Refusal> {
    authorization::authorize_build(stack, access).map_err(|denied| Refusal(Box::new(denied)))
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    str::from_utf8(headers.get(name)?.as_bytes()).ok().filter(|value| !value.is_empty())
}

/// Returns the requested node, or else the first ready builder: always the same one, which has the caches.
fn choose_node<'a>(view: &'a View, requested: Option<&str>) -> Result<Option<&'a Node>, ApiError> {
    let is_candidate = |node: &&Node| match requested {
        Some(name) => node.name() == name || node.id.to_string() == name,
        None => node.is_builder(),
    };
    let candidates = view.nodes().map(|node| &**node).filter(is_candidate);
    let best = candidates.min_by_key(|node| (node.status.state != NodeState::Ready, node.name(), node.id));
    match (best, requested) {
        (Some(node), _) if node.status.state != NodeState::Ready => Err(ApiError::new(
            Status::Unavailable,
            format!(
                "node {} is not ready to build: name another one with `stack deploy --build-node` or `build --node`",
                node.name()
            ),
        )),
        (None, Some(name)) => Err(ApiError::bad_request(format!("there is no node {name} to build on"))),
        (best, _) => Ok(best),
    }
}

#[cfg(test)]
mod tests {
    use testkit::notation;

    use super::*;

    #[test]
    fn build_runs_on_the_requested_node_or_on_a_ready_builder() {
        for (builders, requested, expected) in [
            ("", None, Some("")),
            ("a c", None, Some("c")),
            ("b c", None, Some("b")),
            ("c", Some("b"), Some("b")),
            ("a", None, None),
            ("c", Some("a"), None),
            ("c", Some("x"), None),
        ] {
            let view = notation::parse("node a down | node b | node c drain");
            let mut draft = store::Draft::new(view.clone());
            for node in view.nodes().filter(|node| builders.contains(&node.name())) {
                let mut node = Node::clone(node);
                node.spec.labels.insert(label::BUILDER.name.to_owned(), "true".to_owned());
                draft.put(node);
            }

            let chosen =
                choose_node(draft.view(), requested).map(|node| node.map(Node::name).unwrap_or_default());

            assert_eq!(chosen.ok().as_deref(), expected, "{builders} {requested:?}");
        }
    }
}
