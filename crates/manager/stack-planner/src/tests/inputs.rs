//! Deployments from checkouts that lack a file or a variable, and the notes that deployments repeat.

use engine_json::{ProjectOrigin, StackEnvUpdate, StackRequest, UnsetEffect, UnsetVariable};
use model::StackInput;
use serde_json::json;
use test_manager::TestManager;

use super::{container, deploy, plan, refusal, request, steps, with_secret};

/// Parses the settings of `shop_web`. `A=1` is a variable, and a word with `-` its argument. `.env` has been read. `A:blank`,
/// `A:default` and `A:truncated` say that the setting `A` or `Args` depends on the unset variable `X`.
fn with_variables(notation: &str) -> StackRequest {
    let words = Vec::from_iter(notation.split(' '));
    let env = Vec::from_iter(words.iter().filter(|word| word.contains('=')));
    let args = Vec::from_iter(words.iter().filter(|word| word.starts_with('-')));
    let mut request = request(&[("web", container(&json!({"Env": env, "Args": args})))]);
    request.variables.env_files.extend(words.contains(&".env").then(|| ".env".to_owned()));
    for (setting, effect) in words.iter().filter_map(|word| word.split_once(':')) {
        let field =
            if matches!(setting, "Args" | "Env") { setting.to_owned() } else { format!("Env.{setting}") };
        request.variables.unset.push(UnsetVariable {
            service: "shop_web".to_owned(),
            field: format!("TaskTemplate.ContainerSpec.{field}"),
            name: "X".to_owned(),
            effect: serde_json::from_value::<UnsetEffect>(effect.into()).unwrap(),
            location: ".env:1:1".to_owned(),
        });
    }
    request
}

fn accepting(risk: &str, request: StackRequest) -> StackRequest {
    StackRequest { accept_risks: vec![risk.to_owned()], ..request }
}

#[tokio::test]
async fn unset_variable_is_refused_only_if_it_changes_a_value() {
    const UNSET: Option<&str> = Some("running values would change without X: set that");
    const MISSING: Option<&str> = Some("without X, since the last deployment has read .env");
    const TRUNCATED: Option<&str> = Some("the value at .env:1:1 loses a part");
    for (earlier, last, expected) in [
        ("", "A= A:blank", None),
        ("A=secret", "A= A:blank", UNSET),
        ("A=secret", "B=1 A:blank", UNSET),
        ("A=u/secret", "A=u/ A:blank", UNSET),
        ("-secret", "- Args:blank", UNSET),
        ("B=1", "A=u/ B=2 A:blank", None),
        ("A= B=1 A:blank", "A= B=2 A:blank", None),
        ("A=u/ A:blank", "A=v/ A:blank", None),
        ("-a Args:blank", "-b Args:blank", None),
        ("A=secret .env", "A= A:blank", MISSING),
        ("A=secret .env", "A=dev A:default", MISSING),
        ("A=secret .env", "A=dev A:default .env", UNSET),
        ("A=secret", "A=dev A:default", UNSET),
        ("A=old A:default", "A=new A:default", None),
        ("A=secret B=1 .env", "A=secret B=2", None),
        ("A=secret B=1 .env", "B=1 Env:default", MISSING),
        ("A=secret .env", "A=secret B=1 Env:default", None),
        ("", "A=pass A:truncated .env", TRUNCATED),
        ("A=pass", "A=pass B=1 A:truncated .env", None),
        ("A=secret .env", "A=pass A:truncated .env", TRUNCATED),
    ] {
        let manager = TestManager::new().await;
        if !earlier.is_empty() {
            deploy(&manager, &with_variables(earlier)).await;
        }

        let text = refusal(&manager, &with_variables(last)).await;

        assert_eq!(text.contains("risk unset-variable"), expected.is_some(), "{earlier}; {last}: {text}");
        assert!(text.contains(expected.unwrap_or_default()) && !text.contains("secret"), "{last}: {text}");
    }
}

#[tokio::test]
async fn unset_variable_is_accepted_for_one_change() {
    let (manager, blank) = (TestManager::new().await, with_variables("A= A:blank"));
    deploy(&manager, &with_variables("A=secret")).await;

    deploy(&manager, &accepting("unset-variable", blank.clone())).await;

    assert_eq!(steps(&deploy(&manager, &blank).await), ["keep service shop_web"]);
    deploy(&manager, &with_variables("A=secret")).await;
    assert!(refusal(&manager, &blank).await.contains("--accept-risk unset-variable"));
}

#[tokio::test]
async fn variable_that_was_removed_from_the_stored_ones_is_not_missed() {
    for (removed, later, is_refused) in [
        ("X", &["A=info A:default"][..], false),
        ("X", &["A= A:blank"], false),
        ("Y", &["A= A:blank"], true),
        // It has had a value from the environment since.
        ("X", &["A=other", "A= A:blank"], true),
    ] {
        let manager = TestManager::new().await;
        let set = ["X", "Y"].map(|name| (name.to_owned(), "debug".to_owned())).into();
        let set = StackEnvUpdate { set, ..StackEnvUpdate::default() };
        let unset = StackEnvUpdate { unset: [removed.to_owned()].into(), ..StackEnvUpdate::default() };
        manager.control.update_stack_variables("shop", &set).await.unwrap();
        deploy(&manager, &with_variables("A=debug")).await;
        manager.control.update_stack_variables("shop", &unset).await.unwrap();
        let (last, earlier) = later.split_last().unwrap();
        for notation in earlier {
            deploy(&manager, &with_variables(notation)).await;
        }

        let text = refusal(&manager, &with_variables(last)).await;

        assert_eq!(!text.is_empty(), is_refused, "{removed} {later:?}: {text}");
    }
}

