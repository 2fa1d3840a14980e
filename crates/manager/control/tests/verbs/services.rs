use control::{ErrorKind, Rotation};
use model::{
    ForwardingMode, LogDriver, Mode, PredefinedNetwork, RegistryAuth, SpecVersion, UpdateState, Version,
};

use store::Change;

use crate::support::{Cluster, spec};

#[tokio::test]
async fn service_is_created_with_its_task_template() {
    let cluster = Cluster::new().await;

    let id = cluster.control.create_service(spec("web x3 publish=80:8080")).await.unwrap();

    let service = cluster.service("web");
    assert_eq!((service.id, service.spec_version, service.previous_spec()), (id, SpecVersion(1), None));
    let view = cluster.view();
    let template = view.template(view.service(id).unwrap().template_id()).unwrap();
    assert_eq!((&template.service_name, &template.task), (&service.spec.name, &service.spec.task));
}

#[tokio::test]
async fn one_of_concurrent_creates_with_the_same_name_wins_and_the_rest_conflict() {
    let cluster = Cluster::new().await;

    let makers: Vec<_> = (0..8)
        .map(|_| {
            let control = cluster.control.clone();
            tokio::spawn(async move { control.create_service(spec("web")).await })
        })
        .collect();

    let mut made = 0;
    for maker in makers {
        match maker.await.unwrap() {
            Ok(_) => made += 1,
            Err(error) => {
                assert_eq!(error.kind, ErrorKind::AlreadyExists);
                assert_eq!(
                    error.message,
                    "name conflicts with an existing object: service web already exists"
                );
            }
        }
    }
    assert_eq!((made, cluster.view().service_count()), (1, 1));
}

#[tokio::test]
async fn template_update_increments_the_spec_version_and_scaling_does_not() {
    let cluster = Cluster::new().await;
    let id = cluster.control.create_service(spec("web x1")).await.unwrap();
    let version = || cluster.service("web").meta.version;

    cluster.control.update_service(id, version(), spec("web x5")).await.unwrap();
    let scaled = cluster.service("web");
    assert_eq!((scaled.spec_version, &scaled.spec.mode), (SpecVersion(1), &Mode::Replicated { replicas: 5 }));

    let mut next = spec("web x5");
    next.task.container.image = "other".into();
    cluster.control.update_service(id, version(), next.clone()).await.unwrap();
    let updated = cluster.service("web");
    assert_eq!((updated.spec_version, updated.spec_version_max), (SpecVersion(2), SpecVersion(2)));
    assert_eq!(updated.rollback_target(), Some((scaled.spec, SpecVersion(1))));
    let view = cluster.view();
    assert_eq!(view.templates_of_service(id).count(), 2, "tasks of the former version keep theirs");
    assert_eq!(view.template(updated.template_id()).unwrap().task, next.task);
}

#[tokio::test]
async fn only_task_template_changes_increment_the_spec_version() {
    let cluster = Cluster::new().await;
    for (words, version) in [
        ("web x2 publish=80:80 restart=failure", 1),
        ("web x5 publish=80:80 restart=failure", 1),
        ("web x2 publish=80:80 restart=failure parallel=2 on-failure=rollback", 1),
        ("web x2 publish=80:80 restart=failure where=node.role==worker max=1", 1),
        ("web x2 publish=80:80 publish=81:81 restart=failure", 2),
        ("web x2 restart=failure", 2),
        ("web x2 publish=80:80", 2),
        ("web x2 publish=80:80 restart=failure cpu=1", 2),
    ] {
        let id = cluster.control.create_service(spec("web x2 publish=80:80 restart=failure")).await.unwrap();
        let mut next = spec(words);
        next.labels.insert("tier".into(), "front".into());

        cluster.control.update_service(id, cluster.service("web").meta.version, next).await.unwrap();

        assert_eq!(cluster.service("web").spec_version, SpecVersion(version), "{words}");
        cluster.control.remove_service("web").await.unwrap();
    }
}

