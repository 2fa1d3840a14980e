//! Settings of Traefik that restrict its routes, and that the labels of services do not show.

use crate::advice::program;
use crate::view::{View, text};
use crate::{Cluster, Options, Risk, Service, risk};

/// Reports the middlewares of entry points and the constraints of providers in arguments and variables.
pub(crate) fn check(cluster: &Cluster, options: Options, service: &mut Service) {
    if program(&service.image) != Some("traefik") {
        return;
    }
    let container = service.spec.spec_view().task_template().container_spec();
    let settings = container.command().iter().chain(container.args()).chain(container.env());
    let names: Vec<&str> =
        settings.filter_map(|it| text(it).split('=').next()).filter(|name| is_restriction(name)).collect();
    if names.is_empty() {
        return;
    }
    let message = format!(
        "Drover's routes ignore {}, so internal services may become public: keep Traefik, or bind option sets to \
         their hosts before you use --traefik-labels",
        names.join(", ")
    );
    risk::add_optional(Risk::TraefikSettings, &message, cluster, options, service);
}

fn is_restriction(name: &str) -> bool {
    let name = name.to_ascii_lowercase().replace('_', ".");
    name.strip_prefix("--").or_else(|| name.strip_prefix("traefik.")).is_some_and(|key| {
        (key.starts_with("entrypoints.") && key.contains(".http.middlewares"))
            || matches!(key, "providers.docker.constraints" | "providers.swarm.constraints")
    })
}
