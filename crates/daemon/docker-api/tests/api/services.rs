//! Services and nodes.

use http::Request;
use model::TaskState;
use serde_json::{Value, json};

use crate::support::Host;

/// A change that makes a spec invalid.
type Change = fn(&mut Value);

pub fn spec(name: &str) -> Value {
    json!({
        "Name": name,
        "Labels": {"tier": "front"},
        "TaskTemplate": {"ContainerSpec": {"Image": "drover/whoami"}},
        "Mode": {"Replicated": {"Replicas": 2}},
    })
}

fn published(name: &str, port: u16) -> Value {
    let mut spec = spec(name);
    spec["EndpointSpec"] = json!({"Ports": [{"TargetPort": 80, "PublishedPort": port}]});
    spec
}

fn names(list: &Value) -> Vec<&str> {
    list.as_array().unwrap().iter().map(|service| service["Spec"]["Name"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn service_is_found_by_id_name_and_prefix() {
    let host = Host::manager().await;
    let id = host.create(&spec("web")).await;

    for key in [id.as_str(), "web", &id[..12]] {
        let service = host.get(&format!("/services/{key}")).await.json();
        assert_eq!(service["ID"], id, "{key}");
        assert_eq!(service["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"], "drover/whoami");
        assert!(service.get("PreviousSpec").is_none() && service.get("ServiceStatus").is_none(), "{service}");
    }
    let missing = host.get("/services/nope").await.error();
    assert_eq!(missing, (404, "service nope not found".into()));
}

#[tokio::test]
async fn defaults_are_shown_on_request() {
    let host = Host::manager().await;
    host.create(&spec("web")).await;

    let plain = host.get("/services/web").await.json();
    let full = host.get("/services/web?insertDefaults=true").await.json();

    assert!(plain["Spec"].get("UpdateConfig").is_none(), "{plain}");
    let mut applied = json!({"Parallelism": 1, "DefaultParallelism": true, "FailureAction": "rollback",
        "Monitor": 5_000_000_000_i64, "MaxFailureRatio": 0, "Order": "stop-first"});
    assert_eq!(full["Spec"]["UpdateConfig"], applied);
    applied["FailureAction"] = json!("pause");
    assert_eq!(full["Spec"]["RollbackConfig"], applied);
}

#[tokio::test]
async fn duplicate_name_is_a_conflict() {
    let host = Host::manager().await;
    host.create(&spec("web")).await;

    let error = host.post("/services/create", &spec("web")).await.error();

    let text = "rpc error: code = AlreadyExists desc = name conflicts with an existing object: service web already exists";
    assert_eq!(error, (409, text.into()));
}

#[tokio::test]
async fn port_conflict_names_the_owning_service() {
    let host = Host::manager().await;
    host.create(&published("web", 8080)).await;

    let (status, message) = host.post("/services/create", &published("api", 8080)).await.error();

    assert_eq!(status, 400);
    let text = "rpc error: code = InvalidArgument desc = port '8080' is already in use by service 'web' (";
    assert!(message.starts_with(text) && message.ends_with(") as an ingress port"), "{message}");
}

#[tokio::test]
async fn unnamed_services_get_a_generated_name() {
    let host = Host::manager().await;

    host.create(&spec("")).await;
    host.create(&spec("")).await;

    let list = host.get("/services").await.json();
    let names = names(&list);
    assert_eq!(names.len(), 2);
    assert!(names.iter().all(|name| name.contains('_')) && names[0] != names[1], "{names:?}");
}

#[tokio::test]
async fn invalid_service_requests_are_refused() {
    let host = Host::manager().await;
    let refused = async |change: Change| {
        let mut spec = spec("web");
        change(&mut spec);
        host.post("/services/create", &spec).await.error()
    };

    let cases: [(Change, u16, &str); 8] = [
        (|spec| spec["Name"] = json!("a.b"), 400, "name"),
        (|spec| spec["TaskTemplate"] = json!({}), 400, "ContainerSpec"),
        (|spec| spec["TaskTemplate"]["ContainerSpec"]["Image"] = json!(""), 400, "image"),
        (
            |spec| spec["TaskTemplate"]["Networks"] = json!([{"Target": "nope"}]),
            404,
            "network nope not found",
        ),
        (
            |spec| {
                spec["Mode"] = json!({"GlobalJob": {}});
                spec["UpdateConfig"] = json!({"Parallelism": 2});
            },
            400,
            "not allowed for jobs",
        ),
        (
            |spec| spec["Mode"] = json!({"ReplicatedJob": {"MaxConcurrent": 0, "TotalCompletions": 3}}),
            400,
            "--max-concurrent 1",
        ),
        (|spec| spec["TaskTemplate"]["Runtime"] = json!("plugin"), 501, "plugin"),
        (
            |spec| spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = json!([{"SecretName": "s3"}]),
            400,
            "malformed secret reference",
        ),
    ];
    for (change, status, fragment) in cases {
        let (got, message) = refused(change).await;
        assert_eq!(got, status, "{message}");
        assert!(message.to_lowercase().contains(&fragment.to_lowercase()), "{fragment} in {message}");
    }
    assert_eq!(host.get("/services").await.json(), json!([]), "nothing half-made is left");
}

#[tokio::test]
async fn update_must_be_based_on_the_latest_version() {
    let host = Host::manager().await;
    host.create(&spec("web")).await;
    let version = host.get("/services/web").await.json()["Version"]["Index"].as_u64().unwrap();
    let mut changed = spec("web");
    changed["Mode"]["Replicated"]["Replicas"] = json!(5);

    let first = host.post(&format!("/services/web/update?version={version}"), &changed).await;
    let stale = host.post(&format!("/services/web/update?version={version}"), &changed).await.error();
    let missing = host.post("/services/web/update", &changed).await.error();
    let garbage = host.post("/services/web/update?version=x", &changed).await.error();

    assert_eq!(first.status, 200);
    assert_eq!(stale, (500, "rpc error: code = Unknown desc = update out of sequence".into()));
    assert_eq!(missing, (400, "invalid service version ''".into()));
    assert_eq!(garbage, (400, "invalid service version 'x'".into()));
    let service = host.get("/services/web").await.json();
    assert_eq!(service["Spec"]["Mode"]["Replicated"]["Replicas"], 5);
    assert_eq!(service["PreviousSpec"]["Mode"]["Replicated"]["Replicas"], 2);
}

#[tokio::test]
async fn rollback_restores_the_previous_spec() {
    let host = Host::manager().await;
    host.create(&spec("web")).await;
    let version = async || host.get("/services/web").await.json()["Version"]["Index"].to_string();
    let update = async |extra: &str, spec: &Value| {
        host.post(&format!("/services/web/update?version={}{extra}", version().await), spec).await
    };
    let mut changed = spec("web");
    changed["TaskTemplate"]["ContainerSpec"]["Image"] = json!("drover/whoami:2");

    let nothing_before = update("&rollback=previous", &spec("web")).await.error();
    let done = update("", &changed).await;
    let unknown = update("&rollback=sideways", &spec("web")).await.error();
    let back = update("&rollback=previous", &changed).await;

    assert_eq!(nothing_before.0, 400);
    assert_eq!((done.status, back.status, unknown.0), (200, 200, 400));
    let service = host.get("/services/web").await.json();
    assert_eq!(service["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"], "drover/whoami");
}

#[tokio::test]
async fn update_refuses_a_rename_and_an_unknown_service() {
    let host = Host::manager().await;
    host.create(&spec("web")).await;
    let version = host.get("/services/web").await.json()["Version"]["Index"].to_string();

    let renamed = host.post(&format!("/services/web/update?version={version}"), &spec("other")).await.error();
    let missing = host.post("/services/nope/update?version=1", &spec("nope")).await.error();

    assert_eq!(renamed.0, 501);
    assert!(renamed.1.ends_with("renaming services is not supported"), "{}", renamed.1);
    assert_eq!(missing, (404, "service nope not found".into()));
}

#[tokio::test]
async fn task_counts_are_included_only_on_request() {
    let host = Host::manager().await;
    host.create(&spec("web")).await;
    host.cluster().put_task("web", 1, TaskState::Running, TaskState::Running).await;
    host.cluster().put_task("web", 2, TaskState::Running, TaskState::Preparing).await;

    let plain = host.get("/services").await.json();
    let counted = host.get("/services?status=1").await.json();
    let old = host.get("/v1.40/services?status=1").await.json();

    assert!(plain[0].get("ServiceStatus").is_none(), "{plain}");
    let status = &counted[0]["ServiceStatus"];
    assert_eq!((&status["RunningTasks"], &status["DesiredTasks"]), (&json!(1), &json!(2)));
    assert!(old[0].get("ServiceStatus").is_none(), "{old}");
}

#[tokio::test]
async fn tasks_on_nodes_that_are_down_do_not_count_as_running() {
    let host = Host::manager().await;
    host.create(&spec("web")).await;
    let cluster = host.cluster();
    let lost = cluster.has_node("w1").await;
    for slot in [1, 2] {
        cluster.put_task("web", slot, TaskState::Running, TaskState::Running).await;
    }
    let mut node = (**cluster.view().node(lost).unwrap()).clone();
    let mut task = (**cluster.view().tasks().next().unwrap()).clone();
    task.node = Some(lost);
    cluster.put(vec![store::Change::Put(task.into())]).await;
    let running =
        async || host.get("/services?status=1").await.json()[0]["ServiceStatus"]["RunningTasks"].clone();

    let before = running().await;
    node.status.state = model::NodeState::Down;
    cluster.put(vec![store::Change::Put(node.into())]).await;

    assert_eq!((before, running().await), (json!(2), json!(1)));
}

#[tokio::test]
async fn lists_are_filtered_with_both_filter_encodings() {
    let host = Host::manager().await;
    let id = host.create(&spec("web")).await;
    host.create(&json!({
        "Name": "api",
        "TaskTemplate": {"ContainerSpec": {"Image": "drover/whoami"}},
    }))
    .await;
    let listed = async |filters: &str| {
        let encoded = filters.replace('"', "%22").replace('{', "%7B").replace('}', "%7D");
        let list = host.get(&format!("/services?filters={encoded}")).await.json();
        names(&list).into_iter().map(str::to_owned).collect::<Vec<_>>()
    };

    assert_eq!(listed(r#"{"name":{"we":true}}"#).await, ["web"]);
    assert_eq!(listed(r#"{"name":["we"]}"#).await, ["web"]);
    assert_eq!(listed(r#"{"label":["tier=front"]}"#).await, ["web"]);
    assert_eq!(listed(&format!(r#"{{"id":["{}"]}}"#, &id[..10])).await, ["web"]);
    assert_eq!(listed(r#"{"mode":["replicated"]}"#).await.len(), 2);
    assert_eq!(listed(r#"{"mode":["global"]}"#).await.len(), 0);
    assert_eq!(listed(r#"{"name":["nope"]}"#).await.len(), 0);
}

#[tokio::test]
async fn removed_service_is_not_found() {
    let host = Host::manager().await;
    host.create(&spec("web")).await;

    let removed = host.delete("/services/web").await;
    let again = host.delete("/services/web").await.error();

    assert_eq!((removed.status, removed.body.len()), (200, 0));
    assert_eq!(again, (404, "service web not found".into()));
}

#[tokio::test]
async fn old_clients_do_not_receive_newer_fields() {
    let host = Host::manager().await;
    let mut spec = spec("web");
    spec["TaskTemplate"]["ContainerSpec"]["CapabilityAdd"] = json!(["CAP_SYS_TIME"]);

    let created = host.post("/v1.40/services/create", &spec).await;

    assert_eq!(created.status, 201);
    let service = host.get("/services/web").await.json();
    assert!(service["Spec"]["TaskTemplate"]["ContainerSpec"].get("CapabilityAdd").is_none(), "{service}");
}

#[tokio::test]
async fn nodes_are_shown_with_their_manager_status() {
    let host = Host::manager().await;
    let id = host.cluster().node.to_string();

    let list = host.get("/nodes").await.json();
    let one = host.get("/nodes/m1").await.json();

    assert_eq!(list.as_array().unwrap().len(), 1);
    assert_eq!(one["ID"], id);
    assert_eq!(one["Description"]["Hostname"], "m1");
    assert_eq!(one["Status"]["State"], "ready");
    assert_eq!(
        one["ManagerStatus"],
        json!({"Leader": true, "Reachability": "reachable", "Addr": "10.1.1.1:2377"})
    );
    // Clients compare them to see who has a certificate of the current root.
    let tls_info = &one["Description"]["TLSInfo"];
    assert!(tls_info["TrustRoot"].as_str().unwrap().contains("CERTIFICATE"));
    assert!(tls_info["CertIssuerPublicKey"].as_str().unwrap().len() > 100, "{tls_info}");
    assert!(tls_info["CertIssuerSubject"].as_str().unwrap().starts_with("MBMx"), "{tls_info}");
    assert_eq!(&host.get("/swarm").await.json()["TLSInfo"], tls_info);
    assert_eq!(&host.get("/info").await.json()["Swarm"]["Cluster"]["TLSInfo"], tls_info);
    assert_eq!(host.get("/nodes/nope").await.error(), (404, "node nope not found".into()));
}

#[tokio::test]
async fn node_filters_with_unknown_values_are_an_error() {
    let host = Host::manager().await;

    let role = host.get("/nodes?filters=%7B%22role%22:%5B%22boss%22%5D%7D").await.error();
    let workers = host.get("/nodes?filters=%7B%22role%22:%5B%22worker%22%5D%7D").await.json();
    let named = host.get("/nodes?filters=%7B%22name%22:%5B%22m%22%5D%7D").await.json();

    assert_eq!(role, (500, "Invalid role filter: 'boss'".into()));
    assert_eq!(workers, json!([]));
    assert_eq!(named.as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn node_spec_is_replaced_based_on_its_version() {
    let host = Host::manager().await;
    let node = host.get("/nodes/m1").await.json();
    let version = node["Version"]["Index"].to_string();
    let spec = json!({"Role": "manager", "Availability": "drain", "Labels": {"zone": "a"}});

    let done = host.post(&format!("/nodes/m1/update?version={version}"), &spec).await;
    let stale = host.post(&format!("/nodes/m1/update?version={version}"), &spec).await.error();
    let removed = host.delete("/nodes/m1?force=1").await.error();

    assert_eq!((done.status, done.body.len()), (200, 0));
    assert!(stale.0 == 500 && stale.1.ends_with("update out of sequence"), "{}", stale.1);
    assert_eq!(removed.0, 400);
    assert!(removed.1.contains("must be demoted"), "{}", removed.1);
    let node = host.get("/nodes/m1").await.json();
    assert_eq!(
        (&node["Spec"]["Availability"], &node["Spec"]["Labels"]["zone"]),
        (&json!("drain"), &json!("a"))
    );
}

#[tokio::test]
async fn credentials_are_stored_for_nodes_and_never_returned() {
    let host = Host::manager().await;
    let sent = |name: &str, auth: &'static str| {
        let request = Request::post("/services/create").header("content-type", "application/json");
        host.send(request.header("x-registry-auth", auth), spec(name).to_string())
    };

    let unreadable = sent("public", "!").await;
    let created = sent("web", "eyJ1c2VybmFtZSI6InUifQ==").await;

    assert_eq!((unreadable.status, created.status), (201, 201));
    let service = host.cluster().service("web");
    let view = host.cluster().control.view();
    let kept = view.template(service.template_id()).unwrap().registry_auth.clone();
    assert_eq!(kept, Some(model::RegistryAuth("eyJ1c2VybmFtZSI6InUifQ==".into())));
    assert_eq!(view.template(host.cluster().service("public").template_id()).unwrap().registry_auth, None);
    let output = host.get("/services/web").await.json().to_string();
    assert!(!output.contains("eyJ1c2"), "{output}");
}

#[tokio::test]
async fn dry_run_returns_where_tasks_would_be_and_writes_nothing() {
    let host = Host::manager().await;
    host.cluster().has_node("w1").await;
    host.create(&spec("web")).await;
    let mut web = spec("web");
    web["Mode"]["Replicated"]["Replicas"] = json!(4);
    web["TaskTemplate"]["Networks"] = json!([{"Target": "back"}]);
    let mut api = published("api", 8080);
    api["TaskTemplate"]["Placement"] = json!({"Constraints": ["node.hostname==nowhere"]});
    let networks = json!([{"Name": "back", "Driver": "overlay"}]);

    let trial = json!({"Networks": networks, "Services": [web, api], "Names": ["web", "api"]});
    let result = host.post("/drover/forecast", &trial).await.json();
    let both = json!({"Services": [published("one", 80), published("two", 80)]});
    let (status, refused) = host.post("/drover/forecast", &both).await.error();

    let reason = "no suitable node (scheduling constraints not satisfied on 2 nodes)";
    assert_eq!(
        result,
        json!([
            {"Name": "web", "Nodes": {"m1": 2, "w1": 2}, "Waiting": {}},
            {"Name": "api", "Nodes": {}, "Waiting": {reason: 2}},
        ])
    );
    assert!(status == 400 && refused.contains("port '80' is already in use by service 'one'"), "{refused}");
    assert_eq!(names(&host.get("/services").await.json()), ["web"]);
}

#[tokio::test]
async fn dry_run_has_the_warnings_of_the_write() {
    let host = Host::manager().await;
    let mut job = spec("job");
    job["Labels"]["swarm.cronjob.enable"] = json!("true");
    job["Labels"]["swarm.cronjob.schedule"] = json!("@daily");

    let planned = host.post("/drover/forecast", &json!({"Services": [job], "Names": ["job"]})).await.json();

    assert!(planned[0]["Warnings"].to_string().contains("--cronjob-labels"), "{planned}");
}

#[tokio::test]
async fn kinds_that_silence_nothing_get_a_warning() {
    let host = Host::manager().await;
    let mut web = spec("web");
    web["Labels"]["drover.silence"] = json!("crashloop,name-unresolved/statsd,risk");

    let warnings = host.post("/services/create", &web).await.json()["Warnings"].to_string();

    assert!(warnings.contains("crashloop in the label drover.silence of web is no kind"), "{warnings}");
    assert!(warnings.contains("risk in the label drover.silence of web cannot be"), "{warnings}");
    assert!(!warnings.contains("name-unresolved"), "{warnings}");
}

#[tokio::test]
async fn unknown_and_misplaced_labels_are_accepted_with_a_warning() {
    let host = Host::manager().await;
    let mut web = spec("web");
    web["Labels"]["drover.drain.timout"] = json!("30s");
    web["TaskTemplate"]["ContainerSpec"]["Labels"] = json!({"drover.volumes": "per-node"});
    let update = async |path: &str, body: &Value| {
        let version = host.get(path).await.json()["Version"]["Index"].clone();
        host.post(&format!("{path}/update?version={version}"), body).await
    };

    let created = host.post("/services/create", &web).await;
    let updated = update("/services/web", &web).await;
    let cluster = update("/swarm", &json!({"Labels": {"drover.traefik_label": "true"}})).await;
    let body = json!({"Image": "busybox", "Labels": {"drover.privileged": "true"}});
    let container = host.post("/containers/create", &body).await.json();

    for warnings in [created, updated].map(|response| response.json()["Warnings"].to_string()) {
        assert!(warnings.contains("did you mean drover.drain.timeout?"), "{warnings}");
        assert!(warnings.contains("set drover.volumes on the service"), "{warnings}");
    }
    assert!(cluster.header("warning").contains("did you mean drover.traefik_labels?"));
    assert!(container["Warnings"].to_string().contains("use --privileged"), "{container}");
}
