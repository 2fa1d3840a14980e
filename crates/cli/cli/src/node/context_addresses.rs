//! Removes former managers from the context in use.

use anyhow::Result;
use client::context_store::{ContextStore, StoredContext};
use client::{Context, DaemonHost, Route, percent_encode_path};
use engine_json::Node;

/// Returns the address of a node in the context. Call it before the change, after which the node may not answer.
pub(super) async fn find(context: &Context, node: &str) -> Option<String> {
    context.engine.host().context_name()?;
    let route = Route::new(format!("/nodes/{}", percent_encode_path(node)));
    let node: Node = context.engine.get(route).await.ok()?;
    let hosts = context.engine.host().managers();
    for name in [&node.status.addr, &node.description.hostname] {
        let named: Vec<&DaemonHost> =
            hosts.iter().filter(|host| host.name() == Some(name.as_str())).collect();
        if let [host] = named.as_slice() {
            return Some(host.to_string());
        }
    }
    if node.spec.role == "manager" {
        // The cluster does not know aliases and public addresses.
        for host in &hosts {
            if client::identify(host.current()).await.is_ok_and(|swarm| swarm.node_id == node.id) {
                return Some(host.to_string());
            }
        }
    }
    None
}

/// Adds the manager in use to its context, if that lacks it.
pub(super) fn add_current(context: &Context) -> Result<()> {
    let Some(name) = context.engine.host().context_name() else { return Ok(()) };
    let (store, current) = (ContextStore::of_user()?, context.engine.host().current());
    let mut stored = store.require(name)?;
    let is_current =
        |address: &String| address.parse().is_ok_and(|host: DaemonHost| host.name() == current.name());
    if !stored.addresses.iter().any(is_current) {
        stored.addresses.push(current.to_string());
        store.save(&stored)?;
    }
    Ok(())
}

/// Removes the result of [`find`]. A failure is a warning, since the node has been changed.
pub(super) fn remove(context: &mut Context, address: Option<String>) {
    let (Some(name), Some(address)) = (context.engine.host().context_name(), address) else { return };
    let line = remove_from_store(name, &address)
        .unwrap_or_else(|error| format!("warning: {address} stays in the context: {error:#}"));
    context.console.write_error_line(&line);
}

fn remove_from_store(name: &str, address: &str) -> Result<String> {
    let store = ContextStore::of_user()?;
    let stored = without(store.require(name)?, address)?;
    store.save(&stored)?;
    Ok(format!(
        "Removed {address} from context {name:?}; commands on a single node use {}",
        stored.addresses[0]
    ))
}

fn without(mut stored: StoredContext, address: &str) -> Result<StoredContext> {
    stored.addresses.retain(|other| other != address);
    anyhow::ensure!(
        !stored.addresses.is_empty(),
        "it has no other manager; run `drover context update {} ADDRESS`",
        stored.name
    );
    Ok(stored)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn context_keeps_its_last_address() {
        let addresses = vec!["ssh://a".to_owned(), "ssh://b".to_owned()];

        let stored = without(StoredContext { addresses, ..StoredContext::default() }, "ssh://a").unwrap();

        assert_eq!(stored.addresses, ["ssh://b"]);
        without(stored, "ssh://b").unwrap_err();
    }
}
