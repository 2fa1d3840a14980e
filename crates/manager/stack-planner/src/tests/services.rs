use engine_json::{PinnedImage, StackImages};
use model::{FormatVersion, RevisionState, Timestamp};
use store::Change;

use super::*;

fn labeled(name: &str, text: &str) -> StackRequest {
    request(&[("web", json!({"Labels": {(name): text}}))])
}

fn port(number: u16) -> Value {
    json!({"EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": number}]}})
}

#[tokio::test]
async fn settings_that_the_file_lacks_stay() {
    for (name, stored, other) in [
        (label::ANONYMOUS_VOLUMES.name, "slot", "disposable"),
        (label::ACCEPT_RISKS.name, "two-writers", "none"),
    ] {
        let manager = TestManager::new().await;
        deploy(&manager, &labeled(name, stored)).await;

        let without = deploy(&manager, &request(&[("web", json!({}))])).await;
        deploy(&manager, &labeled(name, other)).await;

        assert_eq!(steps(&without), ["keep service shop_web"], "{name}");
        assert_eq!(manager.service("shop_web").requested_spec().labels[name], other);
    }
}

#[tokio::test]
async fn count_stays_unless_the_file_has_one() {
    let replicas = |count: u64| request(&[("web", json!({"Mode": {"Replicated": {"Replicas": count}}}))]);
    let (manager, mut kept) = (TestManager::new().await, replicas(7));
    kept.release.services[0].keep_replicas = true;
    deploy(&manager, &replicas(5)).await;

    for (request, expected) in [(request(&[("web", json!({}))]), 5), (kept, 5), (replicas(6), 6)] {
        deploy(&manager, &request).await;

        assert_eq!(manager.service("shop_web").requested_spec().replicas(), Some(expected));
    }
}

#[tokio::test]
async fn port_moves_to_a_service_that_precedes_its_owner() {
    let manager = TestManager::new().await;
    deploy(&manager, &request(&[("a", port(8001)), ("b", port(8002))])).await;

    let twice = refusal(&manager, &request(&[("a", port(8002)), ("b", port(8002))])).await;
    let moved = deploy(&manager, &request(&[("a", port(8002)), ("b", port(8003))])).await;

    assert!(twice.starts_with("compose.yaml:a: service shop_a: "), "{twice}");
    assert_eq!(moved.changes[0], "shop_a: public ports: 8001:80/tcp removed, 8002:80/tcp added");
}

#[tokio::test]
async fn refusal_names_the_keys_of_a_compose_file() {
    let fields = json!({"Labels": {(label::AUTOSCALE.name): "1..3"}});

    let text = refusal(&TestManager::new().await, &request(&[("web", fields)])).await;

    assert!(text.contains("set deploy.x-drover-autoscale_target to"), "{text}");
    assert!(text.contains("deploy.resources.reservations.cpus;") && !text.contains("--"), "{text}");
}

#[tokio::test]
async fn service_that_the_files_lack_is_named_or_pruned() {
    let (manager, api) = (TestManager::new().await, request(&[("api", json!({}))]));
    deploy(&manager, &request(&[("web", json!({}))])).await;

    let kept = deploy(&manager, &api).await;
    let pruned = deploy(&manager, &StackRequest { prune: Some(true), ..api }).await;

    assert_eq!(
        kept.warnings,
        ["Services that are not in the files stay until you deploy with --prune: shop_web"]
    );
    assert_eq!(steps(&pruned), ["remove service shop_web", "keep service shop_api"]);
}

#[tokio::test]
async fn index_refuses_a_stack_that_has_changed() {
    let (manager, mut request) = (TestManager::new().await, request(&[("web", json!({}))]));
    request.check_index = Some(plan(&manager, &request).await.unwrap().output.index);

    deploy(&manager, &request).await;

    assert!(refusal(&manager, &request).await.contains("has changed since it was planned"));
}

