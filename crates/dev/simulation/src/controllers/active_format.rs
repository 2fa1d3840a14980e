//! The upgrade of a cluster that starts with a hold on the previous format.

use std::time::Duration;

use control::Rotation;
use model::{FormatVersion, NodeState};
use store::View;

use super::LIMIT;
use super::procedures::{WORKER, update_cluster};
use crate::cluster::Cluster;
use crate::convergence::require;
use crate::host::Crash;
use crate::{convergence, history};

/// Several checks of the controller.
const SETTLING_TIME: Duration = Duration::from_secs(1);

/// Checks that the format waits for the hold and for an older node, and that this node cannot return after the rise.
pub fn upgrade(cluster: &mut Cluster) {
    assert_eq!(latest_view().format(), FormatVersion::PREVIOUS, "the format has risen despite the hold");
    let node = cluster.host(WORKER).node().expect("it has joined");
    let stored = move || latest_view().node(node).expect("it is not removed").clone();
    restart_worker(cluster, FormatVersion::PREVIOUS);
    cluster.run_until(LIMIT, |_| {
        require!(stored().format_version() == Some(FormatVersion::PREVIOUS), "{WORKER} has not gone back");
        Ok(())
    });

    let release =
        |spec: &mut model::ClusterSpec| drop(spec.labels.insert(label::HOLD_FORMAT.into(), "false".into()));
    update_cluster(cluster, release, Rotation::default());
    cluster.run_for(SETTLING_TIME);
    assert_eq!(latest_view().format(), FormatVersion::PREVIOUS, "the format has risen without {WORKER}");

    restart_worker(cluster, FormatVersion::CURRENT);
    cluster.run_until(LIMIT, |_| {
        require!(latest_view().format() == FormatVersion::CURRENT, "the active format has not risen");
        Ok(())
    });

    restart_worker(cluster, FormatVersion::PREVIOUS);
    cluster.run_until(LIMIT, |_| {
        require!(stored().status.state == NodeState::Down, "the older {WORKER} has a session");
        Ok(())
    });
    restart_worker(cluster, FormatVersion::CURRENT);
    cluster.run_until(LIMIT, |cluster| convergence::check(cluster));
}

fn restart_worker(cluster: &mut Cluster, version: FormatVersion) {
    cluster.crash(WORKER, Crash::Process, Duration::ZERO);
    cluster.host(WORKER).runtime.set_format_version(version);
}

fn latest_view() -> View {
    history::with(|history| history.latest_view())
}
