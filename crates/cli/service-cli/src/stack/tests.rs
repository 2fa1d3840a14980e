//! Requests and output of the `stack` commands.

mod releases;

use client::fake::{CommandOutput, Responses, responses};
use serde_json::{Value, json};

use crate::fake;

/// Runs a command, with `FILE` replaced by the path of a compose file with this text.
async fn run(line: &str, file: &str, fake_responses: Responses) -> CommandOutput {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("compose.yaml");
    std::fs::write(&path, file).unwrap();
    std::fs::write(dir.path().join("key.txt"), "new").unwrap();
    fake::run(&line.replace("FILE", &path.to_string_lossy()), fake_responses).await
}

/// The responses of a manager without any objects.
fn manager() -> Responses {
    responses([
        ("GET /info", json!({"Swarm": {"ControlAvailable": true}})),
        ("GET /services", json!([])),
        ("GET /networks", json!([])),
        ("GET /secrets", json!([])),
        ("GET /configs", json!([])),
        ("GET /tasks", json!([])),
        (PLAN, json!({})),
        (LIST, json!([])),
        (CREATE, json!({"Release": release_with("create")})),
    ])
}

/// Returns a release that has done this with `shop_web`.
fn release_with(action: &str) -> Value {
    let service = json!({"ID": "s1", "Name": "shop_web", "Action": action});
    json!({"ID": "r1", "Stack": "shop", "State": "running", "Services": [service]})
}

/// Returns the requests that write, with their bodies.
fn write_requests(outcome: &CommandOutput) -> Vec<(&str, &Value)> {
    let writes = outcome
        .requests
        .iter()
        .filter(|(route, _)| !route.starts_with("GET ") && !route.starts_with(PLAN) && route != RISKS);
    writes.map(|(route, body)| (route.as_str(), body)).collect()
}

const PLAN: &str = "POST /drover/stacks/shop/plan";
const CREATE: &str = "POST /drover/stacks/shop/deploy";
const LIST: &str = "GET /drover/stacks/shop/releases";
const RISKS: &str = "POST /drover/risks";
const KEY: &str = "0000000000000000000000key";
const SHOP: &str = "services: {web: {image: nginx, secrets: [key]}}\nsecrets: {key: {file: key.txt}}";
const DEPLOY: &str = "stack deploy --resolve-image never -c FILE shop";
const DETACHED: &str = "stack deploy --detach --resolve-image never -c FILE shop";

/// The responses of a manager after the stack was deployed.
fn deployed() -> Responses {
    let labels = json!({"com.docker.stack.namespace": "shop"});
    let reference = json!({"SecretID": KEY, "SecretName": "shop_key", "File": {"Name": "key"}});
    let task =
        json!({"ContainerSpec": {"Image": "nginx", "Secrets": [reference]}, "Networks": [{"Target": "n1"}]});
    let spec = json!({"Name": "shop_web", "Labels": labels, "Mode": {"Replicated": {"Replicas": 5}}, "TaskTemplate": task});
    let mut fake_responses = manager();
    fake_responses.extend(responses([
        ("GET /services", json!([{"ID": "s1", "Spec": spec}])),
        ("GET /networks", json!([{"Id": "n1", "Name": "shop_default", "Labels": labels, "Scope": "swarm"}])),
        ("GET /secrets", json!([{"ID": KEY, "Spec": {"Name": "shop_key", "Labels": labels}}])),
    ]));
    fake_responses
}

