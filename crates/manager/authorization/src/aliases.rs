//! The DNS names that a service may have on a network that it shares with other stacks.

use std::collections::BTreeSet;

use model::{GrantKind, NetworkAttachment, ServiceSpec};

use crate::scope::Scope;
use crate::{Denied, grants, network, placeholders, refuse};

/// Refuses a new name that would answer the lookups of other stacks: for a public domain, or for one of their services or a standalone container.
pub(crate) fn check(
    scope: Scope<'_>,
    spec: &ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<(), Denied> {
    for attachment in spec.task.networks.iter().filter(|_| scope.is_restricted()) {
        let Some(network) = network::find(scope.view, &attachment.target) else { continue };
        let present = current.map(|current| names_on(current, &attachment.target)).unwrap_or_default();
        let mut added = &names_on(spec, &attachment.target) - &present;
        if scope.includes(&network.spec.labels) || added.is_empty() {
            continue;
        }
        let shared = &network.spec.name;
        let aliases = attachment.aliases.iter().chain([&spec.task.container.hostname]);
        for alias in aliases.filter(|alias| added.contains(&alias.to_ascii_lowercase())) {
            check_alias(scope, spec, alias, shared)?;
        }
        added.retain(|name| !scope.user.has_grant(GrantKind::Alias, name));
        if let Some((name, owner)) = find_conflict(scope, attachment, &added) {
            return refuse(format!(
                "has the name {name} on the shared network {shared}, where it would get the requests for the \
                 {owner}: change its name, alias or host name{}",
                grants::hint(GrantKind::Alias, &name)
            ));
        }
    }
    Ok(())
}

fn check_alias(scope: Scope<'_>, spec: &ServiceSpec, alias: &str, network: &str) -> Result<(), Denied> {
    let kind = "alias or host name";
    if alias.contains("{{") {
        placeholders::check(kind, alias)?;
        let kind = &format!("template {alias} on the shared network {network}, and thus the prefix");
        scope.check_prefix(kind, &placeholders::fixed_prefix(alias, &spec.name), &spec.labels)
    } else if alias.contains('.') {
        refuse(format!("has the domain {alias} as an alias or host name on the shared network {network}"))
    } else if is_short_name(spec, alias) {
        scope.check_unclaimed(kind, alias, "")
    } else {
        scope.check_name(kind, alias, &spec.labels)
    }
}

/// Returns `true` for the alias that `stack deploy` gives each service.
fn is_short_name(spec: &ServiceSpec, alias: &str) -> bool {
    spec.name.strip_suffix(alias).is_some_and(|prefix| prefix.ends_with('_'))
}

/// Returns a name that other stacks' clients on this network resolve already, on any of their networks, and its owner.
fn find_conflict(
    scope: Scope<'_>,
    attachment: &NetworkAttachment,
    added: &BTreeSet<String>,
) -> Option<(String, String)> {
    let others = || {
        scope
            .view
            .services()
            .flat_map(|other| other.active_specs())
            .filter(|other| !scope.includes(&other.labels))
    };
    let clients =
        others().filter(|other| other.task.networks.iter().any(|it| it.target == attachment.target));
    let mut visible: BTreeSet<&String> =
        clients.flat_map(|client| &client.task.networks).map(|it| &it.target).collect();
    visible.insert(&attachment.target);
    let of_service = others().find_map(|other| {
        let networks = other.task.networks.iter().filter(|it| visible.contains(&it.target));
        let mut names = networks.flat_map(|it| names_on(other, &it.target));
        let name = names.find(|name| added.contains(name) && !name.contains("{{"))?;
        Some((name, format!("service {}", other.name)))
    });
    of_service.or_else(|| {
        let networks = visible.iter().filter_map(|target| network::find(scope.view, target));
        networks.flat_map(|network| &network.attachments).find_map(|container| {
            let name = container
                .names
                .iter()
                .map(|name| name.to_ascii_lowercase())
                .find(|name| added.contains(name))?;
            Some((name, format!("container {}", container.names.first()?)))
        })
    })
}

/// Returns the names of a service on a network, in lower case.
fn names_on(spec: &ServiceSpec, target: &str) -> BTreeSet<String> {
    let attachments = spec.task.networks.iter().filter(|attachment| attachment.target == target);
    let own = [&spec.name, &spec.task.container.hostname];
    let names = attachments.flat_map(|attachment| attachment.aliases.iter().chain(own));
    names.filter(|name| !name.is_empty()).map(|name| name.to_ascii_lowercase()).collect()
}
