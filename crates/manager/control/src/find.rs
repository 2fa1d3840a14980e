//! Lookup of objects by id, name or id prefix, in this order, as in Docker.

use std::fmt::Display;
use std::sync::Arc;

use model::{Network, Node, NodeState, Secret, SecretKind, Service, Task};
use store::View;

use crate::{Error, error::ErrorKind};

/// Returns the service with this id, name or id prefix.
pub fn service<'a>(view: &'a View, text: &str) -> Result<&'a Arc<Service>, Error> {
    if let Some(found) = text.parse().ok().and_then(|id| view.service(id)) {
        return Ok(found);
    }
    if let Some(found) = view.service_by_name(text) {
        return Ok(found);
    }
    find_by_prefix("service", text, view.services(), |service| service.id)
}

/// Returns the node with this id, hostname or id prefix. Of several nodes with a name, those that are down and the former
/// entries of a host that has joined again do not count.
pub fn node<'a>(view: &'a View, text: &str) -> Result<&'a Arc<Node>, Error> {
    if let Some(found) = text.parse().ok().and_then(|id| view.node(id)) {
        return Ok(found);
    }
    let named = |node: &&Arc<Node>| {
        node.spec.name == text
            || node.description.as_ref().is_some_and(|description| description.hostname == text)
    };
    let mut nodes: Vec<&Arc<Node>> = view.nodes().filter(named).collect();
    let is_up = |node: &&Arc<Node>| node.status.state != NodeState::Down;
    if nodes.iter().any(is_up) {
        nodes.retain(is_up);
    }
    let is_current = |node: &&Arc<Node>| !nodes.iter().any(|other| node.has_rejoined_as(other));
    match nodes.iter().copied().filter(is_current).collect::<Vec<_>>()[..] {
        [] => find_by_prefix("node", text, view.nodes(), |node| node.id),
        [only] => Ok(only),
        ref candidates => Err(ambiguous("node", text, candidates.len())),
    }
}

/// Returns the task with this id or id prefix.
pub fn task<'a>(view: &'a View, text: &str) -> Result<&'a Arc<Task>, Error> {
    if let Some(found) = text.parse().ok().and_then(|id| view.task(id)) {
        return Ok(found);
    }
    find_by_prefix("task", text, view.tasks(), |task| task.id)
}

/// Returns the network with this id, name or id prefix.
pub fn network<'a>(view: &'a View, text: &str) -> Result<&'a Arc<Network>, Error> {
    if let Some(found) = text.parse().ok().and_then(|id| view.network(id)) {
        return Ok(found);
    }
    if let Some(found) = view.network_by_name(text) {
        return Ok(found);
    }
    find_by_prefix("network", text, view.networks(), |network| network.id)
}

/// Returns the secret or config with this id, name or id prefix.
pub fn secret<'a>(view: &'a View, kind: SecretKind, text: &str) -> Result<&'a Arc<Secret>, Error> {
    let by_id = text.parse().ok().and_then(|id| view.secret(id)).filter(|secret| secret.kind == kind);
    if let Some(found) = by_id.or_else(|| view.secret_by_name(kind, text)) {
        return Ok(found);
    }
    let all = view.secrets().filter(|secret| secret.kind == kind);
    find_by_prefix(kind.as_str(), text, all, |secret| secret.id)
}

fn find_by_prefix<'a, T, I: Display>(
    kind: &str,
    text: &str,
    all: impl Iterator<Item = &'a Arc<T>>,
    id: impl Fn(&T) -> I,
) -> Result<&'a Arc<T>, Error> {
    let found: Vec<&Arc<T>> =
        all.filter(|object| !text.is_empty() && id(object).to_string().starts_with(text)).collect();
    match found[..] {
        [] => Err(Error::not_found(kind, text)),
        [only] => Ok(only),
        ref candidates => Err(ambiguous(kind, text, candidates.len())),
    }
}

fn ambiguous(kind: &str, text: &str, matches: usize) -> Error {
    Error::new(ErrorKind::Invalid, format!("{kind} {text} is ambiguous ({matches} matches found)"))
}
