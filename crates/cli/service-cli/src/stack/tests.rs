//! Requests and output of the `stack` commands.

mod releases;

use client::fake::{CommandOutput, Responses, responses};
use engine_json::ServiceSpec;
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
        (DRY_RUN, json!([])),
        ("POST /networks/create", json!({"Id": "n1"})),
        ("POST /secrets/create", json!({"ID": KEY})),
        (LIST, json!([])),
        (CREATE, release_with("create")),
    ])
}

/// Returns a release that has done this with `shop_web`.
fn release_with(action: &str) -> Value {
    let service = json!({"ID": "s1", "Name": "shop_web", "Action": action});
    json!({"ID": "r1", "Stack": "shop", "State": "running", "Services": [service]})
}

/// Returns the request of the release, or null.
fn requested(outcome: &CommandOutput) -> &Value {
    outcome.requests.iter().find(|(route, _)| route == CREATE).map_or(&Value::Null, |(_, body)| body)
}

fn first_spec(outcome: &CommandOutput) -> &Value {
    &requested(outcome)["Services"][0]["Spec"]
}

/// Returns the requests that write, with their bodies.
fn write_requests(outcome: &CommandOutput) -> Vec<(&str, &Value)> {
    let writes = outcome
        .requests
        .iter()
        .filter(|(route, _)| !route.starts_with("GET ") && route != DRY_RUN && route != RISKS);
    writes.map(|(route, body)| (route.as_str(), body)).collect()
}

const CREATE: &str = "POST /drover/stacks/shop/releases";
const LIST: &str = "GET /drover/stacks/shop/releases";
const DRY_RUN: &str = "POST /drover/forecast";
const RISKS: &str = "POST /drover/risks";
const KEY: &str = "0000000000000000000000key";
const SHOP: &str = "services: {web: {image: nginx, secrets: [key]}}\nsecrets: {key: {file: key.txt}}";
const DEPLOY: &str = "stack deploy --resolve-image never -c FILE shop";

#[tokio::test]
async fn objects_are_created_in_dependency_order() {
    let outcome = run(DEPLOY, SHOP, manager()).await;

    assert_eq!(outcome.err, "");
    assert_eq!(
        outcome.out,
        "Creating network shop_default\nCreating secret shop_key\nCreating service shop_web\n"
    );
    let writes = write_requests(&outcome);
    let routes: Vec<&str> = writes.iter().map(|(route, _)| *route).collect();
    assert_eq!(routes, ["POST /networks/create", "POST /secrets/create", CREATE]);
    let container = &first_spec(&outcome)["TaskTemplate"]["ContainerSpec"];
    assert_eq!(
        (&container["Secrets"][0]["SecretID"], &container["Image"]),
        (&json!(KEY), &json!("nginx:latest"))
    );
}

/// The responses of a manager after the stack was deployed.
async fn deployed() -> Responses {
    let first = run(DEPLOY, SHOP, manager()).await;
    let spec: ServiceSpec = serde_json::from_value(first_spec(&first).clone()).unwrap();
    let mut spec = json!(spec.normalized().unwrap());
    spec["TaskTemplate"]["Networks"][0]["Target"] = json!("n1");
    spec["Mode"]["Replicated"]["Replicas"] = json!(5);
    let labels = json!({"com.docker.stack.namespace": "shop"});
    let secret = json!({"ID": KEY, "Version": {"Index": 3}, "Spec": {"Name": "shop_key", "Labels": labels}});
    let mut fake_responses = manager();
    fake_responses.insert(format!("POST /secrets/{KEY}/update"), (200, json!("")));
    fake_responses.extend(client::fake::responses([
        ("GET /services", json!([{"ID": "s1", "Version": {"Index": 7}, "Spec": spec}])),
        ("GET /networks", json!([{"Id": "n1", "Name": "shop_default", "Labels": labels, "Scope": "swarm"}])),
        ("GET /secrets", json!([secret])),
        (CREATE, release_with("keep")),
    ]));
    fake_responses
}

