//! What the automatic rollback of a service or a stack restores, and what that opens.

use std::collections::{BTreeMap, BTreeSet};

use model::{FormatVersion, PredefinedNetwork, Risk, Service, ServiceSpec, SpecPart, Tuning};
use route::{AuthServer, Middleware};
use route_resolution::{Comparison, EntryPoint, Exposure, Gap, Write, restriction_name};
use store::{Draft, Key, View};

/// The limit of the openings that a message names.
const NAMED_MAX: usize = 10;

/// Specs by the names of their services; `None` for a removal.
type Specs = BTreeMap<String, Option<ServiceSpec>>;

/// The earlier specs with the restrictions that the failed versions have added, and with nothing else of those.
#[derive(Debug)]
pub struct AutomaticRollback {
    pub specs: Specs,
    /// It must not run, since it removes a restriction in a cluster that refuses risks.
    pub is_refused: bool,
    /// The end of the message about the failure, which names what it opens; empty if it opens nothing.
    pub note: String,
}

impl AutomaticRollback {
    /// Decides on the return from the services of a view to earlier specs.
    pub fn decide(view: &View, mut specs: Specs) -> Self {
        if view.format() < FormatVersion::V5 {
            return Self { specs, is_refused: false, note: String::new() };
        }
        let restored = view_with(view, &specs);
        for spec in specs.values_mut().flatten() {
            if let Some(failed) = view.service_by_name(&spec.name) {
                *spec = with_added_restrictions([view, &restored], &failed.spec, spec);
            }
        }
        let after = view_with(view, &specs);
        let mut opened = Vec::from_iter(removed_restrictions([view, &after], &specs));
        let is_refused =
            !opened.is_empty() && view.cluster().is_some_and(|it| it.spec.labels.extensions().refuses_risks);
        opened.extend(specs.values().flatten().flat_map(|spec| returning([view, &after], spec)));
        if opened.len() > NAMED_MAX {
            let rest = opened.split_off(NAMED_MAX);
            opened.push(format!("and {} more", rest.len()));
        }
        let (risk, list) = (Risk::RemovedRestriction, opened.join(", "));
        let note = match (opened.is_empty(), is_refused) {
            (true, _) => String::new(),
            (false, true) => format!("; the cluster refuses a rollback with the risk {risk}: {list}"),
            (false, false) => format!("; the rollback has the risk {risk}: {list}"),
        };
        Self { specs, is_refused, note }
    }
}

/// Returns the view after the updates and removals among the specs.
fn view_with(view: &View, specs: &Specs) -> View {
    let mut draft = Draft::new(view.clone());
    for (name, spec) in specs {
        let Some(service) = view.service_by_name(name) else { continue };
        if let Some(spec) = spec {
            let mut next = Service { spec: spec.clone(), pending: None, ..Service::clone(service) };
            // References to revisions would resolve to the failed spec.
            next.revisions = model::RevisionNumbers::default();
            route_resolution::bind(draft.view(), &mut next);
            draft.put(next);
        } else {
            draft.delete(Key::Service(service.id));
        }
    }
    draft.view().clone()
}

/// Returns the same text for labels of routes that are valid only together.
fn group_of(name: &str) -> Option<&str> {
    if name.starts_with("traefik.") {
        return Some("traefik");
    }
    label::split_route(name).map(|_| name.trim_end_matches("_headers").trim_end_matches("_cookies"))
}

fn with_added_restrictions(
    [before, after]: [&View; 2],
    failed: &ServiceSpec,
    earlier: &ServiceSpec,
) -> ServiceSpec {
    let in_effect = Exposure::of(before, failed).entry_points;
    let is_list = |name: &str| matches!(name.rsplit('.').next(), Some("use" | "middlewares"));
    let is_added = |name: &str| !earlier.labels.contains_key(name) || is_list(name);
    let added = || failed.labels.keys().map(String::as_str).filter(|name| is_added(name));
    let mut spec = earlier.clone();
    for group in added().filter_map(group_of).collect::<BTreeSet<_>>() {
        let mut tuning = Tuning::between(earlier, failed);
        tuning.retain_labels(|name| is_added(name) && group_of(name) == Some(group));
        let mut next = ServiceSpec { mode: earlier.mode.clone(), ..tuning.apply(&spec) };
        if next.middlewares() != spec.middlewares() {
            // Other stacks get only definitions that were shared with them in their own spec.
            let is_present = failed.shared_middlewares() == Some((next.stack(), next.middlewares()));
            next.endpoint.shares_middlewares =
                is_present || (earlier.endpoint.shares_middlewares && failed.endpoint.shares_middlewares);
        }
        if next != spec && next.validate().is_ok() && only_restricts(after, [&spec, &next], &in_effect) {
            spec = next;
        }
    }
    for name in added().filter(|name| matches!(label::split_port(name), Some((_, "host_ip")))) {
        let mut next = spec.clone();
        SpecPart::Label(name.to_owned()).copy(failed, &mut next);
        let next = next.with_host_ips();
        if next.validate().is_ok() && next.endpoint.ports != spec.endpoint.ports {
            spec = next;
        }
    }
    spec
}

