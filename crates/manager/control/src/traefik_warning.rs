//! The routes that have less protection than Traefik would give their services.

use model::{LabelFormat, Service, ServiceSpec};
use route::{Route, Scheme};
use store::View;

use crate::traefik;

/// A route of a service.
pub(crate) struct ServiceRoute<'v> {
    pub(crate) service: &'v Service,
    pub(crate) route: Route,
    /// The scheme and the priority that a route of Traefik's labels has in a strict cluster.
    strict: Option<(Scheme, i64)>,
}

impl<'v> ServiceRoute<'v> {
    pub(crate) fn all_of(view: &View, service: &'v Service) -> impl Iterator<Item = Self> {
        let strict = is_lenient(&service.spec).then(|| route::strict_traefik_routes(&service.spec.labels));
        let routes = route_resolution::routes(view, &service.spec).to_vec();
        routes.into_iter().enumerate().map(move |(index, route)| {
            let strict = strict.as_ref().and_then(|strict| strict.get(index)).unwrap_or(&route);
            let strict = strict.priority.map(|priority| (strict.scheme, priority));
            Self { service, route, strict }
        })
    }

    /// Returns what is unsafe about the route, with the remedy. `all` is ordered by host.
    pub(crate) fn warning(&self, view: &View, all: &[Self]) -> Option<String> {
        let spec = &self.service.spec;
        // Traefik itself may serve the labels, in a cluster that does not.
        if traefik::is_mixture(spec)
            && (traefik::is_accepted(view) || route::has_traefik_middlewares(&spec.labels))
        {
            return Some(
                "unsafe: the labels of Traefik have no effect beside drover.route: move their middlewares to its \
                 options, and remove them"
                    .to_owned(),
            );
        }
        let (scheme, _) = self.strict?;
        let mut causes = Vec::new();
        if !route::has_traefik_enable(&spec.labels) {
            causes.push("served without traefik.enable".to_owned());
        }
        if scheme != self.route.scheme && !self.route.is_redirect() {
            causes.push("no HTTPS, since its router has no entry points".to_owned());
        }
        let is_protected = self.route.policy.is_protected();
        let other =
            is_protected.then(|| self.on_overlapping_hosts(all).find(|other| other.bypasses(self))).flatten();
        causes.extend(other.map(|Self { service, route, strict: _ }| {
            format!(
                "{route} of service '{}' takes requests without this password, unlike in Traefik",
                service.spec.name
            )
        }));
        let is_strict =
            view.cluster().is_some_and(|cluster| cluster.spec.labels.extensions().is_traefik_strict());
        let setting = if is_strict { "" } else { "`swarm update --traefik-strict`, then " };
        let update = match route::has_traefik_enable(&spec.labels) {
            true => "`service update --force`",
            false => {
                "`service update --force`, which removes the route, or with `--label-add traefik.enable=true` keeps it"
            }
        };
        (!causes.is_empty()).then(|| format!("unsafe: {} (run {setting}{update})", causes.join(", ")))
    }

    /// Returns at least those routes whose hosts overlap with that of this one.
    fn on_overlapping_hosts<'a>(&self, all: &'a [Self]) -> impl Iterator<Item = &'a Self> {
        let host = &self.route.host;
        // `*` sorts before the characters of names.
        let (wildcards, names) = all.split_at(all.partition_point(|other| other.route.host.is_wildcard()));
        let start = names.partition_point(|other| other.route.host < *host);
        let names =
            names[start..].iter().take_while(move |other| host.is_wildcard() || other.route.host == *host);
        wildcards.iter().chain(names)
    }

    /// Returns `true` if this route takes requests that Traefik would send to the `protected` one.
    fn bypasses(&self, protected: &Self) -> bool {
        let (Some((scheme, priority)), Some((other_scheme, other_priority))) =
            (self.strict, protected.strict)
        else {
            return false;
        };
        priority < other_priority
            && (scheme == other_scheme || self.route.scheme == protected.route.scheme)
            && !self.route.is_redirect()
            && self.route.may_precede(&protected.route)
            && self.route.policy.lacks_protection_of(&protected.route.policy)
    }
}

fn is_lenient(spec: &ServiceSpec) -> bool {
    spec.endpoint.route_format == Some(LabelFormat::Traefik)
}
