//! Replaces the references in the routes of a service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Definitions, SecretData, ServiceSpec};
use route::{BoundSet, Host, MIDDLEWARES_MAX, Middleware, Policy, Reference, Route};
use store::View;

use crate::lookup::{Lookup, Unresolved};

/// The limit of the definitions that one service uses, which are sent to each node.
const DEFINITIONS_BYTES_MAX: usize = 1 << 20;
/// The limit of their copies in its routes.
const COPIES_BYTES_MAX: usize = 16 << 20;
/// Precedes the bound sets in an assignment. Compact JSON has no such byte.
const SEPARATOR: u8 = b'\n';

/// The meaning of the references in the routes of one service.
#[derive(Debug, Default)]
pub struct Resolution {
    definitions: Definitions,
    failures: BTreeMap<Reference, Unresolved>,
    /// The sets that are bound to hosts of the routes.
    bound_sets: Vec<BoundSet>,
}

/// Returns the routes of a service as nodes serve them.
pub fn routes(view: &View, spec: &ServiceSpec) -> Arc<[Route]> {
    let resolution = Resolution::of(view, spec);
    if resolution.is_empty() { spec.routes() } else { resolution.apply(&spec.routes()).into() }
}

/// Returns the routes that result from the [encoded](Resolution::encode) definitions. If this release cannot read them,
/// the routes with references are closed, and all routes if it cannot read the bound sets.
pub fn assigned_routes(routes: &[Route], definitions: &SecretData) -> Vec<Route> {
    let mut parts = definitions.0.splitn(2, |byte| *byte == SEPARATOR);
    let decoded: Vec<_> = serde_json::from_slice(parts.next().unwrap_or_default()).unwrap_or_default();
    let bound_sets: Vec<BoundSet> = parts.next().map_or_else(Vec::new, |json| {
        serde_json::from_slice(json).unwrap_or_else(|_| vec![BoundSet::closed("unreadable")])
    });
    let mut decoded = Definitions::from_iter(decoded);
    let keys = assignment_keys(routes.iter().flat_map(|route| route.policy.references()).collect());
    let definitions =
        keys.filter_map(|(reference, key)| Some((reference.clone(), decoded.remove(&key)?))).collect();
    Resolution { definitions, bound_sets, ..Resolution::default() }.apply(routes)
}

/// Returns each reference of a service with its key in assignments. Earlier builds know only names in lower case, so
/// keys keep their case only if two would otherwise be equal.
fn assignment_keys(references: BTreeSet<&Reference>) -> impl Iterator<Item = (&Reference, Reference)> {
    let lower_case = |reference: &Reference| match reference {
        Reference::Middleware(name) => Reference::Middleware(name.to_ascii_lowercase()),
        Reference::Set(_) => reference.clone(),
    };
    let are_distinct =
        references.iter().copied().map(lower_case).collect::<BTreeSet<_>>().len() == references.len();
    references.into_iter().map(move |it| (it, if are_distinct { lower_case(it) } else { it.clone() }))
}

impl Resolution {
    /// Resolves a spec with the bindings that the view has for its service.
    pub fn of(view: &View, spec: &ServiceSpec) -> Self {
        let routes = spec.routes();
        let references: BTreeSet<&Reference> =
            routes.iter().flat_map(|route| route.policy.references()).collect();
        let (mut resolution, mut budget_bytes) = (Self::default(), DEFINITIONS_BYTES_MAX);
        let lookup = Lookup::new(view, spec);
        for reference in references {
            match lookup.resolve(reference).and_then(|found| copy(found, &mut budget_bytes)) {
                Ok(middlewares) => drop(resolution.definitions.insert(reference.to_owned(), middlewares)),
                Err(failure) => drop(resolution.failures.insert(reference.to_owned(), failure)),
            }
        }
        let sets =
            view.cluster().into_iter().flat_map(|cluster| &cluster.spec.labels.extensions().bound_sets);
        resolution.bound_sets =
            sets.filter(|set| routes.iter().any(|it| set.overlaps(&it.host))).cloned().collect();
        resolution
    }

    fn is_empty(&self) -> bool {
        self.definitions.is_empty() && self.bound_sets.is_empty()
    }

    /// Returns the definitions for the assignments of nodes.
    pub fn encode(&self) -> SecretData {
        if self.is_empty() {
            return SecretData(Vec::new());
        }
        let keys = assignment_keys(self.definitions.keys().chain(self.failures.keys()).collect());
        let entries: Vec<_> =
            keys.filter_map(|(reference, key)| Some((key, self.definitions.get(reference)?))).collect();
        let mut bytes = serde_json::to_vec(&entries).unwrap_or_default();
        if !self.bound_sets.is_empty() {
            bytes.push(SEPARATOR);
            bytes.extend(serde_json::to_vec(&self.bound_sets).unwrap_or_default());
        }
        SecretData(bytes)
    }

    /// Returns the reason why one of the resulting [`routes`] is closed, if it is.
    pub fn failure(&self, route: &Route) -> Option<Unresolved> {
        route.policy.is_closed().then(|| self.expand(route).err().unwrap_or(Unresolved::TooLarge))
    }

    fn apply(&self, routes: &[Route]) -> Vec<Route> {
        let (mut routes, mut budget_bytes) = (routes.to_vec(), COPIES_BYTES_MAX);
        for route in routes.iter_mut().filter(|route| route.policy.is_closed()) {
            if let Ok(middlewares) = self.expand(route).and_then(|found| copy(found, &mut budget_bytes)) {
                route.policy.middlewares = middlewares;
            }
        }
        for route in &mut routes {
            let sets = self.bound_sets.iter().filter(|set| set.overlaps(&route.host));
            route.bound_sets = sets.map(|set| copy_set(set, &route.host, &mut budget_bytes)).collect();
        }
        routes
    }

    fn expand<'a>(&'a self, route: &'a Route) -> Result<Vec<&'a Middleware>, Unresolved> {
        let mut expanded = Vec::new();
        for middleware in &route.policy.middlewares {
            if let Middleware::Reference(name) = middleware {
                let failure = || self.failures.get(name).cloned().unwrap_or(Unresolved::TooLarge);
                expanded.extend(self.definitions.get(name).ok_or_else(failure)?);
            } else {
                expanded.push(middleware);
            }
        }
        if expanded.len() > MIDDLEWARES_MAX { Err(Unresolved::TooMany) } else { Ok(expanded) }
    }
}

fn copy(middlewares: Vec<&Middleware>, budget_bytes: &mut usize) -> Result<Vec<Middleware>, Unresolved> {
    let size_bytes = middlewares.iter().map(|middleware| middleware.size_bytes()).sum();
    *budget_bytes = budget_bytes.checked_sub(size_bytes).ok_or(Unresolved::TooLarge)?;
    let policy = Policy { middlewares: middlewares.into_iter().cloned().collect(), ..Policy::default() };
    policy.check_limits().map(|()| policy.middlewares).map_err(|_| Unresolved::TooLarge)
}

/// Returns a bound set for a route with this host. Beyond the budget, it closes its hosts.
fn copy_set(set: &BoundSet, host: &Host, budget_bytes: &mut usize) -> BoundSet {
    BoundSet {
        name: set.name.clone(),
        hosts: set.hosts.iter().filter(|it| it.overlaps(host)).cloned().collect(),
        middlewares: copy(set.middlewares.iter().collect(), budget_bytes)
            .unwrap_or_else(|_| BoundSet::closed(&set.name).middlewares),
    }
}