#[tokio::test]
async fn second_deployment_changes_nothing() {
    let outcome = run(DEPLOY, SHOP, deployed().await).await;

    assert_eq!((outcome.out.as_str(), outcome.err.as_str()), ("Keeping service shop_web (id: s1)\n", ""));
    // The update checks whether the secret has the same content.
    assert_eq!(
        write_requests(&outcome).iter().map(|(route, _)| *route).collect::<Vec<_>>(),
        [&format!("POST /secrets/{KEY}/update?version=3"), CREATE]
    );
    assert_eq!(requested(&outcome)["Services"][0]["UnchangedAt"], 7);
}

#[tokio::test]
async fn removal_names_its_risk_and_a_refused_one_removes_nothing() {
    let finding = engine_json::RiskFinding::new(engine_json::Risk::RemovedRestriction, "text", "remedy");
    let risk =
        engine_json::ServiceRisk { is_new: true, ..engine_json::ServiceRisk::new("shop_web", &finding) };
    for (flags, refuses_risks, expected) in [
        ("", false, Some("DELETE /services/s1")),
        (" --refuse-risks", false, None),
        (" --accept-risk owned-secret", true, None),
        (" --accept-risk removed-restriction,owned-secret", true, Some("DELETE /services/s1?acceptRisks=")),
    ] {
        let assessment =
            engine_json::RiskAssessment { risks: vec![risk.clone()], refuses_risks, ..Default::default() };
        let mut fake_responses = deployed().await;
        fake_responses.insert(RISKS.into(), (200, json!(assessment)));

        let outcome = run(&format!("stack rm shop{flags}"), "", fake_responses).await;

        let first = write_requests(&outcome).first().and_then(|(route, _)| route.split_inclusive('=').next());
        assert_eq!(first, expected, "{flags}");
        assert_eq!(outcome.err.contains(&risk.warning), !flags.contains("removed"), "{flags}");
    }
}

#[tokio::test]
async fn secret_of_a_stack_is_named_by_its_export_and_kept_where_risks_are_refused() {
    for (line, cluster_refuses, expected) in [
        ("stack export shop", false, "can delete secret shop_key"),
        ("stack rm shop", false, "Removing secret shop_key"),
        ("stack rm shop", true, "Keeping secret shop_key"),
        ("stack rm --refuse-risks shop", false, "Keeping secret shop_key"),
        ("stack rm --accept-risk owned-secret shop", true, "Removing secret shop_key"),
    ] {
        let mut fake_responses = deployed().await;
        fake_responses.insert(RISKS.into(), (200, json!({"RefusesRisks": cluster_refuses})));

        let outcome = run(line, "", fake_responses).await;

        let output = format!("{}{}", outcome.out, outcome.err);
        assert!(output.contains(expected), "{line}: {output}");
    }
}

#[tokio::test]
async fn flag_does_not_accept_a_server_that_is_not_in_the_files() {
    let risk = json!({"Service": "shop_old", "Name": "two-writers", "Warning": "use --prune", "IsNew": true});
    let mut fake_responses = manager();
    fake_responses.insert(RISKS.into(), (200, json!({"Risks": [risk], "RefusesRisks": true})));

    let outcome = run(&format!("{DEPLOY} --accept-risk two-writers"), SHOP, fake_responses).await;

    assert!(write_requests(&outcome).is_empty());
    assert!(outcome.err.contains("--prune") && !outcome.err.contains("--accept-risk"), "{}", outcome.err);
}