#[tokio::test]
async fn risk_is_refused_or_accepted() {
    let restricted = json!({"Labels": {(label::PORT_HOST_IP.for_port(80)): "127.0.0.1"}});
    for (accepts, expected) in [(false, "refused"), (true, "accepted")] {
        let manager = TestManager::new().await;
        let mut fields = port(8001);
        merge(&mut fields, &restricted);
        deploy(&manager, &request(&[("web", fields)])).await;
        let accept_risks = Vec::from_iter(accepts.then(|| "removed-restriction".to_owned()));
        let opened = StackRequest { accept_risks, ..request(&[("web", port(8001))]) };

        let found = match refusal(&manager, &opened).await {
            text if text.contains("--accept-risk removed-restriction") => "refused",
            _ if deploy(&manager, &opened).await.risks.is_empty() => "accepted",
            _ => "reported",
        };

        assert_eq!(found, expected, "{accepts}");
    }
}

#[tokio::test]
async fn env_file_that_changes_a_running_value_is_named_without_it() {
    let env = |variables: [&str; 2]| request(&[("web", container(&json!({"Env": variables})))]);
    let (manager, mut interpreted) = (TestManager::new().await, env(["CUT=x", "EDITED=new"]));
    deploy(&manager, &env(["CUT=x #y", "EDITED=old"])).await;
    let lines = [("CUT=x #y", "CUT=x"), ("EDITED='new'", "EDITED=new")];
    interpreted.interpreted_variables = lines.map(|(literal, value)| (literal.into(), value.into())).into();

    let notes = deploy(&manager, &interpreted).await.notes;

    assert!(
        notes.len() == 1 && notes[0].contains("the running value of CUT") && !notes[0].contains("x #y"),
        "{notes:?}"
    );
}

#[tokio::test]
async fn client_resolves_each_name_and_a_failed_registry_keeps_the_digest() {
    let (manager, mut request) = (TestManager::new().await, request(&[("a", json!({})), ("b", json!({}))]));
    request.images.resolve = ResolveImage::Always;
    let image = format!("app:1@sha256:{}", "a".repeat(64));

    let Outcome::Incomplete(queries) = outcome(&manager, &request, &Observations::default()).await else {
        panic!()
    };
    request
        .images
        .resolved
        .insert("app:1".into(), Some(PinnedImage { image: image.clone(), platforms: Vec::new() }));
    deploy(&manager, &request).await;
    request.images.resolved.insert("app:1".into(), None);
    let failed = deploy(&manager, &request).await;

    assert_eq!(Vec::from_iter(queries.client.images), ["app:1"]);
    assert_eq!(steps(&failed), ["keep service shop_a", "keep service shop_b"]);
    assert_eq!(Vec::from_iter(failed.unresolved_images), [("app:1".to_owned(), Some(image))]);
}

#[tokio::test]
async fn stack_is_deployed_while_the_previous_format_is_held() {
    let manager = TestManager::with_format(FormatVersion::PREVIOUS, || Timestamp(1_000)).await;

    deploy(&manager, &with_secret(request(&[("web", json!({}))]), "a")).await;

    assert_eq!(manager.service("shop_web").spec.task.container.secrets[0].name, "shop_key");
}

#[tokio::test]
async fn deleted_setting_of_updates_is_a_change() {
    let manager = TestManager::new().await;
    let named = json!({"Parallelism": 1, "FailureAction": "pause", "Order": "stop-first"});
    let omitted = json!({"Parallelism": 1, "DefaultParallelism": true});
    deploy(&manager, &request(&[("web", json!({"UpdateConfig": named}))])).await;

    deploy(&manager, &request(&[("web", json!({"UpdateConfig": omitted}))])).await;

    assert_eq!(manager.service("shop_web").requested_spec().update, Some(model::UpdateConfig::default()));
}

