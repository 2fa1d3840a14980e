//! Update of resource limits while a container is running.

use blocking_task::spawn_blocking;
use cgroup::{Apply, Cgroups, Resources, Scope};

use crate::{Containers, Error, Spec};

impl Containers {
    /// Replaces the resource limits of a container, with effect immediately and for later starts; `None` removes a
    /// limit.
    ///
    /// If the kernel refuses a value, such as a memory limit below the current usage, all limits stay as they are.
    pub async fn update(&self, id: &str, resources: Resources) -> Result<(), Error> {
        let entry = self.entry(id)?;
        let previous = entry.spec();
        let spec = Spec { resources, ..Spec::clone(&previous) };
        let task = spawn_blocking(move || {
            // The paths are not validated: the source of a bind mount may have been removed since the start.
            shim::check(&spec).map_err(|error| Error::InvalidSpec { reason: error.to_string() })?;
            let cgroups =
                Cgroups::find(&entry.cgroup).map_err(Error::io("find the cgroups of", &entry.id))?;
            if cgroups.exist() {
                let scope = Scope::of(&entry.cgroup);
                let set_limits = |resources: &Resources, replaced: &Resources| {
                    cgroups.set_limits(&resources.replacing(replaced), Apply::Update)?;
                    scope.as_ref().map_or(Ok(()), |scope| scope.update(resources))
                };
                set_limits(&spec.resources, &previous.resources).map_err(|error| {
                    // The first error is the one to report.
                    let _ = set_limits(&previous.resources, &spec.resources);
                    Error::Limits { id: entry.id.clone(), reason: format::error_chain(&error) }
                })?;
            }
            entry.redefine(spec)
        });
        task.await.expect("setting limits does not panic")
    }
}

#[cfg(test)]
mod tests {
    use shim::{Mount, MountKind};

    use super::*;
    use crate::Config;

    #[tokio::test]
    async fn limits_can_be_changed_after_the_source_of_a_bind_mount_was_removed() {
        let dir = tempfile::tempdir().unwrap();
        let source = dir.path().join("source");
        std::fs::create_dir(&source).unwrap();
        let config = Config {
            root: dir.path().join("root"),
            run: dir.path().join("run"),
            // The container is not started.
            shim: Vec::new(),
            cgroup_parent: "drover-test-update".into(),
        };
        let containers = Containers::open(config).await.unwrap();
        let mount = Mount { target: "/data".into(), kind: MountKind::bind(&source), read_only: false };
        let spec = Spec {
            id: "web".into(),
            args: vec!["true".into()],
            layers: vec![dir.path().into()],
            mounts: vec![mount],
            ..Spec::default()
        };
        containers.define(&spec).await.unwrap();
        std::fs::remove_dir(source).unwrap();

        let resources = Resources { pids: Some(10), ..Resources::default() };
        containers.update("web", resources.clone()).await.unwrap();

        assert_eq!(containers.spec("web").unwrap().resources, resources);
    }
}
