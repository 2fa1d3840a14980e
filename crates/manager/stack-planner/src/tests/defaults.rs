//! What a deployment does if its command and its files omit a setting.

use engine_json::{PinnedImage, PlanAction, ProjectOrigin, StackRequest};
use model::{FormatVersion, ImageTag, RestartCondition, TagTarget, Timestamp};
use serde_json::json;
use store::Change;
use test_manager::TestManager;

use super::services::deploy_successfully;
use super::{container, deploy, plan, request, steps};

/// Parses `PROJECT FILES SERVICES`. The project `-` is standard input, and a service after `?` is in an inactive profile.
fn from_files(notation: &str) -> StackRequest {
    let words = Vec::from_iter(notation.split(' '));
    let (inactive, active): (Vec<&str>, Vec<&str>) = words[2..].iter().partition(|it| it.starts_with('?'));
    let origin = ProjectOrigin {
        project: words[0].to_owned(),
        files: words[1].split(',').map(str::to_owned).collect(),
        inactive_services: inactive.iter().map(|name| name.replace('?', "shop_")).collect(),
    };
    let services = Vec::from_iter(active.into_iter().map(|name| (name, json!({}))));
    // The checkout has none of the files that the request omits.
    let omitted_files = ["a", "b", "d/a"].map(|file| (file.to_owned(), None)).into();
    StackRequest { origin: (words[0] != "-").then_some(origin), omitted_files, ..request(&services) }
}

async fn removed(manager: &TestManager, request: &StackRequest) -> String {
    let steps = plan(manager, request).await.unwrap().output.steps;
    let removals = steps.into_iter().filter(|step| step.action == PlanAction::Remove);
    Vec::from_iter(removals.map(|step| step.name.replace("shop_", ""))).join(" ")
}

#[tokio::test]
async fn service_is_removed_only_by_the_files_that_have_defined_it_last() {
    for (earlier, last, expected) in [
        ("p a web db", "p a web", "db"),
        ("p a web db", "p b web", ""),
        ("p a web db", "q a web", ""),
        ("p a,b web db", "p a web", ""),
        ("/p d/a web db", "/p/d a web", "db"),
        ("p a web db", "- - web", ""),
        ("- - web db", "p a web", ""),
        ("p a web db", "p a web ?db", ""),
        ("p a web db; p a web ?db", "p a web", "db"),
        ("p a web db; - - web db", "p a web", "db"),
        ("p a web db; p b db", "p a web", ""),
        ("p a web db; p b cache", "p a web", "db"),
    ] {
        let manager = TestManager::new().await;
        for notation in earlier.split("; ") {
            deploy(&manager, &from_files(notation)).await;
        }

        assert_eq!(removed(&manager, &from_files(last)).await, expected, "{earlier}; {last}");
    }
}

#[tokio::test]
async fn service_that_one_deployment_keeps_is_removed_by_the_next() {
    let manager = TestManager::new().await;
    deploy(&manager, &from_files("p a web db")).await;

    let kept = deploy(&manager, &StackRequest { prune: Some(false), ..from_files("p a web") }).await;

    assert_eq!(steps(&kept), ["keep service shop_web"]);
    assert_eq!(removed(&manager, &from_files("p a web")).await, "db");
    assert_eq!(crate::stack_project(&manager.view(), "shop").files, ["a"]);
}

#[tokio::test]
async fn services_of_unrelated_or_unknown_files_are_named() {
    for (earlier, last, expected) in [
        ("p a web", "p b jobs", json!({"shop_web": ["a"]})),
        ("- - web", "p b jobs", json!({"shop_web": []})),
        ("p a web", "p b web jobs", json!({})),
        ("p a,b web debugger", "p a web", json!({})),
        ("- - web", "- - jobs", json!({})),
    ] {
        let manager = TestManager::new().await;
        deploy(&manager, &from_files(earlier)).await;

        deploy(&manager, &from_files(last)).await;

        let project = crate::stack_project(&manager.view(), "shop");
        assert_eq!(json!(project.other_services), expected, "{earlier}; {last}");
    }
}

#[tokio::test]
async fn previous_format_records_and_removes_nothing() {
    let manager = TestManager::with_format(FormatVersion::PREVIOUS, || Timestamp(1_000)).await;

    deploy(&manager, &from_files("p a web db")).await;

    assert!(manager.view().stack_record("shop").is_none());
    assert_eq!(removed(&manager, &from_files("p a web")).await, "");
}

