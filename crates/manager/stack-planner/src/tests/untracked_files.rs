//! Deployments from several checkouts, whose untracked files differ.

use engine_json::{InputFile, InputKind, InputSetting, StackRequest, UnsetVariable};
use model::{Release, ReleaseKind, ReleaseState};
use serde_json::json;
use store::Change;
use test_manager::TestManager;

use super::{container, deploy, refusal, request, with_secret};

const CONFLICT: &str = "service shop_web: risk untracked-file: ./file, which Git does not track, differs from the \
                        deployed one, which came from another checkout: to keep the deployed values, ";

fn with_file(
    mut request: StackRequest,
    checkout: &str,
    kind: InputKind,
    content: &str,
    setting: &str,
) -> StackRequest {
    let settings = [InputSetting { service: "shop_web".to_owned(), field: setting.to_owned() }].into();
    request.variables.checkout = if checkout == "no-git" { String::new() } else { checkout.to_owned() };
    request
        .variables
        .untracked_files
        .insert("file".into(), InputFile { kind, digest: content.into(), settings });
    request
}

/// Parses `CHECKOUT CONTENT [OPTION]`. The first character of the content is the value of a variable of `web`, and the rest
/// is unused. Each `number` is another version of both services.
fn parse(step: &str, number: usize) -> StackRequest {
    let words = Vec::from_iter(step.split(' '));
    let (checkout, content, option) = (words[0], words[1], words.get(2).copied());
    let version = format!("VERSION={number}");
    let web = container(&json!({"Env": [format!("A={}", &content[..1]), &version]}));
    let mut request = request(&[("other", container(&json!({"Env": [&version]}))), ("web", web)]);
    request.accept_risks.extend((option == Some("accept")).then(|| "untracked-file".to_owned()));
    request.accept_risks.extend((option == Some("other-risk")).then(|| "file-conflict".to_owned()));
    let kind = if option == Some("named") { InputKind::NamedEnvFile } else { InputKind::ProjectEnvFile };
    with_file(request, checkout, kind, content, &format!("{}.A", UnsetVariable::ENVIRONMENT))
}

/// Gives the last release an outcome, or makes it the rollback of the one before. No task runs here, so that the services
/// keep their specs, as in a paused release.
async fn end_last_release(manager: &TestManager, outcome: &str) {
    let view = manager.view();
    let mut release = Release::clone(view.releases_of_stack("shop").next_back().unwrap());
    match outcome {
        "paused" => release.state = ReleaseState::Failed,
        "failed" => {
            release.state = ReleaseState::Failed;
            release.rollback = Some(release.id);
        }
        "cancelled" => release.state = ReleaseState::Cancelled,
        _ => {
            release.kind =
                ReleaseKind::Rollback { to: outcome.strip_prefix("restores-").unwrap().parse().unwrap() }
        }
    }
    manager.put(vec![Change::Put(release.into())]).await;
}

#[tokio::test]
async fn only_a_checkout_that_has_deployed_the_present_content_may_replace_it() {
    for (history, last, is_refused) in [
        ("server p", "server q", false),
        ("server p", "laptop p", false),
        ("server p", "laptop d", true),
        ("server p", "laptop d accept", false),
        ("server p", "laptop d other-risk", true),
        ("server p", "laptop d named", false),
        ("server p named", "laptop d", true),
        ("server p, laptop p", "laptop q", false),
        ("server p, laptop p", "server q", false),
        ("server p, laptop p, server q", "laptop p", true),
        ("server p, laptop d accept", "laptop e", false),
        ("server p, laptop d accept", "server p", true),
        ("no-git p", "laptop d", true),
        ("no-git p", "laptop p", false),
        ("laptop p", "no-git q", false),
        // A failed release without a rollback still runs.
        ("server p, paused", "laptop d", true),
        ("server p, laptop p, server q, paused", "laptop p", true),
        // A difference that changes no value.
        ("server p", "laptop p+", false),
        ("server p, laptop p+", "server q", false),
        ("server p, laptop p+", "laptop d+", true),
        // The release of a new content does not last.
        ("server p, laptop p, laptop q, failed", "server p", false),
        ("server p, laptop p, laptop q, failed", "server r", false),
        ("server p, laptop p, laptop q, failed", "laptop r", false),
        ("server p, laptop p, laptop q, cancelled", "clone p", false),
        ("server p, laptop d accept, failed", "laptop e", true),
        ("server p, laptop p, laptop q, laptop q, restores-2", "server p", false),
        // A later release does not last.
        ("server p, laptop p, server q, server q, failed", "laptop p", true),
        ("server p, laptop p, server q, server q, restores-3", "laptop p", true),
    ] {
        let manager = TestManager::new().await;
        for (number, step) in history.split(", ").enumerate() {
            if step.contains(' ') {
                deploy(&manager, &parse(step, number)).await;
            } else {
                end_last_release(&manager, step).await;
            }
        }

        let text = refusal(&manager, &parse(last, 100)).await;

        assert_eq!(text.contains(CONFLICT), is_refused, "{history}; {last}: {text}");
        let remedy = "`drover stack env import shop` where production's file is, not here";
        assert_eq!(text.contains(remedy), is_refused, "{text}");
        assert!(text.is_empty() != is_refused && !text.contains("shop_other"), "{history}; {last}: {text}");
    }
}

#[tokio::test]
async fn file_without_a_record_is_not_refused() {
    let manager = TestManager::new().await;
    deploy(&manager, &request(&[("web", container(&json!({"Env": ["A=p"]})))])).await;

    assert_eq!(refusal(&manager, &parse("laptop d", 1)).await, "");
}

#[tokio::test]
async fn conflict_needs_a_change_of_the_secret_environment_or_mount_of_the_file() {
    const SECRETS: &str = "TaskTemplate.ContainerSpec.Secrets";
    let web = |secret: &str, env: &[&str], sources: [&str; 2]| {
        let mounts = [("/a", sources[0]), ("/b", sources[1])].map(
            |(target, source)| json!({"Type": "bind", "Source": source, "Target": target, "ReadOnly": true}),
        );
        with_secret(request(&[("web", container(&json!({"Env": env, "Mounts": mounts})))]), secret)
    };
    for (kind, setting, changed, remedy) in [
        (InputKind::Secret, SECRETS, web("dev", &[], ["/1", "/1"]), Some("move your file away")),
        (
            InputKind::EnvFile,
            UnsetVariable::ENVIRONMENT,
            web("key", &["DEBUG=1"], ["/1", "/1"]),
            Some("use the file"),
        ),
        (InputKind::EnvFile, UnsetVariable::ENVIRONMENT, web("new", &[], ["/1", "/1"]), None),
        (InputKind::Other, "/a", web("key", &[], ["/2", "/1"]), Some("use the file")),
        (InputKind::Other, "/a", web("key", &[], ["/1", "/2"]), None),
    ] {
        let manager = TestManager::new().await;
        deploy(&manager, &with_file(web("key", &[], ["/1", "/1"]), "server", kind, "p", setting)).await;

        let text = refusal(&manager, &with_file(changed, "laptop", kind, "d", setting)).await;

        assert_eq!(text.contains(CONFLICT), remedy.is_some(), "{setting}: {text}");
        assert!(text.contains(remedy.unwrap_or_default()), "{setting}: {text}");
    }
}
