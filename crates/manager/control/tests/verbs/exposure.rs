//! Restrictions of routes across removals, deployments and rollbacks.

use control::{ErrorKind, Rotation};
use model::Risk;

use crate::planned_cluster::PlannedCluster;
use crate::support::Cluster;

const WEB: &str = "web drover.route=http://a.test drover.route.port=80";
const ADMIN: &str = "admin drover.route=http://a.test/admin drover.route.port=80 drover.route.allow=::1";

pub async fn set_cluster_label(manager: &Cluster, name: &str, value: &str) {
    let mut cluster = model::Cluster::clone(manager.view().cluster().unwrap());
    cluster.spec.labels.insert(name.into(), value.into());
    manager.control.update_cluster(cluster.meta.version, cluster.spec, Rotation::default()).await.unwrap();
}

#[tokio::test]
async fn removal_that_opens_a_url_is_named_and_refused_only_on_request() {
    for (name, refuses, accepted, warnings, error) in [
        ("admin", "false", None, 1, None),
        ("admin", "true", None, 1, Some(ErrorKind::FailedPrecondition)),
        ("admin", "true", Some(Risk::RemovedRestriction), 0, None),
        ("web", "true", None, 0, None),
        ("missing", "true", None, 0, Some(ErrorKind::NotFound)),
    ] {
        let cluster = PlannedCluster::with(&[&format!("{WEB} image=v1"), &format!("{ADMIN} image=v1")]).await;
        set_cluster_label(&cluster.manager, label::REFUSE_RISKS.name, refuses).await;
        let control = cluster.manager.control.clone().with_accepted_risks(accepted.into_iter().collect());

        let found = control.removal_warnings(&control.view(), name);
        let result = control.remove_service(name).await;

        assert_eq!(control.view().services().count(), 1 + usize::from(error.is_some()), "{name} {refuses}");
        assert_eq!((found.len(), result.err().map(|it| it.kind)), (warnings, error), "{name} {refuses}");
    }
}
