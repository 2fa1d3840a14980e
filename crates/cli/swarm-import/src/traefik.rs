//! Settings of Traefik that restrict its routes, and that the labels of services do not show.

use crate::advice::program;
use crate::view::{ContainerSpec, Reference, View, text};
use crate::{Level, Risk, Service};

/// Reports the middlewares of entry points and the constraints of providers in arguments and variables, and a
/// configuration file, which may have them.
pub(crate) fn check(service: &mut Service) {
    if program(&service.image) != Some("traefik") {
        return;
    }
    let container = service.spec.spec_view().task_template().container_spec();
    let settings = container.command().iter().chain(container.args()).chain(container.env());
    let names: Vec<&str> = settings.filter_map(|it| text(it).split('=').next()).collect();
    let mut ignored: Vec<&str> = names.iter().copied().filter(|name| is_restriction(name)).collect();
    if may_read_file(container, &names) {
        ignored.push("any constraints and middlewares of entry points in Traefik's configuration file");
    }
    if ignored.is_empty() {
        return;
    }
    let message = format!(
        "Drover's routes ignore {}, so internal services may become public: keep Traefik, or bind option sets to \
         their hosts before you use --traefik-labels",
        ignored.join(", ")
    );
    service.findings.add(Level::Risk(Risk::TraefikSettings), &message);
}

/// Returns `true` if a configuration file is named or mounted, or if only such a file can configure Traefik.
fn may_read_file(container: ContainerSpec<'_>, names: &[&str]) -> bool {
    let keys: Vec<String> = names.iter().copied().filter_map(key_of).collect();
    let files = container.configs().into_iter().chain(container.secrets()).map(Reference::file_name);
    let mut targets = container.mounts().iter().map(|mount| mount.mount_view().target()).chain(files);
    keys.is_empty() || keys.iter().any(|key| key == "configfile") || targets.any(is_configuration_path)
}

fn is_configuration_path(path: &str) -> bool {
    path.trim_end_matches('/') == "/etc/traefik"
        || matches!(path.rsplit('/').next(), Some("traefik.yml" | "traefik.yaml" | "traefik.toml"))
}

fn is_restriction(name: &str) -> bool {
    key_of(name).is_some_and(|key| {
        (key.starts_with("entrypoints.") && key.contains(".http.middlewares"))
            || matches!(key.as_str(), "providers.docker.constraints" | "providers.swarm.constraints")
    })
}

/// Returns the setting that a flag or variable names.
fn key_of(name: &str) -> Option<String> {
    let name = name.to_ascii_lowercase().replace('_', ".");
    name.strip_prefix("--").or_else(|| name.strip_prefix("traefik.")).map(str::to_owned)
}
