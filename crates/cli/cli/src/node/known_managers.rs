//! The credentials and contexts that may know no other manager than one that leaves.

use std::time::SystemTime;

use client::context_store::{ContextStore, StoredContext};
use client::{Context, DaemonHost, Route};
use engine_json::{Node, Swarm, User};

/// A manager that leaves, and the nodes of its cluster.
struct LeavingManager<'a> {
    node: &'a Node,
    /// Its address in the context in use, which may be an alias or a public address.
    address: Option<&'a str>,
    nodes: &'a [Node],
}

/// Returns a warning for each user and each other context that the demotion of a node may lock out.
pub(super) async fn warnings(
    context: &Context,
    node: &Node,
    address: Option<&str>,
) -> anyhow::Result<Vec<String>> {
    let nodes: Vec<Node> = context.engine.get(Route::new("/nodes")).await?;
    let users: Vec<User> = context.engine.get(Route::new("/drover/users")).await?;
    let swarm: Swarm = context.engine.get(Route::new("/swarm")).await?;
    // A computer without a home directory has no contexts.
    let mut contexts = ContextStore::of_user().map_or(Ok(Vec::new()), |store| store.list())?;
    contexts.retain(|stored| {
        Some(stored.name.as_str()) != context.engine.host().context_name()
            && stored.cluster_id.as_ref().is_none_or(|id| *id == swarm.id)
    });
    let manager = LeavingManager { node, address, nodes: &nodes };
    let users = users.iter().filter_map(|user| manager.user_warning(user));
    Ok(users.chain(contexts.iter().filter_map(|stored| manager.context_warning(stored))).collect())
}

/// Returns the host name or IP address in the address of a daemon.
fn host_name(address: &str) -> Option<String> {
    let host: DaemonHost = address.parse().or_else(|_| format!("tcp://{address}").parse()).ok()?;
    host.name().map(str::to_owned)
}

fn is_address_of(node: &Node, address: &str) -> bool {
    host_name(address).is_some_and(|name| name == node.status.addr || name == node.description.hostname)
}

impl LeavingManager<'_> {
    fn has_address(&self, address: &str) -> bool {
        is_address_of(self.node, address)
            || self
                .address
                .is_some_and(|own| host_name(own).is_some() && host_name(own) == host_name(address))
    }

    fn other_managers(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|other| other.id != self.node.id && other.manager_status.is_some())
    }

    /// A bundle has the addresses that were given, or else those of the managers at its time, which are not stored.
    fn user_warning(&self, user: &User) -> Option<String> {
        let User { name, addresses, created_at, .. } = user;
        if self.other_managers().any(|other| addresses.iter().any(|address| is_address_of(other, address))) {
            return None;
        }
        let (is_certain, flag) = if addresses.is_empty() {
            let is_later = |other: &Node| SystemTime::from(other.created_at) > SystemTime::from(*created_at);
            (self.other_managers().all(is_later), "")
        } else {
            (addresses.iter().all(|address| self.has_address(address)), " --address MANAGER")
        };
        let verb = if is_certain { "know" } else { "may know" };
        Some(format!(
            "the credentials of user {name} {verb} only this manager; after its demotion, issue new ones with \
             `drover user renew {name} --bundle{flag}`"
        ))
    }

    fn context_warning(&self, StoredContext { name, addresses, .. }: &StoredContext) -> Option<String> {
        (!addresses.is_empty() && addresses.iter().all(|address| self.has_address(address))).then(|| {
            format!("context {name} knows only this manager; run `drover context update {name} ADDRESS`")
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    /// Returns the managers m1, which has joined in 2020, and m2, which has joined in 2022.
    fn managers() -> [Node; 2] {
        [(1, 2020), (2, 2022)].map(|(number, year)| {
            from_value(json!({
                "ID": format!("n{number}"),
                "CreatedAt": format!("{year}-01-01T00:00:00Z"),
                "Description": {"Hostname": format!("m{number}")},
                "Status": {"Addr": format!("192.0.2.{number}")},
                "ManagerStatus": {"Reachability": "reachable"},
            }))
            .unwrap()
        })
    }

    #[test]
    fn user_is_named_unless_the_bundle_has_another_manager() {
        let nodes = managers();
        let manager = LeavingManager { node: &nodes[0], address: Some("ssh://me@a.test"), nodes: &nodes };
        for (addresses, year, expected) in [
            (&[][..], 2021, Some("ci know only")),
            (&[], 2023, Some("ci may know only")),
            (&["192.0.2.1:2376", "a.test:2376"], 2023, Some("ci know only")),
            (&["m1:2376", "b.test:2376"], 2023, Some("ci may know only")),
            (&["m1:2376", "192.0.2.2:2376"], 2021, None),
        ] {
            let user =
                json!({"Name": "ci", "Addresses": addresses, "CreatedAt": format!("{year}-01-01T00:00:00Z")});

            let warning = manager.user_warning(&from_value(user).unwrap());

            assert_eq!(warning.is_some(), expected.is_some(), "{addresses:?}");
            assert!(
                warning.unwrap_or_default().contains(expected.unwrap_or_default()),
                "{addresses:?} {year}"
            );
        }
    }

    #[test]
    fn context_is_named_if_all_its_addresses_are_those_of_the_manager() {
        let nodes = managers();
        let manager = LeavingManager { node: &nodes[0], address: None, nodes: &nodes };
        for (addresses, is_named) in [
            ("ssh://me@m1 tcp://192.0.2.1:2376", true),
            ("ssh://m1 ssh://m2", false),
            ("unix:///run/docker.sock", false),
        ] {
            let addresses = addresses.split(' ').map(str::to_owned).collect();

            let warning = manager.context_warning(&StoredContext { addresses, ..StoredContext::default() });

            assert_eq!(warning.is_some(), is_named, "{warning:?}");
        }
    }
}
