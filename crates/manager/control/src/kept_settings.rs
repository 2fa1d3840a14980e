//! The settings of a service that stay although a deployment lacks them, whichever client sends it.

use std::path::Path;

use model::{AnonymousVolumes, HostDirectories, Labels, Mount, MountKind, ProjectArchive, Risk, ServiceSpec};

const DELIVERY: &str = "only `drover stack deploy` delivers edits, or changes that";

/// Adds the accepted risks of the present spec, and `--anonymous-volumes slot`, without which replicas start without
/// their data. A value in the file takes precedence.
pub fn keep_settings(labels: &mut Labels, present: &ServiceSpec) {
    if !labels.contains_key(label::ACCEPT_RISKS.name) {
        Risk::copy_acceptances(&present.labels, labels);
    }
    if present.labels.extensions().task.anonymous_volumes == AnonymousVolumes::Slot {
        labels.entry(label::ANONYMOUS_VOLUMES.name.to_owned()).or_insert_with(|| "slot".to_owned());
    }
}

/// Returns `true` if a spec lacks the paths of the project, which only `docker stack deploy` drops.
pub fn drops_project_paths(spec: &ServiceSpec, present: &ServiceSpec) -> bool {
    let has_paths = |spec: &ServiceSpec| spec.labels.contains_key(label::PROJECT_PATHS.name);
    has_paths(present) && !has_paths(spec)
}

/// Like [`keep_settings`], for `docker stack deploy`. That client sends a relative source as a path of its own computer,
/// which gets the project volume or the binding that has its data, or the uploaded files. Returns a
/// warning for each project volume and upload.
pub fn keep_project_data(spec: &mut ServiceSpec, present: &ServiceSpec) -> Vec<String> {
    let (extensions, mut warnings) = (present.labels.extensions(), Vec::new());
    let mut sources = extensions.project_paths.clone();
    for mount in spec.task.container.mounts.iter_mut().filter(|mount| is_bind(mount)) {
        let Some(earlier) = present.mounts().find(|it| it.target == mount.target) else { continue };
        let Some(source) = sources.0.get(&mount.target) else { continue };
        let suffix = source.trim_start_matches("../").trim_start_matches("./").trim_start_matches("~/");
        let is_uploaded = mount.read_only && ProjectArchive::parse(&earlier.source).is_some();
        if (is_uploaded || earlier.project_source().is_some()) && Path::new(&mount.source).ends_with(suffix) {
            let location =
                if is_uploaded { "uploaded".to_owned() } else { format!("in volume {}", earlier.source) };
            warnings.push(format!(
                "service {}: {} is taken for {source}, which stays {location}: {DELIVERY}",
                spec.name, mount.source
            ));
            *mount = Mount { read_only: mount.read_only, ..earlier.clone() };
        }
    }
    let source_at =
        |spec: &ServiceSpec, target: &str| Some(spec.mounts().find(|it| it.target == target)?.source.clone());
    sources.0.retain(|target, _| source_at(spec, target) == source_at(present, target));
    let is_mounted = |dir: &&String| {
        let mut paths = spec.mounts().filter(|mount| is_bind(mount)).map(|mount| Path::new(&mount.source));
        paths.any(|path| path.starts_with(dir) || Path::new(dir).starts_with(path))
    };
    let directories: Vec<&str> =
        extensions.host_directories.paths().iter().filter(is_mounted).map(String::as_str).collect();
    spec.labels.edit(|labels| {
        keep_settings(labels, present);
        if !sources.0.is_empty() {
            labels.entry(label::PROJECT_PATHS.name.to_owned()).or_insert_with(|| sources.label_text());
        }
        if !directories.is_empty() {
            labels
                .entry(label::HOST_DIRECTORIES.name.to_owned())
                .or_insert_with(|| HostDirectories::label_text(directories));
        }
    });
    warnings
}

fn is_bind(mount: &Mount) -> bool {
    matches!(mount.kind, MountKind::Bind { .. })
}
