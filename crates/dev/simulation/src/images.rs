//! Builds, deployments and rollbacks, while leaders, nodes, images and the access to a registry are lost.

mod content;
pub mod loss;
mod node;

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use control::Control;
use image_reference::Digest;
use model::{Service, ServiceSpec, UpdateState};
use rand::Rng;
use rand::seq::{IndexedRandom, SliceRandom};
use store::View;
use tokio::sync::oneshot;

use crate::cluster::Cluster;
use crate::convergence::{self, require};
use crate::host::{Crash, HostId};
use crate::maintenance::containers;
use crate::{clock, faults, history, workload};
use content::{BUILT, Content, PUSHED};
pub use node::NodeImages;

const MANAGERS: RangeInclusive<u8> = 1..=3;
/// The host whose clock is behind.
const WORKER: HostId = HostId(4);
const CLOCK_LAG_MS: i64 = 600_000;
const LIMIT: Duration = Duration::from_secs(90);
/// Longer than a task needs to stop or to restart, and a manager to reconnect.
const SETTLING_TIME: Duration = Duration::from_secs(2);

/// The services of [`BUILT`], with and without a digest.
const PINNED: &str = "pinned";
const UNPINNED: &str = "unpinned";
/// The services of [`PUSHED`], with and without a digest. The first begins without replicas.
const IDLE: &str = "idle";
const API: &str = "api";

/// Runs each event once, and returns the time in which the cluster has converged after the last one.
pub fn run(cluster: &mut Cluster) -> Duration {
    cluster.host(WORKER).clock.offset_ms -= CLOCK_LAG_MS;
    create_services(cluster);
    settle(cluster);
    let mut events: [fn(&mut Cluster); 4] = [rebuild, roll_back_after_losses, lose_image, lose_registry];
    // The first one creates the target of the rollback.
    events[1..].shuffle(&mut cluster.rng);
    let mut ended_at = clock::now();
    for event in events {
        event(cluster);
        ended_at = clock::now();
        settle(cluster);
    }
    clock::now() - ended_at
}

fn create_services(cluster: &mut Cluster) {
    let built = build_on_manager(cluster);
    let pushed = content::with(Content::push);
    // No task fetches the image of the idle service.
    content::with(Content::push);
    let order = *["stop", "start"].choose(&mut cluster.rng).expect("there are orders");
    for (notation, image) in [
        (format!("{PINNED} x1 on-failure=continue order={order}-first"), format!("{BUILT}@{built}")),
        (format!("{UNPINNED} x2 on-failure=continue"), BUILT.to_owned()),
        (format!("{IDLE} x0 on-failure=pause"), format!("{PUSHED}@{pushed}")),
        (format!("{API} global on-failure=continue parallel=0"), PUSHED.to_owned()),
    ] {
        let mut spec = testkit::notation::service(&format!("{notation} delay=1s monitor=0s")).spec;
        spec.task.container.image = image;
        on_leader(cluster, |control| async move { control.create_service(spec).await.map(drop) });
    }
}

/// Builds a tag twice, and deploys it after an election. The leader fails again during the updates.
fn rebuild(cluster: &mut Cluster) {
    build_on_manager(cluster);
    let built = on_node(cluster, WORKER, NodeImages::build);
    kill_leader(cluster);
    settle(cluster);
    update(cluster, PINNED, |spec| spec.task.container.image = format!("{BUILT}@{built}"));
    update(cluster, UNPINNED, |spec| spec.task.force_update += 1);
    kill_leader(cluster);
}

/// Loses both keepers of the previous image, one after the other.
fn roll_back_after_losses(cluster: &mut Cluster) {
    let (previous, _) = service(PINNED).rollback_target().expect("the service was updated");
    for host in holders(cluster, &previous.task.container.image) {
        cluster.crash(host, Crash::PowerLoss, LIMIT * 2);
        content::with(|content| content.remove(|holder, _| holder == host));
        cluster.run_until(LIMIT, |cluster| check_copies(cluster));
        faults::heal(cluster);
        settle(cluster);
    }
    roll_back(cluster, PINNED);
}

/// Removes all copies of the latest build while earlier ones remain, and lets the replicas restart.
fn lose_image(cluster: &mut Cluster) {
    let built = build_on_manager(cluster);
    cluster.run_until(LIMIT, |cluster| check_copies(cluster));
    content::with(|content| content.remove(|_, image| image == built));
    for (host, task) in containers(cluster, UNPINNED) {
        cluster.host(host).runtime.exit(task, 1);
        cluster.host(host).wake();
    }
    cluster.run_for(SETTLING_TIME);
    cluster.run_until(LIMIT, |_| {
        let kept = latest_view().kept_image(BUILT).cloned().expect("a service needs it");
        require!(kept.holders().next().is_none(), "a lost image counts as held: {kept:?}");
        require!(!kept.last_holders.is_empty(), "a lost image has no last holders");
        Ok(())
    });
    assert!(containers(cluster, UNPINNED).is_empty(), "a replica runs although its image is lost");
    on_node(cluster, WORKER, NodeImages::build);
}

/// Lets one task follow a moved tag. Then tasks start on all nodes while the registry refuses.
fn lose_registry(cluster: &mut Cluster) {
    let pushed = content::with(Content::push);
    let (host, task) = containers(cluster, API).pop().expect("the service has converged");
    cluster.host(host).runtime.exit(task, 1);
    cluster.host(host).wake();
    settle(cluster);
    assert_eq!(acknowledged(PUSHED), Some(pushed), "a task has not followed its tag");

    content::with(|content| content.is_registry_refusing = true);
    update(cluster, API, |spec| spec.task.force_update += 1);
    update(cluster, IDLE, |spec| workload::scale(spec, 2));
    settle(cluster);
    check_update_without_image(cluster);
    content::with(|content| content.is_registry_refusing = false);
}