#[tokio::test]
async fn only_a_new_plain_service_stays_stopped() {
    let (manager, mut both) = (TestManager::new().await, from_files("- - new old"));
    both.plain_services = ["shop_new", "shop_old"].map(str::to_owned).into();
    deploy(&manager, &from_files("- - old")).await;

    deploy(&manager, &both).await;
    let repeated = deploy(&manager, &both).await;

    let condition = |name: &str| manager.service(name).spec.task.restart.as_ref().map(|it| it.condition);
    assert_eq!(["shop_new", "shop_old"].map(condition), [Some(RestartCondition::OnFailure), None]);
    assert_eq!(steps(&repeated), ["keep service shop_new", "keep service shop_old"]);
}

fn pinned() -> PinnedImage {
    PinnedImage { image: format!("app:1@sha256:{}", "a".repeat(64)), platforms: Vec::new() }
}

/// Returns a request whose build of `app:1` has this result, or follows its plan.
fn with_build(mut request: StackRequest, built: Option<PinnedImage>) -> StackRequest {
    request.images.built.insert("app:1".to_owned(), built);
    request
}

#[tokio::test]
async fn registry_provides_a_tag_unless_the_stack_has_built_it() {
    for (is_in_registry, was_built, is_forced, is_pulled) in [
        (true, false, false, true),
        (false, false, false, false),
        (true, true, false, false),
        (true, false, true, false),
    ] {
        let manager = TestManager::new().await;
        if was_built {
            deploy(&manager, &with_build(from_files("- - web"), Some(pinned()))).await;
        }
        let mut request = with_build(from_files("- - web"), None);
        request.images.pullable.insert("app:1".to_owned());
        request.images.resolved.insert("app:1".to_owned(), is_in_registry.then(pinned));
        request.images.forces_builds = is_forced;

        let pulled = plan(&manager, &request).await.unwrap().output.pulled_images;

        assert_eq!(pulled.contains("app:1"), is_pulled, "{is_in_registry} {was_built} {is_forced}");
    }
}

#[tokio::test]
async fn pushed_build_without_a_record_is_built_again() {
    let manager = TestManager::with_format(FormatVersion::PREVIOUS, || Timestamp(1_000)).await;
    deploy(&manager, &with_build(from_files("- - web"), Some(pinned()))).await;
    let pushed = TagTarget {
        architecture: "amd64".to_owned(),
        image: format!("sha256:{}", "a".repeat(64)).parse().unwrap(),
        nodes: vec![manager.node],
        tagged_at: Timestamp(0),
        is_from_registry: true,
        superseded: None,
        has_run: false,
    };
    let tag = ImageTag { targets: vec![pushed], ..ImageTag::new("docker.io/library/app:1") };
    manager.put(vec![Change::Put(tag.into())]).await;
    let mut request = with_build(from_files("- - web"), None);
    request.images.pullable.insert("app:1".to_owned());
    request.images.resolved.insert("app:1".to_owned(), Some(pinned()));

    let pulled = plan(&manager, &request).await.unwrap().output.pulled_images;

    assert!(pulled.is_empty(), "{pulled:?}");
}

#[tokio::test]
async fn another_checkout_reuses_the_images_of_its_sources_unless_their_tasks_change() {
    let from = |checkout: &str, sources: &str, variable: &str, built| {
        let mut request = with_build(request(&[("web", container(&json!({"Env": [variable]})))]), built);
        (request.images.checkout, request.images.sources) = (checkout.to_owned(), sources.to_owned());
        request
    };
    let manager = TestManager::new().await;
    deploy_successfully(&manager, &from("ci", "one", "A=1", Some(pinned()))).await;
    deploy(&manager, &from("laptop", "one", "A=1", Some(pinned()))).await;

    for (checkout, sources, variable, is_reused) in [
        ("laptop", "one", "A=1", true),
        ("laptop", "two", "A=1", false),
        ("laptop", "", "A=1", false),
        ("laptop", "one", "A=2", false),
        ("ci", "one", "A=1", false),
    ] {
        let output = plan(&manager, &from(checkout, sources, variable, None)).await.unwrap().output;

        assert_eq!(output.reused_images.contains_key("app:1"), is_reused, "{checkout} {sources} {variable}");
    }
}