#[tokio::test]
async fn rollback_swaps_specs_and_spec_versions_are_never_reused() {
    let cluster = Cluster::new().await;
    let id = cluster.control.create_service(spec("web x1")).await.unwrap();
    let version = || cluster.service("web").meta.version;
    let without = cluster.control.rollback_service(id, version()).await.unwrap_err();
    assert_eq!(
        (without.kind, without.message.as_str()),
        (ErrorKind::FailedPrecondition, "service web does not have a previous spec")
    );
    let mut next = spec("web x4");
    next.task.force_update = 1;
    cluster.control.update_service(id, version(), next.clone()).await.unwrap();

    cluster.control.rollback_service(id, version()).await.unwrap();

    let back = cluster.service("web");
    assert_eq!((back.spec_version, back.spec_version_max), (SpecVersion(1), SpecVersion(2)));
    assert_eq!(
        (back.spec.clone(), back.rollback_target().as_ref()),
        (spec("web x1"), Some(&(next.clone(), SpecVersion(2))))
    );
    let status = back.update_status.unwrap();
    assert_eq!(
        (status.state, status.message.as_str()),
        (UpdateState::RollbackStarted, "manually requested rollback")
    );
    next.task.force_update = 2;
    cluster.control.update_service(id, version(), next).await.unwrap();
    let after = cluster.service("web");
    assert_eq!((after.spec_version, after.update_status), (SpecVersion(3), None));
    cluster.control.rollback_service(id, version()).await.unwrap();
    assert_eq!(cluster.service("web").spec_version, SpecVersion(1));
}

#[tokio::test]
async fn update_with_a_stale_version_is_refused() {
    let cluster = Cluster::new().await;
    let id = cluster.control.create_service(spec("web")).await.unwrap();
    let stale = Version(1);

    let update = cluster.control.update_service(id, stale, spec("web")).await.unwrap_err();
    let rollback = cluster.control.rollback_service(id, stale).await.unwrap_err();

    for error in [update, rollback] {
        assert_eq!(
            (error.kind, error.message.as_str()),
            (ErrorKind::OutOfSequence, "update out of sequence")
        );
    }
}

#[tokio::test]
async fn internal_writes_do_not_outdate_the_version_of_a_client() {
    let cluster = Cluster::new().await;
    let id = cluster.control.create_service(spec("web")).await.unwrap();
    let seen = cluster.service("web");
    let allocated = model::Endpoint { spec: Some(seen.spec.endpoint.clone()), ..seen.endpoint.clone() };
    cluster.put(vec![Change::Put(model::Service { endpoint: allocated, ..seen.clone() }.into())]).await;

    let first = cluster.control.update_service(id, seen.meta.version, spec("web x2")).await;
    let second = cluster.control.update_service(id, seen.meta.version, spec("web x3")).await;

    assert_eq!(first, Ok(()));
    assert_eq!(second.unwrap_err().kind, ErrorKind::OutOfSequence);
}

#[tokio::test]
async fn one_of_concurrent_updates_of_the_same_version_wins() {
    let cluster = Cluster::new().await;
    let id = cluster.control.create_service(spec("web")).await.unwrap();
    let version = cluster.service("web").meta.version;

    let users: Vec<_> = (1..9)
        .map(|replicas| {
            let control = cluster.control.clone();
            let wanted = spec(&format!("web x{replicas}"));
            tokio::spawn(async move { control.update_service(id, version, wanted).await })
        })
        .collect();

    let mut done = 0;
    for user in users {
        match user.await.unwrap() {
            Ok(()) => done += 1,
            Err(error) => {
                assert_eq!(
                    (error.kind, error.message.as_str()),
                    (ErrorKind::OutOfSequence, "update out of sequence")
                );
            }
        }
    }
    assert_eq!(done, 1);
}

