//! The workload that saves two groups and the state in a failing or full target while leaders are killed, and then loses the right
//! to write to it.

mod full;
pub mod target;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use backup_schedule::{Backups, Error, Manifest};
use control::Control;
use model::{BackupSecret, BackupSubject, BackupTarget, TargetAccess, TargetLocation};
use store::{BackupGroup, Change};
use tokio::sync::oneshot;

use crate::cluster::Cluster;
use crate::convergence::{self, require};
use crate::host::Crash;
use crate::{clock, history};

const LIMIT: Duration = Duration::from_secs(60);
const VOLUME_COUNT: usize = 3;
const KILL_COUNT: u32 = 4;

/// Returns the time in which the cluster has new backups after the faults.
pub fn run(cluster: &mut Cluster) -> Duration {
    set_up(cluster);
    target::with(|target| target.is_failing = true);
    for _ in 0..KILL_COUNT {
        request_backup(cluster);
        kill_leader(cluster, 100..900);
    }
    target::with(|target| target.is_failing = false);
    let healed_at = clock::now();
    assert_eq!(failures_of_run(cluster), 0);
    let recovery = clock::now() - healed_at;
    run_survives_its_leader(cluster);
    expire_backups(cluster);
    full::apply_retention(cluster);
    full::remove_volume(cluster);
    empty_target(cluster);
    target::with(|target| target.is_misplaced = true);
    assert_eq!(failures_of_run(cluster), VOLUME_COUNT);
    target::with(|target| target.is_misplaced = false);
    rehearse(cluster);
    lose_ownership(cluster);
    recovery
}

fn run_survives_its_leader(cluster: &mut Cluster) {
    cluster.run_for(Duration::from_secs(1));
    let earlier = target::with(|target| target.manifests.clone());
    request_backup(cluster);

    kill_leader(cluster, 100..900);

    let mut added = target::with(|target| target.manifests.clone());
    added.retain(|snapshot, _| !earlier.contains_key(snapshot));
    let runs = BTreeSet::from_iter(added.values().map(|it| &it.run));
    let saved = BTreeSet::from_iter(added.values().flat_map(Manifest::snapshots).map(|(name, _)| name));
    assert_eq!((runs.len(), saved.len()), (1, VOLUME_COUNT + 1), "{added:?}");
}

/// Lets three days pass, after which the scheduled backups replace all others.
fn expire_backups(cluster: &mut Cluster) {
    cluster.run_for(Duration::from_secs(1));
    let earlier: Vec<String> = target::with(|target| target.manifests.keys().cloned().collect());
    for host in &mut cluster.hosts {
        host.clock.offset_ms += 3 * 24 * 3600 * 1000;
    }
    assert_eq!(failures_of_run(cluster), 0);
    cluster.run_until(LIMIT, |_| {
        let has_earlier = target::with(|target| earlier.iter().any(|id| target.manifests.contains_key(id)));
        require!(!has_earlier, "a backup has not expired");
        Ok(())
    });
}

fn empty_target(cluster: &mut Cluster) {
    let reconcile = |backups: Backups, control: Control| async move { Ok(backups.reconcile(&control).await) };
    call(cluster, reconcile).expect("no backup has vanished so far");
    cluster.run_for(Duration::from_secs(1));
    target::with(target::State::clear);

    let result = call(cluster, reconcile);

    assert!(matches!(&result, Err(Error::Vanished(names)) if names.len() == VOLUME_COUNT + 1), "{result:?}");
    cluster.run_until(LIMIT, |_| {
        let count = target::with(|target| target.manifests.len());
        require!(count >= 3, "two groups and the state have {count} backups");
        Ok(())
    });
}

fn request_backup(cluster: &mut Cluster) {
    call(cluster, |_, control| async move { Ok(control.request_backup(None).await?) });
}

/// Kills the leader after a pause, and waits until the next one has answered the requests.
fn kill_leader(cluster: &mut Cluster, pause_millis: Range<u64>) {
    let (pause, downtime) = (cluster.millis(pause_millis), cluster.millis(0..1000));
    cluster.run_for(pause);
    if let Some((leader, _)) = cluster.leader() {
        cluster.crash(leader, Crash::Process, downtime);
    }
    cluster.run_until(LIMIT, |cluster| {
        convergence::check(cluster)?;
        let view = history::with(|history| history.latest_view());
        let copies = BackupGroup::all(&view).into_iter().flat_map(|group| group.copies);
        for subject in copies.map(|copy| copy.subject()).chain([BackupSubject::State]) {
            require!(view.backup_record_or_new(&subject).requested_at.is_none(), "a request has no answer");
        }
        Ok(())
    });
}

