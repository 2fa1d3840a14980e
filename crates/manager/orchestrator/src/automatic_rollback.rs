//! What the automatic rollback of a service or a stack keeps of the failed versions, and what it opens.

mod kept_image;
mod kept_restrictions;

use std::collections::{BTreeMap, BTreeSet};

use model::{PredefinedNetwork, Risk, Service, ServiceSpec};
use route::Middleware;
use route_resolution::{
    Address, ChangeSet, Comparison, EntryPoint, Exposure, UnrestrictedEntryPoint, restriction_name,
};
use store::{Draft, Key, View};

pub(crate) use kept_image::still_kept_image_note;
pub use kept_image::{kept_image_note, spec_with_kept_image};

/// The limit of the openings that a message names.
const NAMED_MAX: usize = 10;

/// Specs by the names of their services; `None` for a removal.
type Specs = BTreeMap<String, Option<ServiceSpec>>;

/// The decision on a return to earlier specs.
#[derive(Debug)]
pub struct AutomaticRollback {
    /// It must not run, since it removes a restriction or downgrades data.
    pub is_refused: bool,
    /// The end of the message about the failure, which names what it keeps and opens; it may be empty.
    pub note: String,
    /// The earlier specs, with the restrictions that they would otherwise remove.
    pub specs: Specs,
}

impl AutomaticRollback {
    /// Decides on the return of a service whose update has failed.
    pub(crate) fn of_service(view: &View, service: &Service, earlier: ServiceSpec) -> Self {
        let release = view.latest_revision(service.id).and_then(|revision| view.release_of(revision));
        let is_named = service.spec.update.as_ref().is_some_and(|config| config.failure_action.is_some())
            || release.is_some_and(|it| !it.state.has_ended() && !it.is_default_action);
        if !is_named && let Some(note) = kept_image_note(view, service, &earlier, None) {
            return Self { is_refused: true, note, specs: Specs::new() };
        }
        Self::decide(view, &Specs::from([(earlier.name.clone(), Some(earlier))]))
    }

    /// Decides on the return from the services of a view to earlier specs.
    pub fn decide(view: &View, specs: &Specs) -> Self {
        let mut specs = specs.clone();
        specs.values_mut().flatten().for_each(|spec| crate::revision::keep_adopted_volumes(view, spec));
        let specs = &specs;
        let plain = Self::assess(view, specs.clone());
        if !plain.is_refused {
            return plain;
        }
        let after = view_with(view, specs);
        let (mut restricted, mut names) = (specs.clone(), Vec::new());
        for (name, spec) in &mut restricted {
            let own = Specs::from([(name.clone(), spec.clone())]);
            if !removed_restrictions([view, &after], &own).is_empty()
                && let Some(kept) = spec.as_ref().and_then(|it| kept_restrictions::add(view, it, specs))
            {
                *spec = Some(kept);
                names.push(name.clone());
            }
        }
        let decision = Self::assess(view, restricted);
        if decision.is_refused {
            return plain;
        }
        let note =
            format!("; the rollback keeps the new restrictions of {}{}", names.join(", "), decision.note);
        Self { note, ..decision }
    }

    fn assess(view: &View, specs: Specs) -> Self {
        let after = view_with(view, &specs);
        let mut opened = Vec::from_iter(removed_restrictions([view, &after], &specs));
        let is_refused = !opened.is_empty();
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
        Self { is_refused, note, specs }
    }
}

/// Returns the view after the updates and removals among the specs.
fn view_with(view: &View, specs: &Specs) -> View {
    let mut draft = Draft::new(view.clone());
    for (name, spec) in specs {
        let Some(service) = view.service_by_name(name) else { continue };
        if let Some(spec) = spec {
            let mut next =
                Service { spec: spec.clone(), revisions: Default::default(), ..Service::clone(service) };
            route_resolution::bind(draft.view(), &mut next);
            draft.put(next);
        } else {
            draft.delete(Key::Service(service.id));
        }
    }
    draft.view().clone()
}

/// Describes what the restored services lose, and those that use their middlewares.
fn removed_restrictions(views @ [before, _]: [&View; 2], specs: &Specs) -> BTreeSet<String> {
    let loses = |url: String, option: &str| format!("{url} loses its option {option}");
    let describe = |open: &EntryPoint, restricted: &EntryPoint, option: &str| {
        if open
            .restrictions
            .iter()
            .any(|it| restriction_name(it) == Some(option) && !restricted.restrictions.contains(it))
        {
            format!("{restricted} gets the earlier value of its option {option}")
        } else {
            loses(restricted.to_string(), option)
        }
    };
    let changes = ChangeSet {
        view: before,
        specs: specs.iter().map(|(name, it)| (name.as_str(), it.as_ref())).collect(),
    };
    let mut found: BTreeSet<String> =
        changes.rerouted_urls(Comparison::Options).into_iter().map(|it| loses(it.url, it.option)).collect();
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
        for bypass in new.removed_restrictions(&old, Comparison::Options) {
            found.insert(describe(bypass.open, bypass.restricted, bypass.option));
        }
        // An earlier password or server may admit other users.
        for UnrestrictedEntryPoint { open, restricted, .. } in
            new.removed_restrictions(&old, Comparison::Values)
        {
            let changed = restricted.restrictions.iter().filter(|it| {
                matches!(it, Middleware::BasicAuth(_) | Middleware::ForwardAuth(_))
                    && !open.restrictions.contains(it)
            });
            found.extend(changed.filter_map(restriction_name).map(|it| describe(open, restricted, it)));
        }
    }
    found
}

/// Describes the entry points of a restored spec that the failed version did not have.
fn returning([before, after]: [&View; 2], spec: &ServiceSpec) -> Vec<String> {
    let failed = before.service_by_name(&spec.name).map(|it| &it.spec);
    let old = failed.map(|it| Exposure::of(before, it));
    let mut entries = Exposure::of(after, spec).entry_points;
    entries.retain(|it| {
        !it.is_closed()
            && old.as_ref().is_none_or(|old| !old.has_address_of(it) && !has_published_port_of(old, it))
    });
    let mut found: Vec<String> = entries.iter().map(|it| format!("{it} returns")).collect();
    if uses_host_network(spec) && !failed.is_some_and(uses_host_network) {
        found.push(format!("{} returns to the host network", spec.name));
    }
    found
}

/// Returns `true` if a fixed port is published in the same way, whatever its target.
fn has_published_port_of(exposure: &Exposure<'_>, entry: &EntryPoint) -> bool {
    exposure.entry_points.iter().any(|it| {
        let (Address::Port(old), Address::Port(new)) = (&it.address, &entry.address) else { return false };
        new.published != 0
            && (old.published, old.protocol, old.mode) == (new.published, new.protocol, new.mode)
            && old.host_ips == new.host_ips
    })
}

fn uses_host_network(spec: &ServiceSpec) -> bool {
    spec.task.networks.iter().any(|it| PredefinedNetwork::find(&it.target) == Some(PredefinedNetwork::Host))
}