#[tokio::test]
async fn deployment_sends_the_files_and_prints_what_the_manager_has_done() {
    let step = |action: &str, kind: &str, name: &str| json!({"Action": action, "Kind": kind, "Name": name});
    let (written, pruned) = ([step("create", "secret", "shop_key")], [step("remove", "network", "shop_old")]);
    let mut fake_responses = manager();
    fake_responses.extend(responses([
        (PLAN, json!({"Warnings": ["a warning"], "Changes": ["a change"], "Notes": ["a note"]})),
        (CREATE, json!({"Written": written, "Release": release_with("create"), "Pruned": pruned})),
    ]));

    let outcome = run(DETACHED, SHOP, fake_responses).await;

    assert_eq!(
        outcome.out,
        "Creating secret shop_key\nCreating service shop_web\nRemoving network shop_old\n"
    );
    assert_eq!(outcome.err, "a warning\na change\na note\n");
    let [(CREATE, body)] = write_requests(&outcome)[..] else { panic!("{:?}", outcome.requests) };
    assert_eq!(body["Secrets"][0]["Spec"]["Data"], "bmV3");
    assert!(body["Definitions"]["secret shop_key"].as_str().unwrap().ends_with("compose.yaml:2:11"));
}

#[tokio::test]
async fn deployment_uses_the_stored_variables_or_fails() {
    const ENV: &str = "GET /drover/stacks/shop/env";
    let file = "services: {web: {image: nginx, env_file: .env}}";
    let with_env = |response| Responses::from_iter(manager().into_iter().chain([(ENV.into(), response)]));

    let stored = run(DETACHED, file, with_env((200, json!({"Variables": {"KEY": "$1"}})))).await;
    let failed = run(DETACHED, SHOP, with_env((500, json!({"message": "no leader"})))).await;

    let [(CREATE, body)] = write_requests(&stored)[..] else { panic!("{}", stored.err) };
    let container = &body["Release"]["Services"][0]["Spec"]["TaskTemplate"]["ContainerSpec"];
    assert_eq!(container["Env"], json!(["KEY=$1"]));
    assert_eq!((failed.code, write_requests(&failed).len()), (1, 0));
}

#[tokio::test]
async fn env_file_is_that_of_the_last_deployment_unless_variables_are_stored() {
    let dir = tempfile::tempdir().unwrap();
    let file = "services: {web: {image: nginx, environment: ['A=${SHOP_MODE:-unset}']}}";
    for (name, text) in [("compose.yaml", file), (".env", "SHOP_MODE=dev"), ("prod.env", "SHOP_MODE=prod")] {
        std::fs::write(dir.path().join(name), text).unwrap();
    }
    let line = DETACHED.replace("FILE", &dir.path().join("compose.yaml").to_string_lossy());
    for (recorded, stored, expected, named) in [
        (json!([]), json!({}), "A=dev", json!([])),
        (json!(["prod.env"]), json!({}), "A=prod", json!(["prod.env"])),
        (json!(["prod.env", "absent.env"]), json!({}), "A=unset", json!([])),
        (json!(["prod.env"]), json!({"SHOP_MODE": "stored"}), "A=stored", json!([])),
    ] {
        let mut fake_responses = manager();
        fake_responses.extend(responses([
            ("GET /drover/stacks/shop/project", json!({"EnvFiles": recorded, "HasServices": true})),
            ("GET /drover/stacks/shop/env", json!({"Variables": stored})),
        ]));

        let outcome = fake::run(&line, fake_responses).await;

        let [(CREATE, body)] = write_requests(&outcome)[..] else { panic!("{}", outcome.err) };
        let container = &body["Release"]["Services"][0]["Spec"]["TaskTemplate"]["ContainerSpec"];
        assert_eq!(container["Env"], json!([expected]));
        assert_eq!(body["Variables"]["NamedEnvFiles"], named);
    }
}

#[tokio::test]
async fn import_leaves_out_the_variables_of_compose_and_needs_others() {
    const UPDATE: &str = "POST /drover/stacks/shop/env";
    let answers = || responses([(UPDATE, json!({"Variables": {"A": "a b"}}))]);

    let imported = run("stack env import shop FILE", "A='a b'\nCOMPOSE_PROFILES=dev", answers()).await;
    let empty = run("stack env import shop FILE", "", answers()).await;

    let [(UPDATE, body)] = write_requests(&imported)[..] else { panic!("{}", imported.err) };
    assert_eq!([&body["Set"], &body["IsImport"]], [&json!({"A": "a b"}), &json!(true)]);
    assert!(imported.err.contains("COMPOSE_PROFILES is not stored"), "{}", imported.err);
    assert_eq!((empty.code, empty.requests.len()), (1, 0));
}

