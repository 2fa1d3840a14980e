//! An autoscaled service whose clients all reach one host.

use std::cell::Cell;
use std::convert::Infallible;
use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use engine_json::extension::{LoadQuery, LoadReport, ProxyLoad};
use tokio::time::MissedTickBehavior;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::IntervalStream;

use super::{LIMIT, RECOVERY_LIMIT};
use crate::cluster::Cluster;
use crate::convergence::{self, require};
use crate::history;
use crate::host::{Crash, HostId};

const SERVICE: &str = "elastic delay=0s publish=90:80 drover.port.80.app_protocol=http drover.autoscale=0..3 \
                       drover.autoscale.target=requests=1 drover.autoscale.down_delay=1s";
const ENTRY: HostId = HostId(4);

thread_local! {
    /// The requests in flight on that host; `None` while its proxy does not answer.
    static REQUESTS: Cell<Option<f64>> = const { Cell::new(Some(0.0)) };
}

/// Checks that the replicas follow the load, and that a new leader keeps them while it lacks measurements.
pub fn follow_load(cluster: &mut Cluster) {
    cluster.on_manager(|control| async move {
        control
            .create_service(testkit::notation::service(SERVICE).spec)
            .await
            .expect("a service can be created");
    });
    wait_for_replicas(cluster, 0);
    REQUESTS.set(Some(50.0));
    wait_for_replicas(cluster, 3);

    REQUESTS.set(None);
    let (leader, _) = cluster.leader().expect("the cluster has converged");
    cluster.crash(leader, Crash::PowerLoss, Duration::from_secs(1));
    convergence::wait(cluster, RECOVERY_LIMIT, |_| Ok(()));
    cluster.run_for(Duration::from_secs(4));
    assert_eq!(replicas(), Some(3), "missing measurements have removed replicas");

    // The service keeps this load during the faults that follow.
    REQUESTS.set(Some(1.5));
    wait_for_replicas(cluster, 2);
}

fn wait_for_replicas(cluster: &mut Cluster, count: u64) {
    convergence::wait(cluster, LIMIT, |_| {
        require!(replicas() == Some(count), "elastic has {:?} replicas instead of {count}", replicas());
        Ok(())
    });
}

fn replicas() -> Option<u64> {
    history::with(|history| history.latest_view()).service_by_name("elastic")?.spec.replicas()
}

/// Serves the route of a host for its load.
pub async fn report_load(State(host): State<HostId>, Json(query): Json<LoadQuery>) -> Body {
    let mut interval = tokio::time::interval(Duration::from_millis(500));
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    Body::from_stream(IntervalStream::new(interval).map(move |_| {
        let requests = if host == ENTRY { REQUESTS.get() } else { Some(0.0) };
        let proxy = requests.map(|requests| {
            let used = query.services.keys().filter(|_| requests > 0.0);
            used.map(|id| (id.clone(), ProxyLoad { requests, held_connections: 0.0, has_backlog: true }))
                .collect()
        });
        Ok::<_, Infallible>(format!("{}\n", serde_json::json!(LoadReport { proxy, ..LoadReport::default() })))
    }))
}