/// Returns `true` if the second spec adds restrictions that work in a view, and that replaced none of the first spec.
fn only_restricts(view: &View, specs: [&ServiceSpec; 2], in_effect: &[EntryPoint]) -> bool {
    let [old, new] = specs.map(|spec| Exposure::of(view, spec).entry_points);
    let is_replaced = |it: &Middleware| !in_effect.iter().any(|entry| entry.restrictions.contains(it));
    let target = |it: &EntryPoint| (it.is_closed(), it.target_path(it.host(), it.path()));
    old.len() == new.len()
        && old.iter().zip(&new).any(|(old, new)| old.restrictions != new.restrictions)
        && old.iter().zip(&new).all(|(old, new)| {
            let own = &old.restrictions;
            target(old) == target(new)
                && own.iter().all(|it| new.restrictions.contains(it))
                && new.restrictions.iter().filter(|it| !own.contains(it)).all(|added| {
                    !lacks_server(view, added)
                        && !own
                            .iter()
                            .any(|it| restriction_name(it) == restriction_name(added) && is_replaced(it))
                })
        })
}

fn lacks_server(view: &View, restriction: &Middleware) -> bool {
    let Middleware::ForwardAuth(auth) = restriction else { return false };
    let AuthServer::Service { name, port, .. } = &auth.server else { return false };
    view.service_by_name(name).is_none_or(|it| it.spec.routes().iter().all(|route| route.port != *port))
}

/// Describes what the restored services lose, and those that use their middlewares.
fn removed_restrictions(views @ [before, _]: [&View; 2], specs: &Specs) -> BTreeSet<String> {
    let describe = |url: String, option: &str| format!("{url} loses its option {option}");
    let write =
        Write { view: before, specs: specs.iter().map(|(name, it)| (name.as_str(), it.as_ref())).collect() };
    let mut found: BTreeSet<String> =
        write.transfers(Comparison::Options).into_iter().map(|it| describe(it.url, it.option)).collect();
    let mut affected = BTreeSet::new();
    for service in specs.keys().filter_map(|name| before.service_by_name(name)) {
        affected.insert(service.id);
        affected.extend(route_resolution::dependents(before, service.spec.middlewares().keys()));
    }
    for id in affected {
        let [Some(old), Some(new)] =
            views.map(|view| view.service(id).map(|it| Exposure::of(view, &it.spec)))
        else {
            continue;
        };
        for gap in new.removed_restrictions(&old, Comparison::Options) {
            found.insert(describe(gap.restricted.to_string(), gap.option));
        }
        // An earlier password or server may admit other users.
        for Gap { open, restricted, .. } in new.removed_restrictions(&old, Comparison::Values) {
            let changed = restricted.restrictions.iter().filter(|it| {
                matches!(it, Middleware::BasicAuth(_) | Middleware::ForwardAuth(_))
                    && !open.restrictions.contains(it)
            });
            found.extend(changed.filter_map(restriction_name).map(|it| describe(restricted.to_string(), it)));
        }
    }
    found
}

/// Describes the entry points of a restored spec that the failed version did not have.
fn returning([before, after]: [&View; 2], spec: &ServiceSpec) -> Vec<String> {
    let failed = before.service_by_name(&spec.name).map(|it| &it.spec);
    let old = failed.map(|it| Exposure::of(before, it));
    let mut entries = Exposure::of(after, spec).entry_points;
    entries.retain(|it| !it.is_closed() && old.as_ref().is_none_or(|old| !old.has_address_of(it)));
    let mut found: Vec<String> = entries.iter().map(|it| format!("{it} returns")).collect();
    if uses_host_network(spec) && !failed.is_some_and(uses_host_network) {
        found.push(format!("{} returns to the host network", spec.name));
    }
    found
}

fn uses_host_network(spec: &ServiceSpec) -> bool {
    spec.task.networks.iter().any(|it| PredefinedNetwork::find(&it.target) == Some(PredefinedNetwork::Host))
}