#[tokio::test]
async fn refused_plan_writes_nothing() {
    let mut fake_responses = manager();
    fake_responses.insert(PLAN.into(), (200, json!({"Refusals": ["no"]})));

    let outcome = run(DETACHED, SHOP, fake_responses).await;

    assert_eq!((outcome.code, outcome.err.as_str(), write_requests(&outcome).len()), (1, "no\n", 0));
}

#[tokio::test]
async fn older_daemon_does_not_build_over_an_image_unasked() {
    let file = "services: {web: {image: 'shop:1', build: {dockerfile_inline: FROM scratch}}}";

    let outcome = run(DETACHED, file, manager()).await;

    assert_eq!((outcome.code, write_requests(&outcome).len()), (1, 0));
    assert!(outcome.err.contains("pass --build or --no-build"), "{}", outcome.err);
}

#[tokio::test]
async fn outdated_plan_is_made_again() {
    let mut fake_responses = manager();
    fake_responses.insert(format!("{CREATE} #2"), fake_responses[CREATE].clone());
    fake_responses.insert(CREATE.into(), (409, json!({"message": "another command has changed the stack"})));

    let outcome = run(DETACHED, SHOP, fake_responses).await;

    assert_eq!((outcome.code, outcome.out.as_str()), (0, "Creating service shop_web\n"), "{}", outcome.err);
}

#[tokio::test]
async fn plan_shows_each_step_with_its_details() {
    let step = json!({"Action": "update", "Kind": "service", "Name": "shop_web", "Restarts": ["shop_web.1"],
        "Nodes": {"a": 3, "b": 1}, "Waiting": {"no suitable node": 1}, "Warnings": ["careful"], "Notes": ["a note"],
        "Fields": [{"Field": "Env", "From": null, "To": ["A=1"]}]});
    let mut fake_responses = manager();
    fake_responses.insert(PLAN.into(), (200, json!({"Index": "7", "Steps": [step], "Notes": ["a note"]})));

    let text = run("stack plan -c FILE shop", SHOP, fake_responses.clone()).await;
    let json = run("stack plan --json -c FILE shop", SHOP, fake_responses).await;

    let expected = [
        "update service shop_web, restarts shop_web.1",
        "         3 on a, 1 on b",
        "         1 pending: no suitable node",
        "         warning: careful",
        "         Env: + \"A=1\"",
        "index  7: `stack deploy --check-index 7` fails if the stack has changed by then",
        "a note",
    ];
    assert_eq!(Vec::from_iter(text.out.lines()), expected);
    let output: Value = serde_json::from_str(&json.out).unwrap();
    assert_eq!(output["Steps"][0]["Warnings"], json!(["careful", "a note"]));
}

#[tokio::test]
async fn removal_names_its_risk_and_a_refused_one_removes_nothing() {
    let finding = engine_json::RiskFinding::new(engine_json::Risk::RemovedRestriction, "text", "remedy");
    let risk =
        engine_json::ServiceRisk { is_new: true, ..engine_json::ServiceRisk::new("shop_web", &finding) };
    for (flags, expected) in [
        ("", None),
        (" --refuse-risks", None),
        (" --accept-risk owned-secret", None),
        (" --accept-risk removed-restriction,owned-secret", Some("DELETE /services/s1?acceptRisks=")),
    ] {
        let assessment = engine_json::RiskAssessment { risks: vec![risk.clone()], ..Default::default() };
        let mut fake_responses = deployed();
        fake_responses.insert(RISKS.into(), (200, json!(assessment)));

        let outcome = run(&format!("stack rm shop{flags}"), "", fake_responses).await;

        let first = write_requests(&outcome).first().and_then(|(route, _)| route.split_inclusive('=').next());
        assert_eq!(first, expected, "{flags}");
        assert_eq!(outcome.err.contains(&risk.warning), !flags.contains("removed"), "{flags}");
    }
}