#[tokio::test]
async fn invalid_service_updates_are_refused() {
    let cluster = Cluster::new().await;
    let id = cluster.control.create_service(spec("web")).await.unwrap();
    let version = cluster.service("web").meta.version;
    let cases = [
        ("other", ErrorKind::Unimplemented, "renaming services is not supported"),
        ("web job", ErrorKind::Unimplemented, "service mode change is not allowed"),
        ("web x1000001", ErrorKind::Invalid, "1000001 replicas are asked for; a service may have 1000000"),
        ("web x18446744073709551615", ErrorKind::Invalid, "18446744073709551615 replicas are asked for"),
        ("web publish=80:8080/sctp", ErrorKind::Unimplemented, "port 8080/sctp cannot be published"),
        (
            "web on-name=none",
            ErrorKind::NotFound,
            "could not find the corresponding predefined swarm network",
        ),
        ("web on-name=host on-name=bridge", ErrorKind::Invalid, "cannot be on others beside it"),
        ("web on-name=host publish=80:80", ErrorKind::Invalid, "publish them with mode=host, or not at all"),
        ("web on-name=bridge on-name=bridge", ErrorKind::Invalid, "named twice"),
        ("web on-name=nope", ErrorKind::NotFound, "network nope not found"),
        (
            "web on-name=ingress",
            ErrorKind::Invalid,
            "Service cannot be explicitly attached to the ingress network",
        ),
    ];

    for (words, kind, text) in cases {
        let update = cluster.control.update_service(id, version, spec(words)).await.unwrap_err();

        assert_eq!(update.kind, kind, "{words}: {update}");
        assert!(update.message.contains(text), "{words}: {update}");
    }
    let create = cluster.control.create_service(spec("huge x1000001")).await.unwrap_err();
    assert_eq!(create.kind, ErrorKind::Invalid);
    assert_eq!(cluster.service("web").meta.version, version, "what is refused changes nothing");
    cluster.control.create_service(spec("large x1000000")).await.unwrap();
}

#[tokio::test]
async fn network_reference_is_resolved_and_stored_as_an_id() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("net back").await;
    let id = cluster.view().network_by_name("back").unwrap().id.to_string();

    cluster.control.create_service(spec("web on-name=back")).await.unwrap();

    assert_eq!(cluster.service("web").spec.task.networks[0].target, id);
    cluster.control.create_service(spec("api on-name=host host=80:80")).await.unwrap();
    assert_eq!(cluster.service("api").spec.task.networks[0].target, PredefinedNetwork::Host.id().to_string());
}

#[tokio::test]
async fn labels_of_ports_are_checked_and_change_without_a_restart() {
    let cluster = Cluster::new().await;
    let mut wanted = spec("web publish=80:8080");
    let id = cluster.control.create_service(wanted.clone()).await.unwrap();
    let version = || cluster.service("web").meta.version;
    wanted.labels.insert(label::PORT_APP_PROTOCOL.for_port(8080), "http".into());

    cluster.control.update_service(id, version(), wanted.clone()).await.unwrap();
    wanted.labels.insert(label::PORT_PROXY_PROTOCOL.for_port(8080), "v1".into());
    let refused = cluster.control.update_service(id, version(), wanted).await.unwrap_err();

    let service = cluster.service("web");
    assert_eq!(service.spec_version, SpecVersion(1), "the proxy alone needs to know");
    assert_eq!(service.spec.labels.extensions().port(8080).forwarding_mode, ForwardingMode::Http);
    assert_eq!(refused.kind, ErrorKind::Invalid);
}

#[tokio::test]
async fn removing_a_service_frees_its_name() {
    let cluster = Cluster::new().await;
    cluster.control.create_service(spec("web publish=80:8080")).await.unwrap();

    cluster.control.remove_service("web").await.unwrap();

    let again = cluster.control.remove_service("web").await.unwrap_err();
    assert_eq!((again.kind, again.message.as_str()), (ErrorKind::NotFound, "service web not found"));
    cluster.control.create_service(spec("web publish=80:8080")).await.unwrap();
}

