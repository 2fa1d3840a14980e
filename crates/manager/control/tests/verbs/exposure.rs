//! Restrictions of routes across removals, deployments and rollbacks.

use control::{ErrorKind, RollbackTarget, Rotation};
use model::Risk;

use crate::planned_cluster::PlannedCluster;
use crate::releases::{deployed, release};
use crate::support::Cluster;

const WEB: &str = "web drover.route=http://a.test drover.route.port=80";
const ADMIN: &str = "admin drover.route=http://a.test/admin drover.route.port=80 drover.route.allow=::1";

pub async fn set_cluster_label(manager: &Cluster, name: &str, value: &str) {
    let mut cluster = model::Cluster::clone(manager.view().cluster().unwrap());
    cluster.spec.labels.insert(name.into(), value.into());
    manager.control.update_cluster(cluster.meta.version, cluster.spec, Rotation::default()).await.unwrap();
}

#[tokio::test]
async fn removal_that_opens_a_url_is_refused_until_it_is_accepted() {
    for (name, accepted, error) in [
        ("admin", None, Some(ErrorKind::FailedPrecondition)),
        ("admin", Some(Risk::RemovedRestriction), None),
        ("web", None, None),
        ("missing", None, Some(ErrorKind::NotFound)),
    ] {
        let cluster = PlannedCluster::with(&[&format!("{WEB} image=v1"), &format!("{ADMIN} image=v1")]).await;
        let control = cluster.manager.control.clone().with_accepted_risks(accepted.into_iter().collect());

        let result = control.remove_service(name).await;

        assert_eq!(control.view().services().count(), 1 + usize::from(error.is_some()), "{name}");
        assert_eq!(result.err().map(|it| it.kind), error, "{name}");
    }
}

/// Lets a change end, and checks the route in each state. A new leader may have got the last one as a snapshot.
async fn assert_stays_restricted(cluster: &mut PlannedCluster, image: &str) {
    let check = |view: &store::View| {
        let entry_points = control::entry_points(view, view.service_by_name("web").unwrap());
        assert_eq!(entry_points[0].restrictions, ["allow=192.0.2.0/24"], "{image}");
        assert_eq!(entry_points[0].bound_sets, ["office"], "{image}");
    };
    cluster.run_observed(40, check).await;
    check(&wire::snapshot::decode(&wire::snapshot::encode(&cluster.manager.view())).unwrap());
    assert_eq!(cluster.running("web"), image);
}

#[tokio::test]
async fn bound_set_survives_deployments_rollbacks_and_snapshots() {
    let mut cluster = deployed(&format!("{WEB} image=v1")).await;
    set_cluster_label(&cluster.manager, "drover.options.office.allow", "192.0.2.0/24").await;
    set_cluster_label(&cluster.manager, "drover.options.office.hosts", "a.test").await;

    release(&cluster, &format!("{WEB} image=v2")).await;
    assert_stays_restricted(&mut cluster, "v2").await;

    let target = RollbackTarget::Stack { name: "shop".into(), number: None };
    cluster.manager.control.roll_back(&target, None).await.unwrap();
    assert_stays_restricted(&mut cluster, "v1").await;

    cluster.deploy(&[&format!("{WEB} image=v3")]).await;
    assert_stays_restricted(&mut cluster, "v3").await;

    cluster.roll_back("web").await;
    assert_stays_restricted(&mut cluster, "v1").await;

    cluster.update(&format!("{WEB} image=bad on-failure=rollback")).await;
    assert_stays_restricted(&mut cluster, "v1").await;

    cluster.manager.control.remove_service("web").await.unwrap();
    release(&cluster, &format!("{WEB} image=v4")).await;
    assert_stays_restricted(&mut cluster, "v4").await;
}
