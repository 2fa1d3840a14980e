//! Conversion of `links` to network aliases of the linked services.

use std::collections::{BTreeMap, BTreeSet};

use super::{Namespace, network};
use crate::location::Diagnostics;
use crate::stack::Service;
use crate::yaml::Map;

/// The aliases that links add, by service and network.
#[derive(Default)]
pub(super) struct LinkAliases(BTreeMap<(String, String), BTreeSet<String>>);

impl LinkAliases {
    /// Adds the aliases by which other services link to a service.
    pub(super) fn add_to(&self, key: &str, service: &mut Service) {
        for attachment in &mut service.spec.task_template.networks {
            let aliases = self.0.get(&(key.to_owned(), attachment.target.clone()));
            attachment.aliases.extend(aliases.into_iter().flatten().cloned());
        }
    }
}

/// Returns the aliases for the links of all services, and records a warning for each link that cannot work.
pub(super) fn aliases(
    services: &Map,
    namespace: &Namespace<'_>,
    diagnostics: &mut Diagnostics,
) -> LinkAliases {
    let mut networks: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    // The services that answer to a name, by network and name.
    let mut owners: BTreeMap<(String, String), BTreeSet<&str>> = BTreeMap::new();
    for (key, entry) in services {
        let own_networks = networks.entry(key).or_default();
        // Errors are reported when the service is converted.
        for attachment in network::attachments(key, &entry.node, namespace).unwrap_or_default() {
            if !network::NODE_NETWORKS.contains(&attachment.target.as_str()) {
                own_networks.insert(attachment.target.clone());
            }
            for alias in attachment.aliases {
                owners.entry((attachment.target.clone(), alias)).or_default().insert(key);
            }
        }
    }
    let mut aliases = LinkAliases::default();
    for (key, entry) in services {
        for link in entry.node.items_of("links") {
            let text = link.as_text().unwrap_or_default();
            let (target, alias) = text.split_once(':').unwrap_or((text, text));
            let mut warn =
                |reason: String| diagnostics.warn(link.problem(format!("the link has no effect: {reason}")));
            let Some((&target, target_networks)) = networks.get_key_value(target) else {
                warn(format!("there is no service `{target}`"));
                continue;
            };
            if !model::is_host_name(alias) {
                warn(format!("{alias:?} is not a host name"));
                continue;
            }
            if networks[key.as_str()].is_disjoint(target_networks) {
                warn(format!("`{key}` and `{target}` share no network"));
            }
            for network in networks[key.as_str()].intersection(target_networks) {
                let owners = owners.entry((network.clone(), alias.to_owned())).or_default();
                match owners.first() {
                    _ if owners.contains(target) => {}
                    // All services of a network see an alias, so that it would mix the tasks of two services.
                    Some(owner) => warn(format!("on their network, `{alias}` is a name of `{owner}`")),
                    None => {
                        owners.insert(target);
                        aliases
                            .0
                            .entry((target.to_owned(), network.clone()))
                            .or_default()
                            .insert(alias.to_owned());
                    }
                }
            }
        }
    }
    aliases
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    #[test]
    fn service_can_omit_its_name_on_one_network() {
        let file = "services:
  a: {image: x, networks: {one: {use_service_name_alias: false}, two: }}
  b: {image: x, networks: [one], links: ['a:other']}
networks: {one: , two: }";

        let stack = stack(&[("compose.yaml", file)]).unwrap();

        let networks = &stack.services[0].spec.task_template.networks;
        assert_eq!(networks[0].aliases, ["other"]);
        assert_eq!(networks[1].aliases, ["a"]);
    }

    #[test]
    fn links_become_aliases_on_shared_networks() {
        let file = "services:
  a: {image: x, networks: [one], links: [db, 'db:sql', 'db:far', 'far:f', 'no:n', 'db:a b']}
  b: {image: x, networks: [one], links: ['db:sql', 'a:sql']}
  db: {image: x, networks: [one, two]}
  far: {image: x, networks: [two]}
networks: {one: , two: }";

        let stack = stack(&[("compose.yaml", file)]).unwrap();

        let networks = &stack.services[2].spec.task_template.networks;
        let aliases: Vec<String> = networks.iter().map(|network| network.aliases.join(" ")).collect();
        assert_eq!(aliases, ["db far sql", "db"]);
        let warnings: Vec<&str> = stack
            .warnings
            .iter()
            .map(|warning| warning.what.trim_start_matches("the link has no effect: "))
            .collect();
        assert_eq!(
            warnings,
            [
                "`a` and `far` share no network",
                "there is no service `no`",
                "\"a b\" is not a host name",
                "on their network, `sql` is a name of `db`"
            ]
        );
    }
}
