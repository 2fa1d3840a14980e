//! The routes of a service. The crate `route` defines their labels.

use std::sync::{Arc, Mutex, PoisonError};

pub use route::STACK_LABEL;
use route::{LabelFormat, Route};

use crate::{Protocol, ServiceLabels, ServiceSpec};

/// All that determines the routes of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouteLabels {
    pub format: LabelFormat,
    pub labels: ServiceLabels,
    /// The port of the containers for routes that name none.
    pub default_port: Option<u16>,
}

impl RouteLabels {
    pub fn routes(&self) -> ParsedRoutes {
        self.labels.routes(self.format, self.default_port)
    }
}

type ParsedRoutes = Result<Arc<[Route]>, route::Error>;

/// The routes in the labels of a service. They also depend on its endpoint, and are therefore parsed on their first use,
/// and kept with the values of the endpoint that they are valid for.
#[derive(Debug, Default)]
pub struct RouteCache(Mutex<Option<(LabelFormat, Option<u16>, ParsedRoutes)>>);

impl ServiceLabels {
    fn routes(&self, format: LabelFormat, default_port: Option<u16>) -> ParsedRoutes {
        let mut cache = self.extensions().routes.0.lock().unwrap_or_else(PoisonError::into_inner);
        cache.take_if(|(cached_format, cached_port, _)| {
            (*cached_format, *cached_port) != (format, default_port)
        });
        let (_, _, routes) = cache
            .get_or_insert_with(|| (format, default_port, format.parse(self, default_port).map(Arc::from)));
        routes.clone()
    }
}

impl ServiceSpec {
    /// Returns the routes; none if their labels are invalid.
    pub fn routes(&self) -> Arc<[Route]> {
        self.parse_routes().unwrap_or_default()
    }

    /// Returns the labels of the routes, if there are any.
    pub fn route_labels(&self) -> Option<RouteLabels> {
        let format = self.endpoint.route_format?;
        let labels = self.labels.iter().filter(|(label, _)| format.includes(label) || *label == STACK_LABEL);
        let labels = labels.map(|(label, value)| (label.clone(), value.clone())).collect();
        Some(RouteLabels { format, labels, default_port: self.only_target_port() })
    }

    /// Returns the names of the secrets with certificates, as the labels have them.
    pub fn certificate_secret_names(&self) -> impl Iterator<Item = &str> {
        let has_routes = self.endpoint.route_format == Some(LabelFormat::Drover);
        has_routes.then(|| route::certificate_secret_names(&self.labels)).into_iter().flatten()
    }

    /// Returns the names that a secret of a route may have, that with the prefix of the service's stack first.
    pub fn secret_names(&self, name: &str) -> impl Iterator<Item = String> {
        self.labels
            .get(STACK_LABEL)
            .map(|stack| format!("{stack}_{name}"))
            .into_iter()
            .chain([name.to_owned()])
    }

    pub(crate) fn parse_routes(&self) -> ParsedRoutes {
        let Some(format) = self.endpoint.route_format else { return Ok(Arc::default()) };
        self.labels.routes(format, self.only_target_port())
    }

    /// Returns the target of the published TCP ports, if they all have the same.
    fn only_target_port(&self) -> Option<u16> {
        let mut targets =
            self.endpoint.ports.iter().filter(|port| port.protocol == Protocol::Tcp).map(|port| port.target);
        targets.next().filter(|first| targets.all(|other| other == *first))
    }
}
