use control::Rotation;

use crate::support::{Cluster, spec};

#[tokio::test]
async fn forward_authentication_of_a_set_warns_of_a_missing_service_and_of_dot_segments() {
    let cluster = Cluster::new().await;
    let mut settings = (**cluster.view().cluster().unwrap()).clone();
    settings.spec.labels.insert("drover.options.sso.forward_auth".into(), "http://sso_auth".into());
    cluster.control.update_cluster(settings.meta.version, settings.spec, Rotation::default()).await.unwrap();
    let warnings = |label, value| {
        let mut web = spec("web");
        for (label, value) in [("drover.route", "a"), ("drover.route.use", "sso"), (label, value)] {
            web.labels.insert(label.into(), value.into());
        }
        control::spec_warnings(&cluster.view(), &web).concat()
    };

    assert!(warnings(model::STACK_LABEL, "shop").contains("'sso_auth' does not exist"));
    assert_eq!(warnings(model::STACK_LABEL, "sso"), "");

    cluster.control.create_service(spec("sso_auth")).await.unwrap();

    assert_eq!(warnings(model::STACK_LABEL, "shop"), "");
    assert!(warnings("drover.route.dot_segments", "true").contains("dot_segments has no effect"));
}
