//! The DNS names that a service may have on a network that it shares with other stacks.

use std::collections::BTreeSet;

use model::{NetworkAttachment, ServiceSpec};

use crate::scope::Scope;
use crate::{Denied, network, refuse};

/// Refuses a new name that would answer the lookups of other stacks: for a public domain, or for one of their services.
pub(crate) fn check(
    scope: Scope<'_>,
    spec: &ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<(), Denied> {
    for attachment in spec.task.networks.iter().filter(|_| scope.is_restricted()) {
        let Some(network) = network::find(scope.view, &attachment.target) else { continue };
        let present = current.map(|current| names_on(current, &attachment.target)).unwrap_or_default();
        let added = &names_on(spec, &attachment.target) - &present;
        if scope.includes(&network.spec.labels) || added.is_empty() {
            continue;
        }
        let shared = &network.spec.name;
        if let Some(name) = added.iter().find(|name| name.contains('.')) {
            return refuse(format!("has the domain {name} as an alias on the shared network {shared}"));
        }
        attachment
            .aliases
            .iter()
            .filter(|alias| !is_short_name(spec, alias))
            .try_for_each(|alias| scope.check_name("alias", alias, &spec.labels))?;
        if let Some((name, owner)) = find_conflict(scope, attachment, &added) {
            return refuse(format!(
                "has the name {name} on the shared network {shared}, where it would get the requests for the service \
                 {owner}: rename the service or its alias"
            ));
        }
    }
    Ok(())
}

/// Returns `true` for the alias that `stack deploy` gives each service.
fn is_short_name(spec: &ServiceSpec, alias: &str) -> bool {
    spec.name.strip_suffix(alias).is_some_and(|prefix| prefix.ends_with('_'))
}

/// Returns a name that other stacks' clients on this network resolve already, on any of their networks.
fn find_conflict<'a>(
    scope: Scope<'a>,
    attachment: &NetworkAttachment,
    added: &BTreeSet<String>,
) -> Option<(String, &'a str)> {
    let others =
        || scope.view.services().map(|other| &other.spec).filter(|other| !scope.includes(&other.labels));
    let clients =
        others().filter(|other| other.task.networks.iter().any(|it| it.target == attachment.target));
    let visible: BTreeSet<&String> =
        clients.flat_map(|client| &client.task.networks).map(|it| &it.target).collect();
    others().find_map(|other| {
        let networks = other.task.networks.iter().filter(|it| visible.contains(&it.target));
        let name = networks.flat_map(|it| names_on(other, &it.target)).find(|name| added.contains(name))?;
        Some((name, other.name.as_str()))
    })
}

/// Returns the names of a service on a network, in lower case.
fn names_on(spec: &ServiceSpec, target: &str) -> BTreeSet<String> {
    let attachments = spec.task.networks.iter().filter(|attachment| attachment.target == target);
    let names = attachments.flat_map(|attachment| attachment.aliases.iter().chain([&spec.name]));
    names.map(|name| name.to_ascii_lowercase()).collect()
}
