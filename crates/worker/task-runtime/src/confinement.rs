//! The confinement of the tasks of a restored cluster, which reach nothing outside it until `backup resume`.

use std::path::Path;

use agent::TaskAssignment;
use blocking_task::spawn_blocking;
use model::{Mount, MountKind};
use volume::Volumes;

use crate::{Networks, Runtime, expansion};

impl Networks {
    /// Sets the confinement in the packet filter and in the DNS server.
    pub(crate) fn set_confined(&self, is_confined: bool) {
        if self.network.is_confined() == is_confined {
            return;
        }
        if let Err(error) = self.network.set_confined(is_confined) {
            tracing::warn!(error = format::error_chain(&error), "cannot change the confinement of tasks");
        }
        self.dns_server.update_upstreams();
    }
}

impl Runtime {
    /// Returns the target of a writable mount on a shared file system, if tasks are confined. Only the node sees that.
    pub(crate) async fn find_unconfined_mount(&self, assignment: &TaskAssignment) -> Option<String> {
        if !self.networks.network.is_confined() {
            return None;
        }
        // The preparation fails with the same error.
        let (assignment, _) = expansion::expand(assignment, self.node, &self.host.description()).ok()?;
        let volumes = self.engine.volume_service().store().clone();
        let find = move || {
            let mounts = &assignment.spec.task.container.mounts;
            let shared = mounts.iter().find(|mount| !mount.read_only && is_shared(mount, &volumes));
            shared.map(|mount| mount.target.clone())
        };
        spawn_blocking(find).await.ok()?
    }
}

fn is_shared(mount: &Mount, volumes: &Volumes) -> bool {
    let Some(declared) = mount.named_volume() else {
        return matches!(mount.kind, MountKind::Bind(_)) && is_shared_path(&mount.source);
    };
    // A volume that was created by hand has options that the service lacks.
    let existing = volumes.get(&mount.source).ok();
    let declared = declared.driver.iter().map(|(_, options)| options);
    declared.chain(existing.iter().map(|volume| &volume.options)).any(|options| {
        options.get("type").is_some_and(|kind| Mount::NETWORK_FILE_SYSTEMS.contains(&kind.as_str()))
            || options.get("device").is_some_and(|device| is_shared_path(device))
    })
}

/// A missing directory would be created on the file system of its parent.
fn is_shared_path(path: &str) -> bool {
    Path::new(path).ancestors().find_map(|path| volume::is_on_network_storage(path).ok()).unwrap_or(false)
}