/// Checks that an update to an image that no node can get fails, and stops no task.
fn check_update_without_image(cluster: &mut Cluster) {
    let (before, pushed) = (containers(cluster, IDLE), content::with(Content::push));
    update(cluster, IDLE, |spec| spec.task.container.image = format!("{PUSHED}@{pushed}"));
    cluster.run_until(LIMIT, |_| {
        let state = service(IDLE).update_status.as_ref().map(|status| status.state);
        require!(state == Some(UpdateState::Paused), "the update without an image is {state:?}");
        Ok(())
    });
    cluster.run_for(SETTLING_TIME);
    assert_eq!(containers(cluster, IDLE), before, "an update has stopped a task before it had its image");
    roll_back(cluster, IDLE);
}

fn settle(cluster: &mut Cluster) {
    cluster.run_until(LIMIT, |cluster| {
        convergence::check(cluster)?;
        require!(!latest_view().services().any(|service| service.is_rolling_out()), "an update does not end");
        check_copies(cluster)
    });
    check_tag(cluster);
}

/// Checks that a random manager pins the image that was built last.
fn check_tag(cluster: &mut Cluster) {
    let host = HostId(cluster.rng.random_range(MANAGERS));
    assert_eq!(on_node(cluster, host, NodeImages::pin), acknowledged(BUILT), "{host} pins an earlier build");
}

/// Checks the images of specs and rollback targets, and that of the last successful revision if the registry lacks it.
fn check_copies(cluster: &Cluster) -> Result<(), String> {
    let view = latest_view();
    for service in view.services() {
        let mut revisions = view.revisions_of_service(service.id);
        let good = revisions.rfind(|revision| revision.outcome() == model::RevisionOutcome::Succeeded);
        let good = good.into_iter().flat_map(|revision| revision.spec.task.images());
        for name in service.images().chain(good.filter(|name| name.starts_with(BUILT))) {
            let hosts = holders(cluster, name);
            require!(hosts.len() == 2, "{name} is kept by {hosts:?}: {:?}", view.kept_image(name));
        }
    }
    Ok(())
}

/// Returns the running hosts that hold an image according to the log, and do have its latest content.
fn holders(cluster: &Cluster, name: &str) -> Vec<HostId> {
    let Some(kept) = latest_view().kept_image(name).cloned() else { return Vec::new() };
    let (tag, pinned) = content::parse(name).expect("the workload has no other images");
    let resolved = kept.resolved.get(node::ARCHITECTURE).map(|resolved| resolved.image);
    let Some(digest) = pinned.or(resolved.max(acknowledged(tag))) else { return Vec::new() };
    let keepers = cluster.hosts.iter().filter(|host| kept.holders().any(|node| host.node() == Some(node)));
    let has_copy = |host: &HostId| content::with(|content| content.copies.contains(&(*host, digest)));
    keepers.map(|host| host.id).filter(has_copy).collect()
}

fn kill_leader(cluster: &mut Cluster) {
    let delay = cluster.millis(0..400);
    cluster.run_for(delay);
    let (leader, _) = cluster.leader().expect("no manager has failed");
    cluster.crash(leader, Crash::Process, Duration::from_secs(1));
    cluster.run_for(SETTLING_TIME);
    check_tag(cluster);
}

fn build_on_manager(cluster: &mut Cluster) -> Digest {
    let host = HostId(cluster.rng.random_range(MANAGERS));
    on_node(cluster, host, NodeImages::build)
}

fn update(cluster: &mut Cluster, name: &str, change: impl FnOnce(&mut ServiceSpec)) {
    let stored = service(name);
    let mut spec = stored.spec.clone();
    change(&mut spec);
    on_leader(cluster, |control| async move {
        control.update_service(stored.id, stored.meta.version, spec).await
    });
}

fn roll_back(cluster: &mut Cluster, name: &str) {
    let stored = service(name);
    on_leader(
        cluster,
        |control| async move { control.rollback_service(stored.id, stored.meta.version).await },
    );
}

fn on_leader<F>(cluster: &mut Cluster, write: impl FnOnce(Control) -> F)
where
    F: Future<Output = Result<(), control::Error>> + Send + 'static,
{
    let (leader, control) = cluster.leader().expect("the cluster has converged");
    on_node(cluster, leader, |_| write(control)).expect("a write succeeds without faults");
    // Managers publish their views with a delay.
    cluster.run_for(Duration::from_millis(50));
}

/// Runs a command on a host, and returns its result.
fn on_node<T, F>(cluster: &mut Cluster, host: HostId, command: impl FnOnce(NodeImages) -> F) -> T
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    cluster.run_until(LIMIT, |cluster| {
        require!(cluster.host(host).member().is_some(), "the daemon of {host} does not start");
        Ok(())
    });
    let (sender, mut receiver) = oneshot::channel();
    let work = command(cluster.host(host).runtime.images());
    cluster.host(host).spawn(|_| async move {
        let _run_has_ended = sender.send(work.await);
    });
    let mut result = None;
    cluster.run_until(LIMIT, |_| {
        result = receiver.try_recv().ok();
        require!(result.is_some(), "a command on {host} does not return");
        Ok(())
    });
    result.expect("the command has returned")
}

fn acknowledged(tag: &str) -> Option<Digest> {
    content::with(|content| content.acknowledged.get(tag).copied())
}

fn service(name: &str) -> Arc<Service> {
    latest_view().service_by_name(name).cloned().expect("the service exists")
}

fn latest_view() -> View {
    history::with(|history| history.latest_view())
}