fn from_files(files: &[&str], variable: &str) -> StackRequest {
    let files = files.iter().map(|file| (*file).to_owned()).collect();
    let origin = ProjectOrigin { project: "p".to_owned(), files, ..ProjectOrigin::default() };
    StackRequest { origin: Some(origin), ..with_variables(variable) }
}

#[tokio::test]
async fn omitted_file_is_refused_if_the_checkout_has_it_and_its_service_changes() {
    for (services_of_file, variable, is_accepted, is_refused) in [
        (json!(["shop_web"]), "A=dev", false, true),
        (json!([]), "A=dev", false, true),
        (json!(["shop_web"]), "A=dev", true, false),
        (json!(["shop_web"]), "A=prod", false, false),
        (json!(["shop_debugger"]), "A=dev", false, false),
        (json!(null), "A=dev", false, false),
    ] {
        let manager = TestManager::new().await;
        deploy(&manager, &from_files(&["base", "prod"], "A=prod")).await;
        let mut request = from_files(&["base"], variable);
        request.omitted_files = serde_json::from_value(json!({"prod": services_of_file})).unwrap();
        request.accept_risks.extend(is_accepted.then(|| "omitted-file".to_owned()));

        let text = refusal(&manager, &request).await;

        let expected = "risk omitted-file: it was deployed with prod, and would change without it";
        assert_eq!(text.contains(expected), is_refused, "{services_of_file} {variable}: {text}");
        assert_eq!(text.is_empty(), !is_refused, "{text}");
    }
}

#[tokio::test]
async fn secret_without_its_file_keeps_the_value_that_runs() {
    let with_key = |content: &str| with_secret(request(&[("web", json!({}))]), content);
    let (manager, mut without_file) = (TestManager::new().await, with_key(""));
    without_file.missing_secrets.insert("shop_key".to_owned(), "cannot read key".to_owned());
    assert_eq!(refusal(&manager, &without_file).await, "cannot read key");
    deploy(&manager, &with_key("one")).await;
    deploy(&manager, &with_key("two")).await;

    let kept = deploy(&manager, &without_file).await;

    assert_eq!(steps(&kept), ["keep service shop_web"]);
    assert!(kept.warnings[0].contains("secret shop_key keeps its stored value"), "{kept:?}");
}

#[tokio::test]
async fn env_files_stay_recorded_until_others_are_named() {
    let manager = TestManager::new().await;
    for (named, expected) in [("b a", "b a"), ("", "b a"), (".env", ".env")] {
        let mut request = with_variables("A=1");
        request.variables.named_env_files = named.split_whitespace().map(str::to_owned).collect();

        deploy(&manager, &request).await;

        assert_eq!(crate::stack_project(&manager.view(), "shop").env_files.join(" "), expected);
    }
}

#[tokio::test]
async fn warning_is_repeated_until_it_ends_or_gets_another_location() {
    let manager = TestManager::new().await;
    for (warnings, repeated) in [
        (&["a:1:1: x"][..], &[][..]),
        (&["a:1:1: x"], &["a:1:1: x"]),
        (&["d/a:7:3: x", "a:2:1: y"], &["d/a:7:3: x"]),
        (&["a:7:3: x", "a:9:3: x", "a:2:1: y"], &["a:2:1: y"]),
        (&[], &[]),
        (&["a:2:1: y"], &[]),
    ] {
        let warnings = warnings.iter().map(|line| (*line).to_owned()).collect();
        let request = StackRequest { warnings, ..with_variables("A=1") };
        plan(&manager, &request).await.unwrap();

        let output = deploy(&manager, &request).await;

        assert_eq!(Vec::from_iter(output.repeated.iter().map(String::as_str)), repeated);
    }
}

#[tokio::test]
async fn warning_of_the_manager_is_repeated_too() {
    let (manager, web) = (TestManager::new().await, request(&[("web", json!({}))]));
    deploy(&manager, &request(&[("web", json!({})), ("db", json!({}))])).await;

    let (first, second) = (deploy(&manager, &web).await, deploy(&manager, &web).await);

    assert_eq!((first.warnings.len(), first.repeated.len()), (1, 0));
    assert_eq!(Vec::from_iter(second.repeated), first.warnings);
}

#[tokio::test]
async fn record_has_a_limited_number_of_digests() {
    let manager = TestManager::new().await;
    let uses = Vec::from_iter((0..=StackInput::DIGESTS_MAX).map(|number| format!("A{number}:default")));

    deploy(&manager, &StackRequest { warnings: uses.clone(), ..with_variables(&uses.join(" ")) }).await;

    let view = manager.view();
    let input = &view.stack_record("shop").unwrap().deployments.inputs[0];
    assert_eq!([input.notes.len(), input.unset_variables.len()], [StackInput::DIGESTS_MAX; 2]);
}