#[tokio::test]
async fn secret_of_a_stack_is_named_by_its_export_and_outlives_it() {
    for (line, expected) in [
        ("stack export shop", "can delete secret shop_key"),
        ("stack rm shop", "Keeping secret shop_key"),
        ("stack rm --accept-risk owned-secret shop", "Removing secret shop_key"),
    ] {
        let mut fake_responses = deployed();
        fake_responses.insert(RISKS.into(), (200, json!({})));

        let outcome = run(line, "", fake_responses).await;

        let output = format!("{}{}", outcome.out, outcome.err);
        assert!(output.contains(expected), "{line}: {output}");
    }
}

#[tokio::test]
async fn removal_keeps_imported_secrets() {
    let mut fake_responses = manager();
    let spec = json!({"Name": "shop_key", "Labels": {label::IMPORT_ID.name: "a"}});
    fake_responses.insert("GET /secrets".into(), (200, json!([{"ID": KEY, "Spec": spec}])));

    let outcome = run("stack rm shop", "", fake_responses).await;

    assert!(outcome.out.starts_with("Keeping secret shop_key"), "{}", outcome.err);
    assert!(write_requests(&outcome).is_empty());
}

#[tokio::test]
async fn config_fails_where_deploy_would() {
    let outcome =
        run("stack config -c FILE", "services: {web: {image: x, networks: [back]}}", manager()).await;

    assert_eq!((outcome.code, outcome.out.as_str()), (1, ""));
    assert!(outcome.err.contains("compose.yaml:1:39: there is no network `back`"), "{}", outcome.err);
}

#[tokio::test]
async fn stack_list_matches_docker() {
    let service = |name: &str, stack: &str| json!({"ID": name, "Spec": {"Name": name, "Labels": {"com.docker.stack.namespace": stack}}});
    let services = json!([service("a", "shop"), service("b", "shop"), service("c", "blog")]);
    let fake_responses = || responses([("GET /services", services.clone()), ("GET /tasks", json!([]))]);

    let listed = run("stack ls", "", fake_responses()).await;
    let empty = run("stack services none", "", manager()).await;
    let tasks = run("stack ps none", "", fake_responses()).await;
    let removed = run("stack rm none", "", manager()).await;
    let without = run("stack deploy none", "", manager()).await;

    assert_eq!(listed.out, "NAME      SERVICES\nblog      1\nshop      2\n");
    assert_eq!((empty.err.as_str(), empty.code), ("Nothing found in stack: none\n", 0));
    assert_eq!((tasks.err.as_str(), tasks.code), ("nothing found in stack: none\n", 1));
    assert_eq!((removed.err.as_str(), removed.code), ("Nothing found in stack: none\n", 0));
    assert_eq!((without.err.as_str(), without.code), ("Specify a Compose file (with --compose-file)\n", 1));
}

#[tokio::test]
async fn quiet_ids_have_the_same_length_as_in_docker() {
    let id = "4usol6s3pj73qbyvl1b2h3p7l";
    let fake_responses =
        || responses([("GET /tasks", json!([{"ID": id}])), ("GET /services", json!([{"ID": "s1"}]))]);

    for (line, expected) in
        [("stack ps -q shop", &id[..12]), ("stack ps -q --no-trunc shop", id), ("service ps -q s1", id)]
    {
        assert_eq!(run(line, "", fake_responses()).await.out.trim(), expected, "{line}");
    }
}

