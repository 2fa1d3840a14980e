use super::*;
use crate::CommitError;

fn web() -> StackRequest {
    request(&[("web", json!({}))])
}

fn with_network(mut request: StackRequest, fields: &Value) -> StackRequest {
    let mut network = json!({"Name": "shop_default", "Driver": "overlay", "Labels": {(STACK_LABEL): "shop"}});
    merge(&mut network, fields);
    request.networks.push(StackObject { name: "shop_default".into(), spec: from_value(network).unwrap() });
    request.definitions.insert("network shop_default".into(), "compose.yaml:3".into());
    request.release.services[0].spec.task_template.networks =
        from_value(json!([{"Target": "shop_default"}])).unwrap();
    request
}

#[tokio::test]
async fn objects_precede_services_and_are_written_once() {
    let (manager, request) = (TestManager::new().await, with_network(with_secret(web(), "a"), &json!({})));

    let first = deploy(&manager, &request).await;
    let second = deploy(&manager, &request).await;

    assert_eq!(
        steps(&first),
        ["create network shop_default", "create secret shop_key", "create service shop_web"]
    );
    assert_eq!(steps(&second), ["keep service shop_web"]);
    assert!(second.warnings.is_empty() && second.changes.is_empty(), "{second:?}");
}

#[tokio::test]
async fn deployment_is_one_entry() {
    let (manager, request) = (TestManager::new().await, with_network(with_secret(web(), "a"), &json!({})));
    let index = manager.view().index();

    deploy(&manager, &request).await;

    let view = manager.view();
    assert_eq!((view.index(), view.secrets().count(), view.services().count()), (index + 1, 1, 1));
    assert!(view.network_by_name("shop_default").is_some());
}

#[tokio::test]
async fn refused_commit_leaves_no_object() {
    let (manager, request) = (TestManager::new().await, with_network(with_secret(web(), "a"), &json!({})));
    let plan = plan(&manager, &request).await.unwrap();
    manager.control.create_service(testkit::notation::service("shop_web").spec).await.unwrap();
    let index = manager.view().index();

    let result = commit(&manager, &plan).await;

    assert!(matches!(result, Err(CommitError::Failed(_))), "{result:?}");
    assert_eq!(manager.view().index(), index);
}

#[tokio::test]
async fn changed_secret_gets_a_new_version_and_earlier_content_its_former_one() {
    let manager = TestManager::new().await;
    deploy(&manager, &with_secret(web(), "a")).await;

    let changed = deploy(&manager, &with_secret(web(), "b")).await;
    let returned = deploy(&manager, &with_secret(web(), "a")).await;

    assert_eq!(steps(&changed), ["create secret shop_key.2", "update service shop_web"]);
    assert_eq!(steps(&returned), ["update service shop_web"]);
    assert_eq!(returned.changes, ["shop_web: secrets and configs: key changed"]);
}

#[tokio::test]
async fn simultaneous_deployment_outdates_a_plan() {
    let (manager, request) = (TestManager::new().await, with_secret(web(), "a"));
    let earlier = plan(&manager, &request).await.unwrap();
    deploy(&manager, &request).await;

    let result = commit(&manager, &earlier).await;

    assert!(matches!(result, Err(CommitError::Outdated(_))), "{result:?}");
}

#[tokio::test]
async fn existing_network_keeps_its_settings_but_never_silently_lacks_encryption() {
    let manager = TestManager::new().await;
    deploy(&manager, &with_network(web(), &json!({}))).await;

    let internal = deploy(&manager, &with_network(web(), &json!({"Internal": true}))).await;
    let encrypted = refusal(&manager, &with_network(web(), &json!({"Options": {"Encrypted": ""}}))).await;

    assert!(internal.warnings[0].contains("compose.yaml:3: network shop_default keeps its present settings"));
    assert!(encrypted.contains("swarm update --data-path-encryption"), "{encrypted}");
}

#[tokio::test]
async fn missing_external_objects_are_named_together() {
    let (manager, mut request) = (TestManager::new().await, web());
    request.networks.push(StackObject { name: "proxy".into(), spec: None });
    request.configs.push(StackObject { name: "site".into(), spec: None });

    let text = refusal(&manager, &request).await;

    assert!(
        text.contains("\"proxy\" is declared as external") && text.contains("config not found: site"),
        "{text}"
    );
}

#[tokio::test]
async fn pruning_keeps_only_the_objects_that_a_revision_uses() {
    let manager = TestManager::new().await;
    deploy(&manager, &with_secret(web(), "a")).await;
    let labels = [(STACK_LABEL.to_owned(), "shop".to_owned())].into();
    let unused = model::SecretSpec {
        name: "shop_old".into(),
        labels,
        data: SecretData("a".into()),
        is_template: false,
    };
    manager.control.create_secret(model::SecretKind::Config, unused).await.unwrap();

    let plan = plan(&manager, &StackRequest { prune: Some(true), ..web() }).await.unwrap();
    let pruned = commit(&manager, &plan).await.unwrap().pruned;

    let mut lines = Vec::from_iter(
        pruned.iter().map(|it| format!("{} {} {:?}", it.action.as_str(), it.name, it.warnings)),
    );
    lines.sort();
    assert_eq!(lines, ["keep shop_key [\"revision 1 of service shop_web uses it\"]", "remove shop_old []"]);
    assert_eq!(manager.view().secrets().count(), 1);
}
