//! A cluster with a single manager. The planner does not run, so tests write the allocated values themselves.

use model::{MountKind, STACK_LABEL, ServiceSpec};
pub use test_manager::TestManager as Cluster;
use testkit::notation;

/// Returns the spec described in the notation, such as `web x3 publish=80:8080`.
pub fn spec(words: &str) -> ServiceSpec {
    notation::service(words).spec
}

/// Returns a spec as a deployment of the stack `shop` writes it: its volumes have the label of the stack too.
pub fn spec_in_stack(words: &str) -> ServiceSpec {
    let mut spec = spec(&format!("{words} stack=shop"));
    for mount in &mut spec.task.container.mounts {
        if let MountKind::Volume(volume) = &mut mount.kind {
            volume.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
        }
    }
    spec
}