#[tokio::test]
async fn note_refuses_nothing_and_only_a_second_writer_stores_its_acceptance() {
    for (writer, is_stored) in [("shop_web", true), ("shop_sidecar", false)] {
        let assessment = json!({"Notes": ["a note"], "SecondWriters": [writer], "StoresAcceptance": true});
        let mut fake_responses = manager();
        fake_responses.insert(RISKS.into(), (200, assessment));

        let outcome =
            run(&format!("{DEPLOY} --refuse-risks --accept-risk two-writers"), SHOP, fake_responses).await;

        assert_eq!(outcome.err, "a note\n");
        let labels = &first_spec(&outcome)["Labels"];
        assert_eq!(labels[label::ACCEPT_RISKS.name] == "two-writers", is_stored);
    }
}

#[tokio::test]
async fn refused_risk_writes_nothing_and_an_accepted_one_is_stored() {
    for (flags, cluster_refuses, writes, is_reported) in [
        ("", false, 3, true),
        ("--refuse-risks", false, 0, true),
        ("", true, 0, true),
        ("--refuse-risks --accept-risk two-writers,host-path", true, 3, false),
    ] {
        let risk = json!({"Service": "shop_web", "Name": "two-writers", "Warning": "two", "IsNew": true});
        let assessment = json!({"Risks": [risk], "RefusesRisks": cluster_refuses, "StoresAcceptance": true});
        let mut fake_responses = manager();
        fake_responses.insert(RISKS.into(), (200, assessment));

        let outcome = run(&format!("{DEPLOY} {flags}"), SHOP, fake_responses).await;

        let written = write_requests(&outcome);
        let is_stored = first_spec(&outcome)["Labels"][label::ACCEPT_RISKS.name] == "two-writers";
        assert_eq!(
            (written.len(), outcome.code == 0, is_stored),
            (writes, writes > 0, !is_reported),
            "{flags}"
        );
        assert_eq!(outcome.err.contains("--accept-risk two-writers"), is_reported, "{}", outcome.err);
    }
}

#[tokio::test]
async fn list_of_accepted_risks_replaces_the_stored_one() {
    for (deploy, expected) in [("{}", Some("two-writers")), ("{accept_risks: []}", Some("none"))] {
        let file = SHOP.replace("image: nginx", &format!("image: nginx, deploy: {deploy}"));
        let mut fake_responses = deployed().await;
        let services = &mut fake_responses.get_mut("GET /services").unwrap().1;
        services[0]["Spec"]["Labels"][label::ACCEPT_RISKS.name] = json!("two-writers");

        let outcome = run(DEPLOY, &file, fake_responses).await;

        let text = first_spec(&outcome)["Labels"][label::ACCEPT_RISKS.name].as_str();
        assert_eq!(text, expected, "{}", outcome.err);
    }
}

#[tokio::test]
async fn slot_volumes_stay_unless_the_file_has_a_value() {
    let name = label::ANONYMOUS_VOLUMES.name;
    for (deploy, expected) in [("{replicas: 1}", "slot"), ("{anonymous_volumes: disposable}", "disposable")] {
        let file = SHOP.replace("image: nginx", &format!("image: nginx, deploy: {deploy}"));
        let mut fake_responses = deployed().await;
        fake_responses.get_mut("GET /services").unwrap().1[0]["Spec"]["Labels"][name] = json!("slot");

        let outcome = run(DEPLOY, &file, fake_responses).await;

        let text = first_spec(&outcome)["Labels"][name].as_str();
        assert_eq!(text, Some(expected), "{}", outcome.err);
    }
}

#[tokio::test]
async fn network_of_a_simultaneous_deployment_is_no_error() {
    for (stack, code) in [("shop", 0), ("other", 1)] {
        let mut fake_responses = manager();
        let network = json!({"Labels": {"com.docker.stack.namespace": stack}});
        fake_responses.insert("POST /networks/create".into(), (409, json!({"message": "exists"})));
        fake_responses.insert("GET /networks/shop_default".into(), (200, network));

        assert_eq!(run(DEPLOY, SHOP, fake_responses).await.code, code, "{stack}");
    }
}

