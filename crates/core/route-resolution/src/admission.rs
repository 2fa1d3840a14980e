//! What managers derive from the labels of a spec, and store with it.

use std::borrow::Cow;

use model::{LabelFormat, Service, ServiceSpec, UserRole};
use store::View;

/// Returns the format in which a spec has routes.
///
/// The decision stands until the labels change or the update is forced. Otherwise a change of the cluster's settings
/// could add or remove routes in the middle of `service scale`, or refuse it.
pub fn label_format(view: &View, spec: &ServiceSpec, previous: Option<&Service>) -> Option<LabelFormat> {
    if let Some(previous) = previous.map(Service::requested_spec)
        && (&previous.labels, previous.task.force_update) == (&spec.labels, spec.task.force_update)
    {
        return previous.endpoint.route_format;
    }
    match LabelFormat::detect(&spec.labels)? {
        LabelFormat::Drover => Some(LabelFormat::Drover),
        LabelFormat::Traefik => (accepts_traefik_labels(view) && route::has_traefik_enable(&spec.labels))
            .then_some(LabelFormat::Traefik),
    }
}

/// Returns `true` if the cluster serves the routes in labels of Traefik.
pub fn accepts_traefik_labels(view: &View) -> bool {
    view.cluster().is_some_and(|cluster| cluster.spec.labels.extensions().accepts_traefik_labels)
}

/// Returns a spec with the format of its routes, which one from a client lacks.
pub fn with_format<'s>(view: &View, spec: &'s ServiceSpec) -> Cow<'s, ServiceSpec> {
    let service = view.service_by_name(&spec.name).map(|it| &**it);
    let mut spec = Cow::Borrowed(spec);
    if spec.endpoint.route_format.is_none()
        && let Some(format) = label_format(view, &spec, service)
    {
        spec.to_mut().endpoint.route_format = Some(format);
    }
    spec
}

/// Returns `true` if other stacks may use the middlewares of a spec: no user who is limited to some stacks can have
/// written them. The decision is stored, so that adding or removing a user changes no route.
pub fn shares_middlewares(view: &View, spec: &ServiceSpec, previous: Option<&Service>) -> bool {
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