/// Returns a request for a job and a service with the default image `shop-app`. With a `digest`, the client has built it.
fn with_default_image(digest: Option<char>) -> StackRequest {
    let service = container(&json!({"Image": "shop-app"}));
    let mut job = service.clone();
    job["Mode"] = json!({"Replicated": null, "ReplicatedJob": {"MaxConcurrent": 1}});
    let mut request = request(&[("migrate", job), ("web", service)]);
    request.images.resolve = ResolveImage::Always;
    request.images.default_names = vec!["shop-app".to_owned()];
    if let Some(digest) = digest {
        let image = format!("shop-app:latest@sha256:{}", digest.to_string().repeat(64));
        let built = PinnedImage { image, platforms: Vec::new() };
        request.images.built.insert("shop-app:latest".to_owned(), Some(built));
    }
    request
}

/// Deploys a request, and lets the revisions of its services succeed, although their tasks never start.
pub(super) async fn deploy_successfully(manager: &TestManager, request: &StackRequest) {
    deploy(manager, request).await;
    for service in &request.release.services {
        let id = manager.service(&service.spec.name).id;
        let mut revision = (**manager.view().latest_revision(id).unwrap()).clone();
        revision.state = RevisionState::Succeeded;
        manager.put(vec![Change::Put(revision.into())]).await;
    }
}

#[tokio::test]
async fn deployment_without_a_build_is_refused_while_a_build_has_not_succeeded() {
    let manager = TestManager::new().await;
    let missing_builds =
        async || plan(&manager, &with_default_image(None)).await.unwrap().output.missing_builds;
    deploy_successfully(&manager, &with_default_image(Some('a'))).await;
    assert_eq!(missing_builds().await, [""; 0]);

    deploy(&manager, &with_default_image(Some('b'))).await;

    let refusals = missing_builds().await;
    assert!(refusals[1].starts_with("service shop_web needs --build"), "{refusals:?}");
}

#[tokio::test]
async fn kept_image_is_that_of_a_queued_release() {
    let (manager, mut keeping) = (TestManager::new().await, with_default_image(None));
    keeping.images = StackImages { resolve: ResolveImage::Changed, ..StackImages::default() };
    deploy(&manager, &with_default_image(Some('a'))).await;
    // It waits for the job of the first release.
    deploy(&manager, &with_default_image(Some('b'))).await;

    deploy(&manager, &keeping).await;

    let view = manager.control.view();
    let images = Vec::from_iter(view.queued_specs().map(|spec| &spec.task.container.image));
    assert_eq!(images.len(), 4);
    assert!(images.iter().all(|image| image.ends_with("bbb")), "{images:?}");
}

#[tokio::test]
async fn deployment_without_a_build_keeps_a_build_that_has_not_assigned_its_tag() {
    let (manager, mut untagged) = (TestManager::new().await, with_default_image(None));
    let image = format!("shop-app@sha256:{}", "a".repeat(64));
    let built = PinnedImage { image, platforms: Vec::new() };
    untagged.images.built.insert("shop-app:latest".to_owned(), Some(built));
    deploy_successfully(&manager, &untagged).await;

    let plan = deploy(&manager, &with_default_image(None)).await;

    assert_eq!(steps(&plan), ["keep service shop_migrate", "keep service shop_web"]);
    assert_eq!(plan.missing_builds, [""; 0]);
}

#[tokio::test]
async fn image_that_was_rolled_back_is_deployed_again_with_a_warning() {
    let (manager, mut request) = (TestManager::new().await, request(&[("web", json!({}))]));
    request.images.resolve = ResolveImage::Always;
    request.images.buildable = vec!["app:1".to_owned()];
    let mut deploy_digest = async |digit: &str| {
        let image = format!("app:1@sha256:{}", digit.repeat(64));
        request.images.resolved.insert("app:1".into(), Some(PinnedImage { image, platforms: Vec::new() }));
        deploy(&manager, &request).await.warnings.join("\n")
    };
    deploy_digest("a").await;
    assert_eq!(deploy_digest("b").await, "");
    let service = manager.service("shop_web");
    manager.control.rollback_service(service.id, service.meta.version).await.unwrap();

    let warnings = deploy_digest("b").await;

    assert!(warnings.contains("shop_web gets the build of app:1 that was rolled back"), "{warnings}");
}
