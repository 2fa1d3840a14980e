//! The restrictions that a URL loses when it returns.

use std::cmp::Reverse;
use std::sync::Arc;

use model::{Revision, ServiceSpec};
use route::Route;
use store::View;

use super::comparison::removed_option;
use super::{Comparison, EntryPoint, Exposure};

/// The limit of the revisions of a stack in which a URL is searched.
const REVISIONS_MAX: usize = 1000;

/// An option that the requests of an entry point lose, in comparison with a route of the named service.
#[derive(Debug)]
pub struct MissingRestriction<'e> {
    pub entry: &'e EntryPoint,
    pub option: &'static str,
    pub service: String,
}

impl Exposure<'_> {
    /// Returns the URLs that its `spec` adds without a restriction that they had in their last revision.
    pub fn missing_in_added_urls(&self, spec: &ServiceSpec) -> Vec<MissingRestriction<'_>> {
        let present = self.view.service_by_name(&spec.name).map(|it| it.requested_spec());
        let added = self.entry_points.iter().filter_map(|it| Some((it, it.route()?)));
        let added = added.filter(|(it, route)| {
            !it.is_closed() && present.is_none_or(|spec| !has_url(spec, route)) && self.shares(it).is_empty()
        });
        let (mut history, mut missing) = (None, Vec::new());
        for (entry, route) in added {
            let specs = history.get_or_insert_with(|| earlier_specs(self.view, spec));
            let Some(last) = specs.iter().find(|it| has_url(it, route)) else { continue };
            let (url, former) = (entry.to_string(), Exposure::of(self.view, last).entry_points);
            let former = former.iter().filter(|it| it.to_string() == url);
            // Of several routes that differ only in their conditions, an open one counts.
            let option = former.map(|it| removed_option(entry, it, Comparison::Options)).min().flatten();
            missing.extend(option.map(|option| MissingRestriction {
                entry,
                option,
                service: last.name.clone(),
            }));
        }
        missing
    }
}

fn has_url(spec: &ServiceSpec, route: &Route) -> bool {
    spec.routes()
        .iter()
        .any(|it| (it.scheme, &it.host, &it.path.path) == (route.scheme, &route.host, &route.path.path))
}

/// Returns the specs in the revisions of a service and of its stack, the latest first, and those of removed services.
fn earlier_specs<'v>(view: &'v View, spec: &ServiceSpec) -> Vec<&'v ServiceSpec> {
    let mut revisions: Vec<&Arc<Revision>> = Vec::new();
    if let Some(stack) = spec.stack() {
        revisions.extend(view.revisions_of_stack(stack, 0..=u32::MAX).rev().take(REVISIONS_MAX));
    }
    let service = view.service_by_name(&spec.name);
    revisions.extend(service.into_iter().flat_map(|it| view.revisions_of_service(it.id).rev()));
    revisions.sort_by_key(|it| Reverse(it.at));
    // A service from format 4 has no revision of its previous spec.
    let previous = service.and_then(|it| it.revisions.previous.as_ref()).map(|it| &*it.spec);
    let record = spec.stack().and_then(|stack| view.stack_record(stack));
    let removed = record.into_iter().flat_map(|record| record.removed_services.iter().rev());
    revisions.into_iter().map(|it| &it.spec).chain(previous).chain(removed).collect()
}
