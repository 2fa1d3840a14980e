//! Option sets and shared middlewares: what keeps their routes open.

use std::collections::BTreeSet;

use model::{ClusterLabels, Definitions, Service, ServiceId, ServiceSpec};
use route::Reference;
use route_resolution::{Resolution, label_format, shares_middlewares};
use store::View;

use crate::{Error, ErrorKind};

const NAMES_MAX: usize = 5;

/// Returns the warnings about middlewares that get another origin, and about routes that will be closed. These are
/// accepted, since a stack may define the middleware on a service that it creates later.
pub(crate) fn warnings(view: &View, spec: &ServiceSpec) -> Vec<String> {
    let current = view.service_by_name(&spec.name).map(|service| &**service);
    let route_format = label_format(view, spec, None);
    // Such a service has no routes, and defines no middlewares.
    if route_format.is_none() && current.is_none_or(|it| it.spec.endpoint.route_format.is_none()) {
        return Vec::new();
    }
    // `service rollback` restores the stored spec, whereas an equal one from a client or a revision is admitted again.
    let is_stored =
        current.and_then(Service::previous_spec).is_some_and(|(previous, _)| std::ptr::eq(&*previous, spec));
    let mut spec = spec.clone();
    spec.endpoint.route_format = route_format;
    if !is_stored {
        spec.endpoint.shares_middlewares = shares_middlewares(view, &spec, current);
    }
    let next = match current {
        Some(current) => Service { spec: spec.clone(), ..current.clone() },
        None => crate::service::new_service(view, ServiceId::from_bits(rand::random()), spec.clone()),
    };
    let (after, mut warnings) = route_resolution::preview(view, next, NAMES_MAX);
    let view = &after;
    let (resolution, routes) = (Resolution::of(view, &spec), route_resolution::routes(view, &spec));
    let warning = |route| Some(format!("the route {route} is closed while {}", resolution.failure(route)?));
    let warning = |route| warning(route).or_else(|| crate::route_auth::warning(view, &spec, route));
    warnings.extend(routes.iter().filter_map(warning).take(NAMES_MAX));
    warnings
}

/// Refuses settings of the cluster that lack an option set which is in use.
pub(crate) fn check_sets(view: &View, current: &ClusterLabels, next: &ClusterLabels) -> Result<(), Error> {
    check_bound_sets(current, next)?;
    let [current, next] = [current, next].map(|labels| &labels.extensions().option_sets);
    for reference @ (Reference::Set(name) | Reference::Middleware(name)) in
        current.keys().filter(|name| !next.contains_key(*name))
    {
        let specs = view.services().flat_map(|service| service.active_specs());
        let users: BTreeSet<&str> = specs
            .filter(|spec| spec.references().contains(reference))
            .map(|spec| &*spec.name)
            .take(NAMES_MAX)
            .collect();
        if !users.is_empty() {
            let users = Vec::from_iter(users).join(", ");
            let text = format!("option set {name} is in use: remove it from the labels of {users} first");
            return Err(Error::new(ErrorKind::Invalid, text));
        }
    }
    Ok(())
}

/// Refuses a bound set without options, and the removal of a set together with its hosts.
fn check_bound_sets(current: &ClusterLabels, next: &ClusterLabels) -> Result<(), Error> {
    let (current, next) = (current.extensions(), next.extensions());
    let exists = |sets: &Definitions, name: &str| sets.contains_key(&Reference::Set(name.to_owned()));
    let effective = current.bound_sets.iter().filter(|set| exists(&current.option_sets, &set.name));
    let Some(set) = effective.chain(&next.bound_sets).find(|set| !exists(&next.option_sets, &set.name))
    else {
        return Ok(());
    };
    let name = &set.name;
    let text = match exists(&current.option_sets, name) {
        true => format!(
            "option set {name} is bound to hosts: run `drover route options set --rm hosts {name}` first"
        ),
        false => format!("option set {name} has only hosts: add an option, such as allow"),
    };
    Err(Error::new(ErrorKind::Invalid, text))
}