#[tokio::test]
async fn env_file_that_changes_a_running_value_is_named() {
    let variables = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&variables, "CUT=x #y\nEDITED='new'\n").unwrap();
    let path = variables.path().display();
    let file = SHOP.replace("image: nginx", &format!("image: nginx, env_file: '{path}'"));
    let mut fake_responses = deployed().await;
    let services = &mut fake_responses.get_mut("GET /services").unwrap().1;
    services[0]["Spec"]["TaskTemplate"]["ContainerSpec"]["Env"] = json!(["CUT=x #y", "EDITED=old"]);

    let outcome = run(&format!("{DEPLOY} --allow-path {path}"), &file, fake_responses).await;

    assert!(outcome.err.contains("the running value of CUT"), "{}", outcome.err);
    assert!(!outcome.err.contains("value of EDITED") && !outcome.err.contains("x #y"), "{}", outcome.err);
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
async fn changed_secret_gets_a_new_version() {
    let mut fake_responses = deployed().await;
    let refusal = json!({"message": "only updates to Labels are allowed"});
    fake_responses.insert(format!("POST /secrets/{KEY}/update"), (400, refusal));
    fake_responses.insert(CREATE.into(), (200, release_with("update")));

    let outcome = run(DEPLOY, SHOP, fake_responses).await;

    assert_eq!(outcome.out, "Creating secret shop_key.2\nUpdating service shop_web (id: s1)\n");
    let spec = first_spec(&outcome);
    assert_eq!(spec["TaskTemplate"]["ContainerSpec"]["Secrets"][0]["SecretName"], json!("shop_key.2"));
    assert_eq!(spec["Mode"]["Replicated"]["Replicas"], json!(5), "a scale by hand stays");
}

#[tokio::test]
async fn plan_lists_changes_and_writes_nothing() {
    let file = SHOP.replace("image: nginx", "image: nginx:2, environment: [A=1]");

    let mut fake_responses = deployed().await;
    let forecast =
        json!([{"Name": "shop_web", "Nodes": {"a": 3, "b": 1}, "Waiting": {"no suitable node": 1}}]);
    fake_responses.insert("POST /drover/forecast".into(), (200, forecast));

    let outcome = run("stack plan --resolve-image never -c FILE shop", &file, fake_responses).await;

    let lines: Vec<&str> = outcome.out.lines().collect();
    assert_eq!(lines[0], "update service shop_web");
    assert_eq!(lines[1..3], ["         3 on a, 1 on b", "         1 pending: no suitable node"]);
    assert_eq!(lines[3], "         Labels.com.docker.stack.image: \"nginx\" → \"nginx:2\"");
    assert_eq!(lines[4], "         TaskTemplate.ContainerSpec.Env: + \"A=1\"");
    assert!(lines[6].starts_with("index  "), "{}", outcome.out);
    assert_eq!(write_requests(&outcome).len(), 1, "only the content of the secret is compared");
    let (route, dry_run) = outcome.requests.last().unwrap();
    assert_eq!((route.as_str(), &dry_run["Services"][0]["Name"]), (DRY_RUN, &json!("shop_web")));
    let index = lines[6].split_whitespace().nth(1).unwrap().trim_end_matches(':');
    let line = |index: &str| format!("{DEPLOY} --check-index {index}");
    assert_eq!(run(&line(index), &file, deployed().await).await.code, 0);
    let refused = run(&line("0"), &file, deployed().await).await;
    assert!(refused.err.contains("has changed since it was planned"), "{}", refused.err);
}

