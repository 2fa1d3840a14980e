//! Who can reach which port and path of a service from outside of the cluster.

mod change_set;
mod comparison;
mod entry_point;
mod history;
mod selection;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use model::ServiceSpec;
use route::{AddressRange, Host, Middleware, Route};
use store::View;

pub use change_set::{ChangeSet, ReroutedUrl};
pub use comparison::{Comparison, UnrestrictedEntryPoint, missing_in_share};
pub use entry_point::{Address, EntryPoint, restriction_name};
pub use history::MissingRestriction;

/// The entry points of a service.
pub struct Exposure<'v> {
    pub entry_points: Vec<EntryPoint>,
    view: &'v View,
    service: String,
    routes: Arc<[Route]>,
    /// The routes of all services on its hosts. Few services need them.
    by_host: OnceCell<BTreeMap<String, Vec<Route>>>,
}

impl<'v> Exposure<'v> {
    /// Returns the exposure of a spec in the place of the service with its name.
    pub fn of(view: &'v View, spec: &ServiceSpec) -> Self {
        let routes = crate::routes(view, spec);
        let ports = spec.ports_with_host_ips().map(EntryPoint::of_port);
        let entry_points = routes.iter().flat_map(EntryPoint::of_route).chain(ports).collect();
        Self { entry_points, view, service: spec.name.clone(), routes, by_host: OnceCell::new() }
    }

    /// Returns the entry points whose address lists have no effect, since all clients are trusted proxies.
    pub fn with_ineffective_lists(&self) -> Vec<&EntryPoint> {
        let proxies = self.view.cluster().map(|it| &it.spec.labels.extensions().trusted_proxies);
        if !proxies.is_some_and(|it| AddressRange::covers_address_family(&it.ranges)) {
            return Vec::new();
        }
        let is_list = |it: &Middleware| matches!(it, Middleware::Allow(_) | Middleware::Deny(_));
        self.entry_points.iter().filter(|it| !it.is_closed() && it.restrictions.iter().any(is_list)).collect()
    }

    /// Returns the path with which a request reaches the replicas through an entry point, if it can and is admitted.
    /// The request has the scheme of the entry point. A pattern as `host` stands for a name that nothing else mentions.
    pub fn forwards(&self, entry: &EntryPoint, host: &str, path: &str) -> Option<String> {
        let Address::Route { route, host: own } = &entry.address else { return Some(path.to_owned()) };
        if !self.may_select(entry, host, path) {
            return None;
        }
        let wildcard = host.split_once('.').map(|(_, parent)| format!("*.{parent}")).unwrap_or_default();
        let candidates = [host, wildcard.as_str(), Host::ANY].into_iter().flat_map(|it| self.routes_on(it));
        let selected = selection::select(candidates, route, host, path)?;
        let is_own = is_same_url(selected, route)
            && selected.distinct_hosts().into_iter().find(|it| it.includes(host)) == Some(own);
        if is_own { entry.target_path(host, path) } else { None }
    }

    /// Returns `false` if the service's own routes show that a request does not select an entry point. Unlike
    /// [`Self::forwards`], its cost does not grow with the services on the host.
    fn may_select(&self, entry: &EntryPoint, host: &str, path: &str) -> bool {
        let Address::Route { route, host: own } = &entry.address else { return true };
        let candidates = self.routes.iter().filter(|it| it.host.includes(host));
        own.includes(host)
            && route.path.matches(path.as_bytes())
            && (route.priority.is_some()
                || selection::select(candidates, route, host, path).is_some_and(|it| is_same_url(it, route)))
    }

    /// Returns the other services that get a share of the requests of an entry point, with their routes.
    pub fn shares(&self, entry: &EntryPoint) -> Vec<(&str, Route)> {
        let Address::Route { route, host } = &entry.address else { return Vec::new() };
        if route.weight.is_none() {
            return Vec::new();
        }
        let mut shares = Vec::new();
        for other in self.view.services_with_routes_on([&route.host]) {
            let spec = &other.spec;
            if spec.name != self.service && spec.routes().iter().any(|it| is_same_url(it, route)) {
                let routes = crate::routes(self.view, spec);
                let shared = routes.iter().filter(|it| is_same_url(it, route));
                shares.extend(shared.map(|it| (spec.name.as_str(), it.on_host(host))));
            }
        }
        shares
    }

    fn routes_on(&self, pattern: &str) -> &[Route] {
        let by_host = self.by_host.get_or_init(|| {
            let services = self.view.services_with_routes_on(self.routes.iter().map(|route| &route.host));
            let others = services.into_iter().filter(|it| it.spec.name != self.service);
            let others = others.map(|it| crate::routes(self.view, &it.spec));
            let mut by_host: BTreeMap<String, Vec<Route>> = BTreeMap::new();
            for routes in others.chain([self.routes.clone()]) {
                for route in routes.iter() {
                    by_host.entry(route.host.to_string()).or_default().push(route.clone());
                }
            }
            by_host
        });
        by_host.get(pattern).map(Vec::as_slice).unwrap_or_default()
    }
}

fn is_same_url(one: &Route, other: &Route) -> bool {
    one.has_same_requests(other) && one.priority == other.priority
}