#[tokio::test]
async fn stack_rm_removes_services_before_secrets_and_networks() {
    let mut fake_responses = deployed();
    for path in ["/services/s1", &format!("/secrets/{KEY}"), "/networks/n1"] {
        fake_responses.insert(format!("DELETE {path}"), (200, json!("")));
    }

    let outcome = run("stack rm --accept-risk owned-secret shop", "", fake_responses).await;

    assert_eq!(
        outcome.out,
        "Removing service shop_web\nRemoving secret shop_key\nRemoving network shop_default\n"
    );
    assert_eq!(outcome.err, "");
}

#[tokio::test]
async fn compose_files_are_printed_merged() {
    let outcome =
        run("stack config -c FILE", "services: {web: {image: 'nginx:${TAG_OF_NOBODY:-1}'}}", manager()).await;
    let raw =
        run("stack config --skip-interpolation -c FILE", "services: {web: {image: '$TAG'}}", manager()).await;

    assert_eq!(outcome.out, "services:\n  web:\n    image: nginx:1\n");
    assert_eq!(raw.out, "services:\n  web:\n    image: $TAG\n");
}

#[tokio::test]
async fn services_are_removed_after_their_dependents() {
    let service = |name: &str, depends_on: &str| json!({"ID": name, "Spec": {"Name": name, "Labels": {"drover.depends_on": depends_on}}});
    let services = json!([
        service("cache", ""),
        service("db", ""),
        service("migrate", "db:service_healthy"),
        service("web", "cache,migrate:service_completed_successfully"),
    ]);
    let tasks = json!([{"ID": "t", "ServiceID": "web", "NodeID": "lost", "Status": {"State": "running"}}]);
    let mut fake_responses = manager();
    fake_responses.extend(client::fake::responses([
        ("GET /services", services),
        ("GET /tasks", tasks),
        ("GET /nodes", json!([{"ID": "lost", "Status": {"State": "down"}}])),
    ]));
    for name in ["cache", "db", "migrate", "web"] {
        fake_responses.insert(format!("DELETE /services/{name}"), (200, json!("")));
    }

    let outcome = run("stack rm s", "", fake_responses).await;

    assert_eq!(
        outcome.out,
        "Removing service web\nRemoving service cache\nRemoving service migrate\nRemoving service db\n"
    );
    assert_eq!(outcome.err, "");
}

#[tokio::test]
async fn service_that_cannot_be_removed_is_not_awaited_and_keeps_its_dependencies() {
    let web = json!({"ID": "web", "Spec": {"Name": "web", "Labels": {"drover.depends_on": "db"}}});
    let mut fake_responses = manager();
    fake_responses.extend(responses([
        ("GET /services", json!([{"ID": "db", "Spec": {"Name": "db"}}, web])),
        ("GET /tasks", json!([{"ID": "t", "ServiceID": "web", "Status": {"State": "running"}}])),
        ("GET /nodes", json!([])),
    ]));
    fake_responses.insert("DELETE /services/web".into(), (403, json!({"message": "denied"})));

    let removal = run("stack rm s", "", fake_responses);
    let outcome = tokio::time::timeout(std::time::Duration::from_secs(60), removal).await.unwrap();

    assert_eq!((outcome.out.as_str(), outcome.code), ("Removing service web\n", 1));
    assert!(
        outcome.err.contains("denied\nKept, because other services depend on them: db"),
        "{}",
        outcome.err
    );
}

#[tokio::test]
async fn each_command_reports_a_misspelled_label_once() {
    let file = "services: {web: {image: nginx, deploy: {labels: {drover.volume: per-node}}}}";
    let warning = "the label drover.volume has no effect: did you mean drover.volumes?";

    for line in [DETACHED, "stack config -c FILE", "stack plan --resolve-image never -c FILE shop"] {
        let outcome = run(line, file, manager()).await;

        assert_eq!(outcome.err.matches(warning).count(), 1, "{line}: {}", outcome.err);
    }
}
