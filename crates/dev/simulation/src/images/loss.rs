//! Losses of images with checks of containers only, so that they apply to each format.

use std::time::Duration;

use super::content::{self, BUILT, Content, PUSHED};
use super::{IDLE, LIMIT, NodeImages, UNPINNED, WORKER, on_leader, on_node};
use crate::cluster::Cluster;
use crate::convergence::{self, require};
use crate::host::Crash;
use crate::maintenance::containers;
use crate::{clock, faults};

/// Longer than an update and the copies of its image take.
const DEPLOYMENT_TIME: Duration = Duration::from_secs(15);

/// Runs the event of a seed, and returns the time in which the cluster then converges.
pub fn run(cluster: &mut Cluster, seed: u64) -> Duration {
    match seed % 3 {
        0 => lose_latest_build(cluster),
        1 => lose_node(cluster),
        _ => {
            deploy_and_lose_registry(cluster);
            super::check_update_without_image(cluster);
        }
    }
    faults::heal(cluster);
    let healed_at = clock::now();
    cluster.run_until(LIMIT, |cluster| convergence::check(cluster));
    clock::now() - healed_at
}

/// Restarts a task whose image is lost. Its node checks that it gets no earlier build.
fn lose_latest_build(cluster: &mut Cluster) {
    super::build_on_manager(cluster);
    cluster.run_for(DEPLOYMENT_TIME);
    deploy(cluster, UNPINNED, BUILT.to_owned());
    let built = on_node(cluster, WORKER, NodeImages::build);
    cluster.run_for(DEPLOYMENT_TIME);
    super::update(cluster, UNPINNED, |spec| spec.task.force_update += 1);
    cluster.run_for(DEPLOYMENT_TIME);

    content::with(|content| content.remove(|_, image| image == built));
    let (host, task) = containers(cluster, UNPINNED).pop().expect("the service runs");
    cluster.host(host).runtime.exit(task, 1);
    cluster.host(host).wake();
    cluster.run_for(DEPLOYMENT_TIME);
    on_node(cluster, WORKER, NodeImages::build);
}

fn lose_node(cluster: &mut Cluster) {
    deploy_and_lose_registry(cluster);
    let (lost, _) = containers(cluster, IDLE).pop().expect("the service runs");
    cluster.crash(lost, Crash::PowerLoss, LIMIT * 2);
    content::with(|content| content.remove(|host, _| host == lost));
    cluster.run_until(LIMIT, |cluster| {
        let is_replaced = containers(cluster, IDLE).iter().any(|(host, _)| *host != lost);
        require!(is_replaced, "a deployed image has not survived the loss of {lost}");
        Ok(())
    });
}

fn deploy_and_lose_registry(cluster: &mut Cluster) {
    deploy(cluster, IDLE, format!("{PUSHED}@{}", content::with(Content::push)));
    content::with(|content| content.is_registry_refusing = true);
}

fn deploy(cluster: &mut Cluster, name: &str, image: String) {
    let mut spec =
        testkit::notation::service(&format!("{name} x1 on-failure=pause delay=1s monitor=0s")).spec;
    spec.task.container.image = image;
    on_leader(cluster, |control| async move { control.create_service(spec).await.map(drop) });
    cluster.run_for(DEPLOYMENT_TIME);
}
