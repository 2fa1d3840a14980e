//! The options that routes refer to by name: the option sets of the cluster, and the middlewares in Traefik's labels.

use std::collections::{BTreeMap, BTreeSet};

use route::{BoundSet, LabelFormat, Middleware, Reference};

use super::Reader;
use crate::{LabelError, Labels, ServiceSpec};

/// The limit of all option sets. They are part of each write of the cluster.
pub(super) const SETS_BYTES_MAX: usize = 256 << 10;
pub(super) const NAME_BYTES_MAX: usize = 64;

/// Lists of middlewares, by the reference to each.
pub type Definitions = BTreeMap<Reference, Vec<Middleware>>;

/// Returns the option sets of a cluster. One with an invalid option is absent as a whole, which closes its routes.
pub(super) fn read_sets(reader: &mut Reader<'_>) -> Definitions {
    let mut sets: BTreeMap<&str, Labels> = BTreeMap::new();
    let mut size_bytes = 0;
    for (label, text) in label::reserved(reader.labels) {
        if let Some((name, option)) = label::split_option_set(label) {
            if option != BoundSet::OPTION {
                sets.entry(name).or_default().insert(option.to_owned(), text.to_owned());
            }
            size_bytes += label.len() + text.len();
        }
    }
    if size_bytes > SETS_BYTES_MAX {
        return reader.record(Err(LabelError::OptionSetsTooLarge)).unwrap_or_default();
    }
    sets.into_iter()
        .filter_map(|(name, options)| {
            Some((Reference::Set(name.to_owned()), reader.record(parse_set(name, &options))?))
        })
        .collect()
}

/// Returns the sets that are bound to hosts. What cannot be read closes those hosts.
pub(super) fn read_bound_sets(reader: &mut Reader<'_>, sets: &Definitions) -> Vec<BoundSet> {
    let mut bound = Vec::new();
    for (label, text) in label::reserved(reader.labels) {
        let Some((name, BoundSet::OPTION)) = label::split_option_set(label) else { continue };
        let mut set = BoundSet::closed(name);
        let hosts = BoundSet::parse_hosts(text)
            .map_err(|error| LabelError::OptionSet { name: name.to_owned(), error: error.into() });
        if let Some(hosts) = reader.record(hosts) {
            set.hosts = hosts;
            if let Some(middlewares) = sets.get(&Reference::Set(name.to_owned())) {
                set.middlewares.clone_from(middlewares);
            }
        }
        bound.push(set);
    }
    bound
}

fn parse_set(name: &str, options: &Labels) -> Result<Vec<Middleware>, LabelError> {
    let is_valid = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_valid) {
        return Err(LabelError::OptionSetName { name: name.to_owned() });
    }
    route::parse_option_set(options, None)
        .map_err(|error| LabelError::OptionSet { name: name.to_owned(), error: error.into() })
}

impl ServiceSpec {
    /// Returns the middlewares that the service defines in Traefik's labels.
    pub fn middlewares(&self) -> &Definitions {
        static NONE: Definitions = Definitions::new();
        if self.endpoint.route_format != Some(LabelFormat::Traefik) {
            return &NONE;
        }
        self.labels.extensions().middlewares.get_or_init(|| {
            let defined = route::traefik_middlewares(&self.labels).into_iter();
            defined.map(|(name, middlewares)| (Reference::Middleware(name), middlewares)).collect()
        })
    }

    /// Returns the middlewares that other stacks may use, with the stack in which their references are resolved.
    pub fn shared_middlewares(&self) -> Option<(Option<&str>, &Definitions)> {
        self.endpoint.shares_middlewares.then(|| (self.stack(), self.middlewares()))
    }

    /// Returns the references in the routes and the middlewares of the service.
    pub fn references(&self) -> BTreeSet<Reference> {
        let routes = self.routes();
        let lists = routes.iter().map(|route| &route.policy.middlewares).chain(self.middlewares().values());
        let name = |middleware: &Middleware| {
            if let Middleware::Reference(name) = middleware { Some(name.clone()) } else { None }
        };
        lists.flatten().filter_map(name).collect()
    }
}