#[tokio::test]
async fn plan_shows_warnings_and_the_restarts_for_a_fencing_timeout() {
    let file = SHOP.replace("image: nginx", "image: nginx, deploy: {labels: {drover.fencing.timeout: 30s}}");
    let mut fake_responses = deployed().await;
    fake_responses.extend(client::fake::responses([
        (DRY_RUN, json!([{"Name": "shop_web", "Warnings": ["careful"]}])),
        ("GET /tasks", json!([{"ID": "t1", "ServiceID": "s1", "Slot": 1}])),
        ("GET /services/s1", json!({"ID": "s1", "Spec": {"Name": "shop_web"}})),
    ]));

    let outcome = run("stack plan --resolve-image never -c FILE shop", &file, fake_responses).await;

    let lines: Vec<&str> = outcome.out.lines().collect();
    assert_eq!(lines[..2], ["update service shop_web, restarts shop_web.1", "         warning: careful"]);
}

#[tokio::test]
async fn dependencies_are_written_before_their_dependents() {
    let file =
        "services: {a: {image: x, depends_on: [web]}, web: {image: x, depends_on: [z]}, z: {image: x}}";

    let outcome = run(DEPLOY, file, deployed().await).await;

    let services = requested(&outcome)["Services"].as_array().unwrap();
    let names: Vec<_> = services.iter().map(|service| service["Spec"]["Name"].clone()).collect();
    assert_eq!(names, ["shop_z", "shop_web", "shop_a"]);
}

#[tokio::test]
async fn prune_removes_services_missing_from_the_files() {
    let file = "services: {api: {image: x}}";

    let kept = run(DEPLOY, file, deployed().await).await;
    let planned = run(&DEPLOY.replace("deploy", "plan"), file, deployed().await).await;
    let pruned = run(&format!("{DEPLOY} --prune"), file, deployed().await).await;

    let notice = "Services that are not in the files stay until you deploy with --prune: shop_web\n";
    assert_eq!([&kept, &planned, &pruned].map(|outcome| outcome.err.matches(notice).count()), [1, 1, 0]);
    assert_eq!(requested(&kept)["Remove"][0], Value::Null);
    assert_eq!(requested(&pruned)["Remove"], json!(["shop_web"]));
}

#[tokio::test]
async fn stack_is_deployed_to_a_daemon_without_dry_run_support() {
    let mut fake_responses = manager();
    fake_responses.remove(DRY_RUN);

    let outcome = run(DEPLOY, SHOP, fake_responses).await;

    assert!(outcome.out.ends_with("Creating service shop_web\n"), "{}", outcome.err);
}

#[tokio::test]
async fn changed_network_causes_a_warning() {
    let file = format!("{SHOP}\nnetworks: {{default: {{internal: true}}}}");

    let outcome = run(DEPLOY, &file, deployed().await).await;

    assert!(
        outcome.err.contains(":3:12: network shop_default keeps its present settings"),
        "{}",
        outcome.err
    );
}

#[tokio::test]
async fn encryption_of_an_existing_network_is_refused() {
    for key in ["encrypted", "Encrypted"] {
        let file = format!("{SHOP}\nnetworks: {{default: {{driver_opts: {{{key}: ''}}}}}}");

        let outcome = run(DEPLOY, &file, deployed().await).await;

        assert_eq!((outcome.code, write_requests(&outcome).len()), (1, 0));
        assert!(outcome.err.contains("swarm update --data-path-encryption"), "{}", outcome.err);
    }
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
    let mut fake_responses = deployed().await;
    for path in ["/services/s1", &format!("/secrets/{KEY}"), "/networks/n1"] {
        fake_responses.insert(format!("DELETE {path}"), (200, json!("")));
    }

    let outcome = run("stack rm shop", "", fake_responses).await;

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

    for line in [DEPLOY, "stack config -c FILE", "stack plan --resolve-image never -c FILE shop"] {
        let mut fake_responses = manager();
        let mut created = release_with("create");
        created["Services"][0]["Warnings"] = json!([format!("service shop_web: {warning}")]);
        fake_responses.extend(responses([(CREATE, created)]));

        let outcome = run(line, file, fake_responses).await;

        assert_eq!(outcome.err.matches(warning).count(), 1, "{line}: {}", outcome.err);
    }
}
