//! Switches of encryption, and replacements of keys.

use std::time::Duration;

use control::Rotation;
use model::EncryptionPhase;
use rand::Rng;

use super::LIMIT;
use crate::cluster::Cluster;
use crate::convergence::require;
use crate::{history, tunnel, workload};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    Enable,
    Disable,
    ReplaceKeys,
}

/// Starts a random operation, whatever the former one has reached.
pub fn start_operation(cluster: &mut Cluster) {
    let operation = match (is_requested(), cluster.rng.random_ratio(1, 3)) {
        (false, _) => Operation::Enable,
        (true, false) => Operation::Disable,
        (true, true) => Operation::ReplaceKeys,
    };
    start(cluster, operation);
}

/// Switches off, cancels a switch that a firewall stops, switches on, and switches off while a node is slow.
pub fn switch_with_obstacles(cluster: &mut Cluster) {
    complete(cluster, Operation::Disable);
    history::with(|history| history.blocked_tunnel = history.latest_view().node_ids().next());
    start(cluster, Operation::Enable);
    cluster.run_for(Duration::from_secs(1));
    cluster.run_until(LIMIT, |_| {
        let progress = encryption::progress(&history::with(|history| history.latest_view()));
        let has_stopped = progress.as_ref().is_some_and(|progress| {
            progress.phase == Some(EncryptionPhase::Probing) && !progress.errors.is_empty()
        });
        require!(has_stopped, "a switch with a blocked port is at {progress:?}");
        Ok(())
    });
    complete(cluster, Operation::Disable);
    history::with(|history| history.blocked_tunnel = None);
    complete(cluster, Operation::Enable);
    crate::faults::pause(cluster, super::procedures::WORKER, Duration::from_secs(1));
    complete(cluster, Operation::Disable);
}

fn complete(cluster: &mut Cluster, operation: Operation) {
    start(cluster, operation);
    cluster.run_until(LIMIT, |_| {
        require!(is_requested() == (operation == Operation::Enable), "{operation:?} is not stored");
        history::with(|history| tunnel::check_convergence(history))
    });
}

fn is_requested() -> bool {
    history::with(|history| history.latest_view())
        .cluster()
        .is_some_and(|cluster| cluster.spec.requests_encryption())
}

fn start(cluster: &mut Cluster, operation: Operation) {
    cluster.on_manager(|control| async move {
        let Some(view) = workload::read(&control).await else { return };
        let object = view.cluster().expect("it is initialized");
        let mut spec = object.spec.clone();
        spec.labels
            .insert(label::DATA_PATH_ENCRYPTION.name.into(), (operation != Operation::Disable).to_string());
        let rotation =
            Rotation { data_path_keys: operation == Operation::ReplaceKeys, ..Rotation::default() };
        let result = control.update_cluster(object.meta.version, spec, rotation).await;
        workload::log(&format!("encryption: {operation:?}"), result);
    });
}
