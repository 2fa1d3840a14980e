//! Option sets and shared middlewares: who shares, and what keeps their routes open.

use std::collections::BTreeSet;

use model::{ClusterLabels, Service, ServiceSpec, UserRole};
use route::Reference;
use route_resolution::{Rebinding, Resolution};
use store::{Draft, View};

use crate::routes::label_format;
use crate::{Error, ErrorKind};

const NAMES_MAX: usize = 5;

/// Returns `true` if other stacks may use the middlewares of a spec: no user who is limited to some stacks can have
/// written them. The decision is stored, so that adding or removing a user changes no route.
pub(crate) fn shares_middlewares(view: &View, spec: &ServiceSpec, previous: Option<&Service>) -> bool {
    if let Some(previous) = previous.map(Service::requested_spec)
        && (previous.stack(), previous.middlewares()) == (spec.stack(), spec.middlewares())
        && (previous.endpoint.shares_middlewares || previous.task.force_update == spec.task.force_update)
    {
        return previous.endpoint.shares_middlewares;
    }
    let mut users = view.cluster().into_iter().flat_map(|cluster| cluster.users.values());
    !spec.middlewares().is_empty()
        && !users.any(|user| {
            user.role == UserRole::Deploy && !user.stacks.is_empty() && user.may_change(spec.stack())
        })
}

/// Returns the warnings about middlewares that get another origin, and about routes that will be closed. These are
/// accepted, since a stack may define the middleware on a service that it creates later.
pub(crate) fn warnings(view: &View, spec: &ServiceSpec) -> Vec<String> {
    let mut spec = spec.clone();
    spec.endpoint.route_format = label_format(view, &spec, None);
    let (mut draft, mut warnings) = (Draft::new(view.clone()), Vec::new());
    if let Some(current) = view.service_by_name(&spec.name).filter(|it| !it.middleware_bindings.is_empty()) {
        spec.endpoint.shares_middlewares = shares_middlewares(view, &spec, Some(current));
        let mut next = Service { spec: spec.clone(), ..Service::clone(current) };
        route_resolution::bind(view, &mut next, Rebinding::of_update(current, &spec));
        warnings.extend(next.middleware_bindings.iter().filter_map(|(key, origin)| {
            let former = current.middleware_bindings.get(key).filter(|former| *former != origin)?;
            Some(format!(
                "the middleware {} now comes from {origin} instead of {former}: check its restrictions",
                key.name
            ))
        }));
        draft.put(next);
    }
    let view = draft.view();
    let (resolution, routes) = (Resolution::of(view, &spec), route_resolution::routes(view, &spec));
    let warning = |route| Some(format!("the route {route} is closed while {}", resolution.failure(route)?));
    let warning = |route| warning(route).or_else(|| crate::route_auth::warning(view, &spec, route));
    warnings.extend(routes.iter().filter_map(warning).take(NAMES_MAX));
    warnings
}

/// Refuses settings of the cluster that lack an option set which is in use.
pub(crate) fn check_sets(view: &View, current: &ClusterLabels, next: &ClusterLabels) -> Result<(), Error> {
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
            let text = format!("option set {name} is in use: remove it from the routes of {users} first");
            return Err(Error::new(ErrorKind::Invalid, text));
        }
    }
    Ok(())
}