#[tokio::test]
async fn service_too_large_for_the_log_is_refused_with_its_size() {
    let cluster = Cluster::new().await;
    let mut large = spec("web");
    large.task.container.env = vec!["x".repeat(2 << 20)];

    let error = cluster.control.create_service(large).await.unwrap_err();

    assert_eq!(error.kind, ErrorKind::Invalid);
    assert!(error.message.contains("one change may take"), "{error}");
}

#[tokio::test]
async fn credentials_are_kept_until_replaced_and_restart_no_task() {
    let cluster = Cluster::new().await;
    let with = |auth: &str| cluster.control.clone().with_registry_auth(Some(RegistryAuth(auth.into())));
    let version = || cluster.service("web").meta.version;
    let kept = || {
        let service = cluster.service("web");
        let auth = cluster.view().template(service.template_id()).unwrap().registry_auth.clone();
        format!("{} {}", service.spec_version.0, auth.map_or_else(|| "none".into(), |auth| auth.0))
    };
    let mut next = spec("web x1");
    next.task.container.image = "other".into();

    let id = with("first").create_service(spec("web x1")).await.unwrap();
    assert_eq!(kept(), "1 first");
    cluster.control.update_service(id, version(), next.clone()).await.unwrap();
    assert_eq!(kept(), "2 first");
    with("second").update_service(id, version(), next).await.unwrap();
    assert_eq!(kept(), "2 second");
    cluster.control.rollback_service(id, version()).await.unwrap();

    // The previous spec is restored, but the latest credentials are kept.
    assert_eq!(kept(), "2 second");
}

#[tokio::test]
async fn cluster_log_driver_is_the_default_for_services() {
    let cluster = Cluster::new().await;
    let driver = |name: &str| Some(LogDriver { name: name.into(), options: Default::default() });
    let mut settings = cluster.view().cluster().unwrap().spec.clone();
    settings.log_driver = driver("local");
    let version = cluster.view().cluster().unwrap().meta.version;
    cluster.control.update_cluster(version, settings, Rotation::default()).await.unwrap();
    let mut own = spec("own");
    own.task.log_driver = driver("none");

    cluster.control.create_service(spec("web")).await.unwrap();
    cluster.control.create_service(own).await.unwrap();

    let given = |name: &str| {
        cluster.view().template(cluster.service(name).template_id()).unwrap().task.log_driver.clone()
    };
    assert_eq!((given("web"), given("own")), (driver("local"), driver("none")));
    assert_eq!(cluster.service("web").spec.task.log_driver, None, "a user sees what a user wrote");
}

#[tokio::test]
async fn each_update_of_a_job_runs_it_again() {
    let cluster = Cluster::new().await;
    let id = cluster.control.create_service(spec("sums job=2/5")).await.unwrap();
    let version = || cluster.service("sums").meta.version;

    cluster.control.update_service(id, version(), spec("sums job=2/5")).await.unwrap();
    let again = cluster.service("sums");
    cluster.control.rollback_service(id, version()).await.unwrap();
    let back = cluster.service("sums");

    assert_eq!((again.spec_version, again.spec_version.job_iteration()), (SpecVersion(2), 1));
    assert!(cluster.view().template(back.template_id()).is_some(), "each run has a template");
    assert_eq!((back.spec_version, back.update_status), (SpecVersion(3), None));
}

#[tokio::test]
async fn placement_change_keeps_the_spec_version() {
    let cluster = Cluster::new().await;
    let id = cluster.control.create_service(spec("web")).await.unwrap();
    let version = || cluster.service("web").meta.version;
    let placement = || {
        let service = cluster.service("web");
        let view = cluster.view();
        let template = view.template(service.template_id()).unwrap();
        (service.spec_version, template.task.placement.clone())
    };

    let moved = spec("web where=node.role==worker");
    cluster.control.update_service(id, version(), moved.clone()).await.unwrap();
    let there = placement();
    cluster.control.rollback_service(id, version()).await.unwrap();

    assert_eq!(there, (SpecVersion(1), moved.task.placement));
    assert_eq!(placement(), (SpecVersion(1), None));
}
