//! The index of services by their networks, and by their DNS names on these.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{NetworkId, Service, ServiceId};

use crate::View;
use crate::table::Set;

/// A name in lower case, its network, and the stack and id of its service.
type Entry = (Arc<str>, NetworkId, Option<Arc<str>>, ServiceId);

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct NameIndex {
    attached: Set<(NetworkId, ServiceId)>,
    names: Set<Entry>,
    /// The names that occur in several stacks. The services without a stack count as one.
    repeated: Set<Arc<str>>,
}

impl NameIndex {
    pub(crate) fn update(&mut self, before: Option<&Service>, after: Option<&Service>) {
        let [before, after] = [before, after].map(|service| service.map(entries).unwrap_or_default());
        if before == after {
            return;
        }
        for entry in &before {
            self.attached.remove(&(entry.1, entry.3));
            self.names.remove(entry);
        }
        for entry in &after {
            self.attached.insert((entry.1, entry.3));
            self.names.insert(entry.clone());
        }
        let changed: BTreeSet<&Arc<str>> = before.symmetric_difference(&after).map(|it| &it.0).collect();
        for name in changed {
            match self.is_repeated(name) {
                true => self.repeated.insert(Arc::clone(name)),
                false => _ = self.repeated.remove(name),
            }
        }
    }

    fn is_repeated(&self, name: &Arc<str>) -> bool {
        let mut owners = self.owners_from(name, NetworkId::from_bits(0));
        let Some(first) = owners.next() else { return false };
        owners.any(|other| other.2 != first.2)
    }

    /// Returns the entries of a name, beginning with those on this network.
    fn owners_from<'a>(&'a self, name: &'a Arc<str>, network: NetworkId) -> impl Iterator<Item = &'a Entry> {
        let first = (Arc::clone(name), network, None, ServiceId::from_bits(0));
        self.names.starting_at(first).take_while(move |entry| entry.0 == *name)
    }
}

fn entries(service: &Service) -> BTreeSet<Entry> {
    let (spec, mut entries) = (&service.spec, BTreeSet::<Entry>::new());
    let stack = spec.stack().map(Arc::<str>::from);
    for attachment in &spec.task.networks {
        let Ok(network) = attachment.target.parse::<NetworkId>() else { continue };
        let aliases = attachment.aliases.iter().chain([&spec.task.container.hostname]);
        for name in aliases.filter(|name| model::is_host_name(name)).chain([&spec.name]) {
            entries.insert((name.to_ascii_lowercase().into(), network, stack.clone(), service.id));
        }
    }
    entries
}

impl View {
    /// Returns the services whose running spec names this network.
    pub fn services_on_network(&self, network: NetworkId) -> impl Iterator<Item = &Arc<Service>> {
        let range = (network, ServiceId::from_bits(0))..=(network, ServiceId::from_bits(u128::MAX));
        self.indexes.names.attached.range(range).filter_map(|(_, id)| self.service(*id))
    }

    /// Returns `true` if a service has a DNS name on this network that another stack has too, on any network.
    pub fn has_repeated_name(&self, network: NetworkId) -> bool {
        let index = &self.indexes.names;
        index
            .repeated
            .iter()
            .any(|name| index.owners_from(name, network).next().is_some_and(|it| it.1 == network))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Draft, samples};

    #[test]
    fn name_is_repeated_while_two_stacks_have_it() {
        let mut draft = Draft::new(View::default());
        // The number of services on the networks 1 and 2, and whether they have a repeated name.
        for (id, stack, network, alias, expected) in [
            (1, "a", 1, "db", [(1, false), (0, false)]),
            (2, "a", 1, "db", [(2, false), (0, false)]),
            (2, "b", 2, "DB", [(1, true), (1, true)]),
            (1, "a", 2, "db", [(0, false), (2, true)]),
            (2, "b", 2, "web", [(0, false), (2, false)]),
        ] {
            let mut service = samples::service(id, &format!("s{id}"));
            service.spec.labels = [(model::STACK_LABEL.to_owned(), stack.to_owned())].into_iter().collect();
            service.spec.task.networks = vec![model::NetworkAttachment {
                target: NetworkId::from_bits(network).to_string(),
                aliases: vec![alias.to_owned()],
                driver_opts: Default::default(),
            }];

            draft.put(service);

            let view = draft.view();
            let describe = |id: NetworkId| (view.services_on_network(id).count(), view.has_repeated_name(id));
            assert_eq!([1, 2].map(NetworkId::from_bits).map(describe), expected, "{id} {stack} {alias}");
        }
    }
}
