//! Compares the states before and after a write of any number of services.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::ServiceSpec;
use route::Route;
use store::View;

use super::comparison::removed_option;
use super::{Comparison, EntryPoint, is_same_url, restriction_name, selection};

/// Creations, updates and removals of services that apply together.
pub struct ChangeSet<'w> {
    /// The state before it.
    pub view: &'w View,
    /// The specs after it by the names of their services; `None` for a removal.
    pub specs: BTreeMap<&'w str, Option<&'w ServiceSpec>>,
}

/// Requests of a protected URL that another service with the same image gets without an option.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReroutedUrl {
    pub from: String,
    pub to: String,
    pub url: String,
    pub option: &'static str,
}

type Routes<'s> = (&'s ServiceSpec, Arc<[Route]>);

impl<'w> ChangeSet<'w> {
    /// Returns the creation or update of one service.
    pub fn of(view: &'w View, spec: &'w ServiceSpec) -> Self {
        Self { view, specs: [(spec.name.as_str(), Some(spec))].into() }
    }

    fn replaced(&self) -> impl Iterator<Item = &ServiceSpec> {
        self.specs.keys().filter_map(|name| self.view.service_by_name(name)).map(|it| &it.spec)
    }

    /// Compares the recipients of each request that a written service names before or after the write.
    pub fn rerouted_urls(&self, comparison: Comparison) -> BTreeSet<ReroutedUrl> {
        let written: Vec<&ServiceSpec> = self.specs.values().flatten().copied().collect();
        let named = resolve(self.view, self.replaced().chain(written.iter().copied()));
        let named: Vec<&Route> = named.iter().flat_map(|(_, routes)| routes.iter()).collect();
        let services = self.view.services_with_routes_on(named.iter().map(|it| &it.host));
        let mut rerouted = BTreeSet::new();
        // Bound sets apply to any recipient.
        if !services.iter().any(|it| it.spec.routes().iter().any(may_restrict)) {
            return rerouted;
        }
        let before = resolve(self.view, services.iter().map(|it| &it.spec));
        let mut after = resolve(self.view, written.iter().copied());
        after.extend(before.iter().filter(|(it, _)| !self.specs.contains_key(it.name.as_str())).cloned());
        let all = before.iter().flat_map(|(_, routes)| routes.iter());
        let wildcards: Vec<&Route> = all.filter(|it| it.host.is_wildcard() && may_restrict(it)).collect();
        for route in named {
            // A route also takes the longer paths of a less specific host.
            let hidden = wildcards.iter().copied().filter(|it| it.host != route.host);
            for wanted in hidden.chain([route]) {
                let sides = [&before, &after].map(|it| recipient(it, wanted, route.host.as_str()));
                let [Some(old), Some(new)] = sides else { continue };
                rerouted.extend(rerouted_url(&old, &new, comparison));
            }
        }
        rerouted
    }
}

fn resolve<'s>(view: &View, specs: impl Iterator<Item = &'s ServiceSpec>) -> Vec<Routes<'s>> {
    specs.map(|spec| (spec, crate::routes(view, spec))).collect()
}

fn may_restrict(route: &Route) -> bool {
    !route.conditions.is_empty() || route.policy.middlewares.iter().any(|it| restriction_name(it).is_some())
}

/// Returns the service and entry point that get a request for the path of a route.
fn recipient<'s>(state: &[Routes<'s>], wanted: &Route, host: &str) -> Option<(&'s ServiceSpec, EntryPoint)> {
    let path = Some(wanted.path.path.as_str()).filter(|it| !it.is_empty()).unwrap_or("/");
    let candidates = state.iter().flat_map(|(_, routes)| routes.iter()).filter(|it| it.host.includes(host));
    let selected = selection::select(candidates, wanted, host, path)?;
    let (spec, _) = state.iter().find(|(_, routes)| routes.contains(selected))?;
    let own = selected.distinct_hosts().into_iter().find(|it| it.includes(host))?;
    Some((*spec, EntryPoint::of_route(selected).into_iter().find(|it| it.host() == own.as_str())?))
}

fn rerouted_url(
    (from, old): &(&ServiceSpec, EntryPoint),
    (to, new): &(&ServiceSpec, EntryPoint),
    comparison: Comparison,
) -> Option<ReroutedUrl> {
    // Another program does not have the protected pages.
    let is_same_program = from.name != to.name && from.image_repository() == to.image_repository();
    // An unprotected share is an open entry point.
    let is_share = new.route()?.weight.is_some() && is_same_url(old.route()?, new.route()?);
    if !is_same_program || is_share || !old.is_protected() || new.is_closed() {
        return None;
    }
    let option = removed_option(new, old, comparison)?;
    Some(ReroutedUrl { from: from.name.clone(), to: to.name.clone(), url: old.to_string(), option })
}
