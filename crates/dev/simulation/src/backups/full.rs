//! The retention and `backup rm` on a full target, each followed by the manifest of a former leader.

use std::time::Duration;

use backup_schedule::{Backups, Error};
use control::Control;

use super::{KILL_COUNT, LIMIT, VOLUME_COUNT, call, failures_of_run, kill_leader, request_backup, target};
use crate::cluster::Cluster;
use crate::convergence::require;

/// The volume whose backups are removed. It shares them with `data`.
pub const VOLUME: &str = "wal";

pub fn apply_retention(cluster: &mut Cluster) {
    delay_manifest(cluster);
    target::with(|target| (target.is_full, target.is_failing) = (true, true));
    request_backup(cluster);
    kill_leader(cluster, 100..900);
    target::with(|target| target.is_failing = false);
    assert_eq!(failures_of_run(cluster), VOLUME_COUNT + 1);

    target::with(target::State::deliver_manifests);

    assert!(is_listed(cluster, VOLUME), "the newest backup is gone");
    target::with(|target| target.is_full = false);
    assert_eq!(failures_of_run(cluster), 0);
}

pub fn remove_volume(cluster: &mut Cluster) {
    delay_manifest(cluster);
    set_enabled(cluster, "false");
    target::with(|target| (target.is_full, target.is_failing) = (true, true));
    for _ in 0..KILL_COUNT {
        let (leader, control) = cluster.leader().expect("the cluster has converged");
        cluster.host(leader).spawn(|member| {
            let removal = remove(member.backups().clone(), control);
            async move {
                let result = removal.await;
                tracing::info!(?result, "simulation: backup rm");
            }
        });
        kill_leader(cluster, 0..250);
    }
    target::with(|target| target.is_failing = false);
    call(cluster, remove);

    target::with(target::State::deliver_manifests);

    assert!(!is_listed(cluster, VOLUME), "a removed volume has a backup");
    assert!(is_listed(cluster, "data"), "another volume has lost its backups");
    target::with(|target| target.is_full = false);
    set_enabled(cluster, "true");
    assert_eq!(failures_of_run(cluster), 0);
    assert!(is_listed(cluster, VOLUME), "a new backup is not listed");
}

/// Kills a leader whose manifest is in transit. The next leader makes a newer backup.
fn delay_manifest(cluster: &mut Cluster) {
    // A job that has begun may already have its snapshots.
    cluster.run_for(Duration::from_secs(1));
    target::with(|target| target.is_delaying = true);
    request_backup(cluster);
    cluster.run_until(LIMIT, |_| {
        require!(target::with(|target| !target.is_delaying), "no manifest is in transit");
        Ok(())
    });
    kill_leader(cluster, 0..100);
}

async fn remove(backups: Backups, control: Control) -> Result<(), Error> {
    match backups.remove(&control, &[VOLUME.to_owned()], &|_| {}).await {
        // An earlier attempt has emptied the repository.
        Err(Error::NoVolumeBackup(_)) => Ok(()),
        result => result,
    }
}

fn set_enabled(cluster: &mut Cluster, value: &'static str) {
    call(cluster, |_, control| async move {
        let service = control.view().service_by_name("db").cloned().expect("it was created");
        let mut spec = service.spec.clone();
        spec.labels.insert(format!("drover.backups.{VOLUME}.enabled"), value.into());
        Ok(control.update_service(service.id, service.meta.version, spec).await?)
    });
}

/// Returns `true` if a manager lists a backup of a volume, and checks the backups of that volume.
fn is_listed(cluster: &mut Cluster, volume: &str) -> bool {
    let mut listed = call(cluster, |backups, control| async move {
        let target = super::current_target(&control)?;
        backups.list(&target).await
    });
    listed.retain(|manifest| manifest.volume(volume).is_some());
    for manifest in &listed {
        target::with(|target| target.check_if_stored(manifest));
    }
    !listed.is_empty()
}
