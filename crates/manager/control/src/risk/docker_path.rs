//! The risk of mounts that lack the logs and volumes of Drover at the paths of Docker.

use std::path::Path;

use model::{DockerPath, Mount, MountKind, Risk, RiskFinding, ServiceSpec};
use store::View;

use super::volume::matches_constraints;
use crate::volume_binding::node_name;
use crate::volume_name::short_list;

pub(super) fn risks(view: &View, spec: &ServiceSpec) -> Vec<RiskFinding> {
    let (mut redirected, mut incomplete) = (Vec::new(), Vec::new());
    for mount in spec.mounts() {
        let Some(path) = host_path(mount) else { continue };
        match DockerPath::of(Path::new(path)) {
            None => {}
            Some(DockerPath::Parent) => incomplete.push(parent(path, &mount.target)),
            // The volumes are a second mount, which a device does not get.
            Some(DockerPath::Root) if !matches!(mount.kind, MountKind::Bind(_)) => {
                incomplete.push(without_volumes(path, &mount.target))
            }
            Some(DockerPath::Root | DockerPath::Containers(_) | DockerPath::Volumes(_)) => {
                redirected.push(path)
            }
        }
    }
    // A service that also has all volumes, such as cAdvisor, mounts the parent for other files.
    if redirected.iter().any(|path| Path::new(DockerPath::ROOT).join("volumes").starts_with(path)) {
        incomplete.clear();
    }
    redirected.into_iter().filter_map(|path| files_of_host(view, spec, path)).chain(incomplete).collect()
}

fn host_path(mount: &Mount) -> Option<&str> {
    match &mount.kind {
        MountKind::Bind(_) => Some(mount.source.as_str()),
        MountKind::Volume(options) => options.driver.as_ref()?.1.get("device").map(String::as_str),
        MountKind::Tmpfs(_) | MountKind::Image { .. } => None,
    }
}

fn is_in_one_volume(path: &str) -> bool {
    matches!(DockerPath::of(Path::new(path)), Some(DockerPath::Volumes(rest)) if rest != Path::new(""))
}

fn parent(path: &str, target: &str) -> RiskFinding {
    let rest = Path::new(DockerPath::ROOT).strip_prefix(path).unwrap_or(Path::new(""));
    let target = Path::new(target).join(rest);
    without_volumes(path, &target.to_string_lossy())
}

fn without_volumes(path: &str, target: &str) -> RiskFinding {
    let text = format!("the mount of {path} lacks the volumes or logs of Drover in /var/lib/docker");
    let remedy = format!("if the program reads them, use a bind mount of /var/lib/docker at {target}");
    RiskFinding::new(Risk::DockerPaths, text, remedy)
}

fn files_of_host(view: &View, spec: &ServiceSpec, path: &str) -> Option<RiskFinding> {
    let nodes = || {
        view.nodes().filter(|node| {
            node.description.as_ref().is_some_and(|it| !it.serves_docker_paths())
                && matches_constraints(spec, node)
        })
    };
    let names = short_list(nodes().map(|node| node_name(view, node.id)).collect())?;
    let text = format!(
        "on {names}, mounts of {path} show the files of the host, not the logs and volumes of Drover"
    );
    // The setting applies to all mounts of a host.
    let mut dependents = Vec::new();
    let others = view.services().filter(|service| service.spec.name != spec.name);
    for other in others.map(|service| -> &ServiceSpec { &service.spec }).chain([spec]) {
        if other.mounts().filter_map(host_path).any(is_in_one_volume)
            && nodes().any(|node| matches_constraints(other, node))
        {
            dependents.push(other.name.clone());
        }
    }
    Some(RiskFinding::new(Risk::DockerPaths, text, remedy(path, dependents)))
}

/// Advises the setting only if no service depends on a volume directory of the host.
fn remedy(path: &str, dependents: Vec<String>) -> String {
    if is_in_one_volume(path) {
        return "mount a volume by its name (type=volume), after copying the files that it lacks; changing docker-paths would hide them".to_owned();
    }
    match short_list(dependents) {
        Some(names) => format!("first move the files of {names} from /var/lib/docker/volumes into volumes (type=volume); changing docker-paths would hide them"),
        None => "set \"docker-paths\": \"drover\" in daemon.json there, restart Drover, and replace all containers with such mounts; stop all users of a volume with such a device at the same time".to_owned(),
    }
}