fn set_up(cluster: &mut Cluster) {
    for notation in ["db x1 volume=data volume=wal", "shard x1 volume=data-1"] {
        let spec = testkit::notation::service(&format!("{notation} delay=0s")).spec;
        call(cluster, |_, control| async move { Ok(control.create_service(spec).await?) });
    }
    cluster.run_until(LIMIT, |cluster| {
        let groups = BackupGroup::all(&history::with(|history| history.latest_view()));
        let count: usize = groups.iter().map(|group| group.copies.len()).sum();
        require!(count == VOLUME_COUNT, "{count} volumes are bound");
        convergence::check(cluster)
    });
    assert_eq!(set_target(cluster), TargetAccess::ReadWrite);
}

fn set_target(cluster: &mut Cluster) -> TargetAccess {
    let mut target = BackupTarget::new(
        TargetLocation::Directory("/target".into()),
        BackupSecret("simulated passphrase".into()),
    );
    target.keep = "1".parse().expect("it is a retention");
    call(cluster, |backups, control| async move {
        let target = backups.prepare(target, &control.view()).await?;
        control.set_backup_target(target.clone()).await?;
        Ok(target.access)
    })
}

/// Gives the cluster what a restored state has: the token of the owner, and the request that has saved it.
fn rehearse(cluster: &mut Cluster) {
    call(cluster, |_, control| async move {
        let target = BackupTarget { access: TargetAccess::Restored, ..current_target(&control)? };
        Ok(control.set_backup_target(target).await?)
    });
    protect(cluster);
    call(cluster, |backups, control| async move {
        let mut record = control.view().backup_record_or_new(&BackupSubject::State);
        record.requested_at = Some(control.proposer().now());
        control.proposer().propose(vec![Change::Put(record.into())]).await?;
        let outcomes = backups.verify(&control, None, &|_| {}).await?;
        assert!(outcomes.iter().all(|outcome| outcome.error.is_none()), "{outcomes:?}");
        Ok(())
    });
    cluster.run_for(Duration::from_secs(1));
    assert_eq!(set_target(cluster), TargetAccess::Foreign);

    target::with(|target| target.is_protected = false);
    call(cluster, |backups, control| async move {
        let target = current_target(&control)?;
        let owner = backups.take_over(&target, &control.view()).await?;
        Ok(control.resume_backups(Some(owner)).await?)
    });
    assert_eq!(failures_of_run(cluster), 0);
}

fn lose_ownership(cluster: &mut Cluster) {
    target::with(|target| target.owner = Some("another cluster".into()));
    protect(cluster);
    assert_eq!(failures_of_run(cluster), VOLUME_COUNT + 1);
}

/// Forbids changes, once the steps that have begun have ended.
fn protect(cluster: &mut Cluster) {
    cluster.run_for(Duration::from_secs(1));
    target::with(|target| target.is_protected = true);
}

fn current_target(control: &Control) -> Result<BackupTarget, Error> {
    control.view().backup_target().cloned().ok_or(Error::NoTarget)
}

fn failures_of_run(cluster: &mut Cluster) -> usize {
    let outcomes =
        call(cluster, |backups, control| async move { backups.run(&control, None, &|_| {}).await });
    tracing::info!(?outcomes, "simulation: backup run");
    outcomes.iter().filter(|outcome| outcome.error.is_some()).count()
}

/// Runs a command of a user on the leader, and waits for its success.
fn call<T, F>(cluster: &mut Cluster, command: impl FnOnce(Backups, Control) -> F) -> T
where
    T: Send + 'static,
    F: Future<Output = Result<T, Error>> + Send + 'static,
{
    let (leader, control) = cluster.leader().expect("the cluster has converged");
    let (sender, mut receiver) = oneshot::channel();
    cluster.host(leader).spawn(|member| {
        let command = command(member.backups().clone(), control);
        async move { assert!(sender.send(command.await).is_ok(), "the scenario waits") }
    });
    let mut result = None;
    cluster.run_until(LIMIT, |_| {
        result = receiver.try_recv().ok();
        require!(result.is_some(), "a command has not ended");
        Ok(())
    });
    result.expect("it has ended").expect("the command succeeds")
}
