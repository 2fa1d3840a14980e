//! Option sets that are bound to hosts. They apply once a route is selected, and have no effect on the selection.

use serde::{Deserialize, Serialize};

use crate::{Error, Host, Middleware, Reason, Reference, Route, url, values};

const HOSTS_MAX: usize = 100;

/// An option set that applies to all requests for some hosts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundSet {
    pub name: String,
    pub hosts: Vec<Host>,
    pub middlewares: Vec<Middleware>,
}

impl BoundSet {
    /// The option of a set that binds it.
    pub const OPTION: &str = "hosts";

    pub fn parse_hosts(text: &str) -> Result<Vec<Host>, Error> {
        values::bounded_list(values::words(text), HOSTS_MAX, |word| url::host(word).map_err(Reason::from))
            .map_err(|reason| Error::new(Self::OPTION, reason))
    }

    /// Returns a set that closes all hosts, in the place of one that cannot be read.
    pub fn closed(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            hosts: vec![Host(Host::ANY.to_owned())],
            middlewares: vec![Middleware::Reference(Reference::Set(name.to_owned()))],
        }
    }

    /// Returns `true` if it applies to all names of a pattern.
    pub fn covers(&self, host: &Host) -> bool {
        self.hosts.iter().any(|it| it.includes(host.as_str()))
    }

    /// Returns `true` if it applies to some name of a pattern.
    pub fn overlaps(&self, host: &Host) -> bool {
        self.hosts.iter().any(|it| it.overlaps(host))
    }
}

impl Route {
    /// Returns the hosts of the route that differ in their bound sets: the most specific first, and its own last.
    pub fn distinct_hosts(&self) -> Vec<&Host> {
        let bound = self.bound_sets.iter().flat_map(|set| &set.hosts);
        let mut hosts: Vec<&Host> =
            bound.filter(|it| **it != self.host && self.host.includes(it.as_str())).collect();
        hosts.sort_by_key(|it| (it.is_wildcard(), *it));
        hosts.dedup();
        hosts.push(&self.host);
        hosts
    }

    /// Returns the route with the policy that is in effect for one of these hosts. The bound sets come first, so that no
    /// option of the route can change what they see.
    pub fn on_host(&self, host: &Host) -> Self {
        let mut route = self.clone();
        let own = std::mem::take(&mut route.policy.middlewares);
        let mut sets = std::mem::take(&mut route.bound_sets);
        sets.retain(|set| set.covers(host));
        let bound = sets.iter().flat_map(|set| &set.middlewares);
        let bound: Vec<Middleware> =
            bound.filter(|it| **it != Middleware::AllowDotSegments).cloned().collect();
        route.policy.middlewares = if own.starts_with(&bound) { own } else { [bound, own].concat() };
        if let Some(set) = sets.first()
            && route.policy.check_limits().is_err()
        {
            route.policy.middlewares = BoundSet::closed(&set.name).middlewares;
        }
        route
    }
}
