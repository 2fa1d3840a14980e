//! Requests of `service update`.

use serde_json::{Value, json};

use crate::fake;

#[tokio::test]
async fn update_sends_the_version_it_read() {
    let service = json!({"ID": "abc", "Version": {"Index": 7},
        "Spec": {"Name": "web", "Labels": {}, "Mode": {"Replicated": {"Replicas": 1}},
            "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}}}});
    let fake_responses = fake::responses([
        ("GET /services/web", service),
        ("POST /services/abc/update", json!({"Warnings": ["careful"]})),
    ]);

    let outcome = fake::run("service update -d --label-add a=b web", fake_responses).await;

    assert_eq!((outcome.out.as_str(), outcome.err.as_str()), ("web\n", "careful\n"));
    assert_eq!(outcome.requests[1].0, "POST /services/abc/update?version=7&registryAuthFrom=spec");
    assert_eq!(outcome.requests[1].1["Labels"], json!({"a": "b"}));
}

#[tokio::test]
async fn image_is_pinned_if_its_registry_responds() {
    let service = json!({"ID": "abc", "Version": {"Index": 7},
        "Spec": {"Name": "web", "Mode": {"Global": {}}, "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}}}});
    let distribution = json!({"Descriptor": {"digest": "sha256:ab"}, "Platforms": [{"architecture": "amd64", "os": "linux"}]});
    let with_registry = |registry: Option<Value>| {
        let mut fake_responses = fake::responses([
            ("GET /services/web", service.clone()),
            ("POST /services/abc/update", json!({"Warnings": null})),
        ]);
        fake_responses.extend(
            registry.map(|distribution| ("GET /distribution/nginx:2/json".to_owned(), (200, distribution))),
        );
        fake_responses
    };

    let pinned = fake::run("service update -d --image nginx:2 web", with_registry(Some(distribution))).await;
    let plain = fake::run("service update -d --image nginx:2 web", with_registry(None)).await;

    let template = &pinned.requests[2].1["TaskTemplate"];
    assert_eq!(template["ContainerSpec"]["Image"], json!("nginx:2@sha256:ab"));
    assert_eq!(template["Placement"]["Platforms"], json!([{"Architecture": "amd64", "OS": "linux"}]));
    assert_eq!(plain.requests[2].1["TaskTemplate"]["ContainerSpec"]["Image"], json!("nginx:2"));
    assert!(plain.err.starts_with("image nginx:2 could not be accessed on a registry to record\n"));
    assert!(!plain.err.contains("already has this tag"), "{}", plain.err);
}

#[tokio::test]
async fn update_to_the_same_unresolved_tag_warns_that_tasks_keep_their_image() {
    let service = json!({"ID": "abc", "Version": {"Index": 7},
        "Spec": {"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "nginx:2"}}}});
    let responses =
        fake::responses([("GET /services/web", service), ("POST /services/abc/update", json!({}))]);

    let output = fake::run("service update -d --image nginx:2 web", responses).await;

    assert!(output.err.contains("its tasks keep their image"), "{}", output.err);
}

#[tokio::test]
async fn secrets_and_configs_are_rotated_by_id() {
    for (kind, field) in [("secret", "Secret"), ("config", "Config")] {
        let (list, id, name) = (format!("{field}s"), format!("{field}ID"), format!("{field}Name"));
        let old = json!({&id: "id1", &name: "first", "File": {"Name": "key"}});
        let service = json!({"ID": "abc", "Version": {"Index": 7},
            "Spec": {"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "nginx", &list: [old]}}}});
        let mut fake_responses =
            fake::responses([("GET /services/web", service), ("POST /services/abc/update", json!({}))]);
        fake_responses.insert(format!("GET /{kind}s"), (200, json!([])));
        fake_responses
            .insert(format!("GET /{kind}s #2"), (200, json!([{"ID": "id2", "Spec": {"Name": "second"}}])));
        let flags = format!("--{kind}-rm id1 --{kind}-add source=id2,target=key --{kind}-add id2");

        let outcome = fake::run(&format!("service update -d {flags} web"), fake_responses).await;

        let sent = outcome.requests.last().unwrap().1["TaskTemplate"]["ContainerSpec"][&list].clone();
        let summary =
            |reference: &Value| json!([reference[&id], reference[&name], reference["File"]["Name"]]);
        let sent: Vec<Value> = sent.as_array().expect(&outcome.err).iter().map(summary).collect();
        assert_eq!(sent, [json!(["id2", "second", "key"]), json!(["id2", "second", "second"])]);
    }
}

#[tokio::test]
async fn change_is_applied_again_after_a_conflict_but_a_rollback_is_not() {
    let service = |version: u32| {
        json!({"ID": "abc", "Version": {"Index": version},
        "Spec": {"Name": "web", "Labels": {"version": version.to_string()}, "Mode": {"Replicated": {"Replicas": 1}},
            "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}}}})
    };
    for (command, code, version) in
        [("scale -d web=2", 0, "8"), ("update -d --force web", 0, "8"), ("rollback -d web", 1, "7")]
    {
        let mut responses = fake::responses([
            ("GET /services/web", service(7)),
            ("GET /services/web #2", service(8)),
            ("POST /services/abc/update #2", json!({})),
        ]);
        responses
            .insert("POST /services/abc/update".into(), (500, json!({"message": "update out of sequence"})));

        let outcome = fake::run(&format!("service {command}"), responses).await;

        assert_eq!(outcome.code, code, "{command}: {}", outcome.err);
        assert_eq!(outcome.requests.last().unwrap().1["Labels"]["version"], version, "{command}");
    }
}

#[tokio::test]
async fn route_port_replaces_its_label() {
    let service = json!({"ID": "abc", "Spec": {"Name": "web",
        "Labels": {"drover.route": "http://a.test", "drover.route.port": "80"},
        "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}}}});
    let responses =
        fake::responses([("GET /services/web", service), ("POST /services/abc/update", json!({}))]);

    let output = fake::run("service update -d --route-port 81 web", responses).await;

    assert_eq!(output.requests[1].1["Labels"]["drover.route.port"], "81");
}
