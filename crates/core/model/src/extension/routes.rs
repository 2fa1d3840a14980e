//! The routes of a service. The crate `route` defines their labels.

use route::{LabelFormat, Route};

use crate::{Invalid, Labels, Protocol, ServiceSpec};

/// The label with the name of the stack to which an object belongs.
pub const STACK_LABEL: &str = "com.docker.stack.namespace";

/// All that determines the routes of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouteLabels {
    pub format: LabelFormat,
    pub labels: Labels,
    /// The port of the containers for routes that name none.
    pub default_port: Option<u16>,
}

impl RouteLabels {
    pub fn parse(&self) -> Result<Vec<Route>, route::Error> {
        self.format.parse(&self.labels, self.default_port)
    }
}

impl ServiceSpec {
    /// Returns the routes; none if their labels are invalid.
    pub fn routes(&self) -> Vec<Route> {
        self.parse_routes().unwrap_or_default()
    }

    /// Returns the labels of the routes, if there are any.
    pub fn route_labels(&self) -> Option<RouteLabels> {
        let format = self.endpoint.route_format?;
        let labels = self.labels.iter().filter(|(label, _)| format.includes(label));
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

    pub(crate) fn parse_routes(&self) -> Result<Vec<Route>, Invalid> {
        let Some(format) = self.endpoint.route_format else { return Ok(Vec::new()) };
        format
            .parse(&self.labels, self.only_target_port())
            .map_err(|error| Invalid::because(error.to_string()))
    }

    /// Returns the target of the published TCP ports, if they all have the same.
    fn only_target_port(&self) -> Option<u16> {
        let mut targets =
            self.endpoint.ports.iter().filter(|port| port.protocol == Protocol::Tcp).map(|port| port.target);
        targets.next().filter(|first| targets.all(|other| other == *first))
    }
}
