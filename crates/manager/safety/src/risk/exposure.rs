//! The risks and warnings that follow from the exposure of a service.

use std::collections::BTreeSet;

use model::{Cluster, LabelFormat, Risk, RiskFinding, Service, ServiceSpec};
use route::{Middleware, Reference, Route};
use route_resolution::{
    ChangeSet, Comparison, Exposure, MissingRestriction, ReroutedUrl, UnrestrictedEntryPoint,
    missing_in_share, restriction_name, shares_middlewares, with_format,
};
use store::{Draft, View};

use super::{RiskFacts, rollback};
use crate::Error;
use crate::volume_name::short_list;

/// The limit of the warnings of one kind for one write.
const WARNINGS_MAX: usize = 20;
const RESTORE: &str = "add it again; no deployment removes an option set that is bound to the host";
const ALLOWS_EVERYONE: &str =
    "admits everyone: /0 stands for all addresses, and a single one needs no prefix length";

pub(super) fn risks(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<RiskFinding> {
    let spec = with_format(view, spec);
    let after = Exposure::of(view, &spec);
    let mut found = open_entry_points(&after, &spec);
    found.extend(ineffective_lists(&after, Risk::OpenEntryPoint));
    let service = view.service_by_name(&spec.name);
    let (present, comparison, remedy) = match facts.is_rollback {
        true => (service.map(|it| &it.spec), Comparison::Values, rollback::REMEDY),
        false if service.is_some_and(|it| it.spec.routes().is_empty()) => {
            (service.map(|it| it.requested_spec()), Comparison::Options, "add it again")
        }
        false => (service.map(|it| it.requested_spec()), Comparison::Options, RESTORE),
    };
    if present.is_some_and(|it| has_same_entry_points(it, &spec)) {
        return found;
    }
    let mut causes = Vec::new();
    for MissingRestriction { entry, option, service } in after.missing_in_added_urls(&spec) {
        causes.push(format!("{entry} lacks the option {option} that it had in service '{service}'"));
    }
    if let Some((service, present)) = service.zip(present) {
        let before = Exposure::of(view, present);
        causes.extend(removals(&before, &after, comparison));
        causes.extend(removals_of_dependents(view, service, &spec, comparison));
    }
    let rerouted = ChangeSet::of(view, &spec).rerouted_urls(comparison);
    causes.extend(rerouted.iter().filter(|it| !facts.created.contains(&it.from)).map(describe_rerouting));
    found.extend(short_list(causes).map(|text| RiskFinding::new(Risk::RemovedRestriction, text, remedy)));
    found
}

/// Returns the risks of removing services while these specs are written, with the names of the removed ones.
pub(super) fn removal_risks(
    view: &View,
    removed: &[String],
    specs: &[&ServiceSpec],
) -> Vec<(String, RiskFinding)> {
    let removed = removed.iter().filter_map(|it| view.service_by_name(it));
    let names: BTreeSet<String> = removed.map(|it| it.spec.name.clone()).collect();
    if names.is_empty() {
        return Vec::new();
    }
    let specs: Vec<_> = specs.iter().map(|it| with_format(view, it)).collect();
    let written = specs.iter().map(|it| (it.name.as_str(), Some(&**it)));
    let changes =
        ChangeSet { view, specs: names.iter().map(|it| (it.as_str(), None)).chain(written).collect() };
    let rerouted =
        changes.rerouted_urls(Comparison::Options).into_iter().filter(|it| names.contains(&it.from));
    let remedy = "give that service a route with this URL and option";
    let finding =
        |it: &ReroutedUrl| RiskFinding::new(Risk::RemovedRestriction, describe_rerouting(it), remedy);
    rerouted.take(WARNINGS_MAX).map(|it| (it.from.clone(), finding(&it))).collect()
}

fn describe_rerouting(ReroutedUrl { from: _, to, url, option }: &ReroutedUrl) -> String {
    format!("service '{to}' gets requests of {url} without its option {option}")
}

fn ineffective_lists(exposure: &Exposure<'_>, risk: Risk) -> Option<RiskFinding> {
    let entry = *exposure.with_ineffective_lists().first()?;
    let text = format!("all clients are trusted proxies, and can claim an address that {entry} admits");
    Some(RiskFinding::new(risk, text, "list only the load balancers in --trusted-proxies"))
}

/// Fails if the removal of a service has a risk that is not accepted.
pub fn check_risks_of_removal(view: &View, service: &str, accepted: &BTreeSet<Risk>) -> Result<(), Error> {
    let mut found = removal_risks(view, &[service.to_owned()], &[]);
    found.retain(|(_, finding)| !accepted.contains(&finding.risk));
    let refused: Vec<String> = found.iter().map(|(name, finding)| finding.warning(name)).collect();
    if refused.is_empty() {
        return Ok(());
    }
    let text = format!(
        "{}. Nothing was changed: remove the other service first, or accept the risk with `drover service rm --accept-risk {}`",
        refused.join("; "),
        Risk::RemovedRestriction
    );
    Err(Error::Refused(text))
}

/// Fails if the settings of the `next` cluster add a risk that is not accepted.
pub fn check_risks_of_sets(view: &View, next: &Cluster, accepted: &BTreeSet<Risk>) -> Result<(), Error> {
    let mut draft = Draft::new(view.clone());
    draft.put(next.clone());
    let refused: Vec<String> = changed_exposures([view, draft.view()])
        .flat_map(|(spec, sides)| added_risks(spec, &sides, accepted))
        .take(WARNINGS_MAX)
        .collect();
    if refused.is_empty() {
        return Ok(());
    }
    let text = format!(
        "{}. Nothing was changed: accept the risk with `--accept-risk NAME` of `drover swarm update`, or of `route options set` for an option set",
        refused.join("; ")
    );
    Err(Error::Refused(text))
}

/// Returns the warnings about a change of the option sets of the cluster that are not risks.
pub fn exposure_warnings(before: &View, after: &View) -> Vec<String> {
    let [Some(old), Some(new)] =
        [before, after].map(|view| view.cluster().map(|it| it.spec.labels.extensions()))
    else {
        return Vec::new();
    };
    let mut warnings = Vec::new();
    for (set @ (Reference::Set(name) | Reference::Middleware(name)), options) in &new.option_sets {
        if old.option_sets.get(set) != Some(options) && options.iter().any(Middleware::allows_everyone) {
            warnings.push(format!("the option allow of the set {name} {ALLOWS_EVERYONE}"));
        }
    }
    for set in &new.bound_sets {
        let known = old.bound_sets.iter().find(|it| it.name == set.name);
        let added = set.hosts.iter().filter(|host| known.is_none_or(|it| !it.hosts.contains(host)));
        let unused = added.filter(|host| {
            !after.services().any(|it| it.spec.routes().iter().any(|route| route.host.overlaps(host)))
        });
        let hosts: Vec<String> = unused.map(ToString::to_string).collect();
        warnings.extend(
            short_list(hosts)
                .map(|it| format!("no route matches {it}, to which the set {} is bound", set.name)),
        );
    }
    let of_services = changed_exposures([before, after]).flat_map(|(spec, [old, new])| {
        let closed = new.entry_points.iter().filter(|it| it.is_closed() && !old.entry_points.contains(it));
        Vec::from_iter(
            closed.map(|it| format!("service {}: {it} is closed: see `drover route ls`", spec.name)),
        )
    });
    warnings.extend(of_services.take(WARNINGS_MAX));
    warnings
}

/// Returns the services whose exposure differs between the settings of two views, with both exposures.
fn changed_exposures(views: [&View; 2]) -> impl Iterator<Item = (&ServiceSpec, [Exposure<'_>; 2])> {
    let [old, new] = views.map(|view| {
        view.cluster()
            .map(|it| it.spec.labels.extensions())
            .map(|it| (&it.option_sets, &it.bound_sets, &it.trusted_proxies.ranges))
    });
    let services = (old != new).then_some(views[1]).into_iter().flat_map(|view| view.services());
    services.map(move |it| (&it.spec, views.map(|view| Exposure::of(view, &it.spec)))).filter(
        |(_, [old, new])| {
            old.entry_points != new.entry_points
                || old.with_ineffective_lists() != new.with_ineffective_lists()
        },
    )
}

fn added_risks(spec: &ServiceSpec, [old, new]: &[Exposure<'_>; 2], accepted: &BTreeSet<Risk>) -> Vec<String> {
    let [known, mut found] = [old, new].map(|it| open_entry_points(it, spec));
    // The label of a service does not decide about the removal of an administrator's restriction.
    found.retain(|it| !known.contains(it) && !Risk::accepted_in(&spec.labels).contains(&it.risk));
    if old.with_ineffective_lists().is_empty() {
        found.extend(ineffective_lists(new, Risk::RemovedRestriction));
    }
    let removed = short_list(removals(old, new, Comparison::Options));
    found.extend(
        removed.map(|text| RiskFinding::new(Risk::RemovedRestriction, text, "restore the option set")),
    );
    found.iter().filter(|it| !accepted.contains(&it.risk)).map(|it| it.warning(&spec.name)).collect()
}

/// Returns the warnings about the routes of a spec that is about to be stored.
pub fn route_warnings(view: &View, spec: &ServiceSpec) -> Vec<String> {
    let spec = with_format(view, spec);
    let after = Exposure::of(view, &spec);
    let unlimited = after.entry_points.iter().filter(|entry| {
        entry.route().is_some_and(|it| it.policy.middlewares.iter().any(Middleware::allows_everyone))
    });
    let mut warnings: Vec<String> = unlimited
        .map(|it| format!("the option allow of {it} {ALLOWS_EVERYONE}"))
        .take(WARNINGS_MAX)
        .collect();
    if spec.endpoint.route_format == Some(LabelFormat::Traefik) {
        warnings.extend(route::traefik_warnings(&spec.labels));
    }
    warnings
}

/// Returns the risk if the first route gets a share of the requests that the second one protects. Each comes with the
/// name of its service.
pub fn unprotected_share(
    (open, name): (&Route, &str),
    (protected, other): (&Route, &str),
) -> Option<RiskFinding> {
    let missing = missing_in_share(open, protected)?;
    let what = match missing {
        Middleware::BasicAuth(_) => "password",
        Middleware::ForwardAuth(_) => "authentication",
        Middleware::Allow(_) | Middleware::Deny(_) => "address list",
        _ => "options",
    };
    let text = format!("service '{name}' serves {open} without the {what} of '{other}'");
    Some(RiskFinding::new(Risk::OpenEntryPoint, text, format!("give both {}", restriction_name(&missing)?)))
}

fn has_same_entry_points(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    one.labels == other.labels && one.endpoint == other.endpoint
}

/// Returns the risk of open routes that only an internal instance of Traefik may have served.
fn ignored_constraint(exposure: &Exposure<'_>, spec: &ServiceSpec) -> Option<RiskFinding> {
    spec.endpoint.route_format.filter(|it| *it != LabelFormat::Drover)?;
    let label = route::traefik_constraint(&spec.labels)?;
    let open = exposure.entry_points.iter().find(|it| it.route().is_some() && !it.is_protected())?;
    let text = format!("all nodes serve {open} to everyone, since {label} has no effect");
    let remedy = "add the middleware ipallowlist, or remove that label if the service is public";
    Some(RiskFinding::new(Risk::OpenEntryPoint, text, remedy))
}

fn open_entry_points(exposure: &Exposure<'_>, spec: &ServiceSpec) -> Vec<RiskFinding> {
    let describe = |UnrestrictedEntryPoint { open, restricted, option }: UnrestrictedEntryPoint<'_>| {
        let text =
            format!("{open} leads to the same port and path as {restricted}, without its option {option}");
        let remedy = match open.route() {
            Some(_) => "remove that route, or give it the same restrictions",
            None => "remove that port, or publish it on a loopback address",
        };
        RiskFinding::new(Risk::OpenEntryPoint, text, remedy)
    };
    let mut found: Vec<RiskFinding> = exposure.open_entry_points().into_iter().map(describe).collect();
    for entry in &exposure.entry_points {
        let Some(route) = entry.route() else { continue };
        for (name, shared) in exposure.shares(entry) {
            let (own, other) = ((route, spec.name.as_str()), (&shared, name));
            found.extend(unprotected_share(own, other).or_else(|| unprotected_share(other, own)));
        }
    }
    found.extend(ignored_constraint(exposure, spec));
    found.truncate(WARNINGS_MAX);
    found
}

fn removals(before: &Exposure<'_>, after: &Exposure<'_>, comparison: Comparison) -> Vec<String> {
    let verb = match comparison {
        Comparison::Options => "removed or weakened",
        Comparison::Values => "removed or changed",
    };
    let describe =
        |UnrestrictedEntryPoint { open, restricted, option }: UnrestrictedEntryPoint<'_>| match open
            .to_string()
            == restricted.to_string()
        {
            true => format!("the option {option} of {restricted} is {verb}"),
            false => format!("{open} gets requests of {restricted} without its option {option}"),
        };
    after.removed_restrictions(before, comparison).into_iter().map(describe).collect()
}

/// Returns what other services lose through the middlewares that a spec defines.
fn removals_of_dependents(
    view: &View,
    service: &Service,
    spec: &ServiceSpec,
    comparison: Comparison,
) -> Vec<String> {
    let defined = service.spec.middlewares();
    if defined.is_empty() || defined == spec.middlewares() {
        return Vec::new();
    }
    let mut next = Service { spec: spec.clone(), ..service.clone() };
    next.spec.endpoint.shares_middlewares |= shares_middlewares(view, spec, Some(service));
    let (after, _) = route_resolution::preview(view, next, 0);
    let others =
        route_resolution::dependents(view, defined.keys()).into_iter().filter(|id| *id != service.id);
    others
        .filter_map(|id| view.service(id))
        .flat_map(|it| removals(&Exposure::of(view, &it.spec), &Exposure::of(&after, &it.spec), comparison))
        .collect()
}
