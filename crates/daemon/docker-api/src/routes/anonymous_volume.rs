//! Warnings about anonymous volumes, whose data no later task of a service gets.

use std::collections::BTreeSet;
use std::path::Path;

use model::{Mount, MountKind, ServiceSpec};

use crate::request::App;

/// Returns a warning if autoscaling or `--rebalance` may remove a task with an anonymous volume.
pub(super) async fn scaling_warning(app: &App, spec: &ServiceSpec) -> Option<String> {
    let moves = spec.labels.extensions().has_auto_rebalance && spec.rebalance_obstacle().is_none();
    if !moves && spec.autoscale_bounds().is_none() {
        return None;
    }
    Some(format!("service {}: {}", spec.name, warning(app, spec).await?))
}

/// Returns a warning if the tasks have anonymous volumes. Those of the image are known if this node has it.
pub(super) async fn warning(app: &App, spec: &ServiceSpec) -> Option<String> {
    let container = &spec.task.container;
    let config =
        app.backend.image(&container.image).await.ok().and_then(|image| image.config).unwrap_or_default();
    let paths = anonymous_paths(&container.mounts, config.volumes.keys());
    (!paths.is_empty()).then(|| {
        format!("tasks that are scaled down or moved lose the data of their anonymous volumes {paths:?}: mount named volumes to keep it")
    })
}

fn anonymous_paths<'a>(mounts: &'a [Mount], of_image: impl Iterator<Item = &'a String>) -> Vec<&'a Path> {
    let mut paths: BTreeSet<&Path> = of_image.map(Path::new).collect();
    for mount in mounts {
        if matches!(mount.kind, MountKind::Volume(_)) && mount.source.is_empty() && !mount.read_only {
            paths.insert(Path::new(&mount.target));
        } else {
            paths.remove(Path::new(&mount.target));
        }
    }
    paths.into_iter().collect()
}
