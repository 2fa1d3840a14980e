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
            Some(DockerPath::Parent) => incomplete.push(path),
            // The volumes are a second mount, which a device does not get.
            Some(DockerPath::Root) if !matches!(mount.kind, MountKind::Bind(_)) => incomplete.push(path),
            Some(DockerPath::Root | DockerPath::Containers(_) | DockerPath::Volumes(_)) => {
                redirected.push(path)
            }
        }
    }
    // A service with both kinds, such as cAdvisor, mounts the parent for other files.
    if redirected.is_empty() {
        return incomplete.into_iter().map(without_volumes).collect();
    }
    redirected.into_iter().filter_map(|path| files_of_host(view, spec, path)).collect()
}

fn host_path(mount: &Mount) -> Option<&str> {
    match &mount.kind {
        MountKind::Bind(_) => Some(mount.source.as_str()),
        MountKind::Volume(options) => options.driver.as_ref()?.1.get("device").map(String::as_str),
        MountKind::Tmpfs(_) | MountKind::Image { .. } => None,
    }
}

fn without_volumes(path: &str) -> RiskFinding {
    let text = format!("the mount of {path} lacks the volumes or logs of Drover in /var/lib/docker");
    let remedy = "if the program reads them, add a bind mount of /var/lib/docker";
    RiskFinding::new(Risk::DockerPaths, text, remedy)
}

fn files_of_host(view: &View, spec: &ServiceSpec, path: &str) -> Option<RiskFinding> {
    let nodes = view.nodes().filter(|node| {
        node.description.as_ref().is_some_and(|it| !it.serves_docker_paths())
            && matches_constraints(spec, node)
    });
    let names = short_list(nodes.map(|node| node_name(view, node.id)).collect())?;
    let text = format!(
        "on {names}, mounts of {path} show the files of the host, not the logs and volumes of Drover"
    );
    let remedy = "set \"docker-paths\": \"drover\" in daemon.json there, restart Drover, and replace all containers with such mounts";
    Some(RiskFinding::new(Risk::DockerPaths, text, remedy))
}
