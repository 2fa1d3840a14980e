//! Secrets and configs.

use serde_json::json;

use crate::services::spec;
use crate::support::{Docker, Host};

#[tokio::test]
async fn secrets_are_created_found_labelled_and_removed() {
    let host = Host::manager().await;
    let body = json!({"Name": "key", "Labels": {"a": "b"}, "Data": "aHVudGVyMg=="});

    let created = host.post("/secrets/create", &body).await;
    let again = host.post("/secrets/create", &body).await.error();

    assert_eq!(created.status, 201);
    let id = created.json()["ID"].as_str().unwrap().to_owned();
    assert_eq!(again.0, 409);
    assert!(again.1.ends_with("secret key already exists"), "{}", again.1);
    let secret = host.get("/secrets/key").await.json();
    assert_eq!(secret["Spec"], json!({"Name": "key", "Labels": {"a": "b"}}), "its value is never shown");
    for (filters, expected) in [
        ("", 1),
        ("?filters=%7B%22name%22%3A%5B%22ke%22%5D%7D", 1),
        ("?filters=%7B%22names%22%3A%5B%22ke%22%5D%7D", 0),
        ("?filters=%7B%22label%22%3A%5B%22a%3Db%22%5D%7D", 1),
        ("?filters=%7B%22label%22%3A%5B%22a%3Dc%22%5D%7D", 0),
    ] {
        let list = host.get(&format!("/secrets{filters}")).await.json();
        assert_eq!(list.as_array().unwrap().len(), expected, "{filters}");
    }
    assert_eq!(host.get("/configs").await.json(), json!([]));

    let version = secret["Version"]["Index"].as_u64().unwrap();
    let mut changed = body.clone();
    changed["Labels"] = json!({"c": "d"});
    let updated = host.post(&format!("/secrets/{id}/update?version={version}"), &changed).await;
    assert_eq!(updated.status, 200);
    let missing = host.post("/secrets/key/update", &changed).await.error();
    assert_eq!(missing, (400, "invalid secret version ''".into()));
    assert_eq!(host.get("/secrets/key").await.json()["Spec"]["Labels"], json!({"c": "d"}));
    assert_eq!(host.delete("/secrets/key").await.status, 204);
    assert_eq!(host.delete("/secrets/key").await.error(), (404, "secret key not found".into()));
}

#[tokio::test]
async fn invalid_secret_is_refused_without_echoing_its_data() {
    let host = Host::manager().await;

    for (body, expected) in [
        (json!({"Name": "a b", "Data": "aHVudGVyMg=="}), "invalid name, only 64 "),
        (json!({"Name": "key", "Data": "hunter2!"}), "illegal base64 data"),
        (json!({"Name": "key"}), "secret data must be larger than 0 and less than 512000 bytes"),
        (json!({"Name": "key", "Driver": {"Name": "vault"}}), "secret driver \"vault\" is not supported"),
    ] {
        let (status, message) = host.post("/secrets/create", &body).await.error();
        assert_eq!(status, 400, "{message}");
        assert!(message.contains(expected) && !message.contains("hunter2"), "{message}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn docker_client_manages_secrets_and_configs() {
    let host = Host::manager().await;
    let docker = Docker::on(&host);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "x={{.Task.Slot}}").unwrap();
    let path = file.path().display();

    let id = docker.run_and_answer("secret create -l a=b key -", "hunter2").await;
    docker.run(&format!("config create --template-driver golang site {path}")).await;
    let secrets = docker.run("secret ls --format {{.ID}}|{{.Name}}|{{.Driver}}|{{.Labels}}").await;
    let configs = docker.run("config ls --filter name=site --format {{.Name}}").await;
    let secret = docker.run("secret inspect --pretty key").await;
    let config = docker.run("config inspect --pretty site").await;
    let create = "service create -d --name web --secret source=key,target=/etc/key,uid=33,mode=0400 --config site \
                  --config source=site,target=/b drover/whoami";
    docker.run(create).await;
    let used = docker.try_run("secret rm key").await;
    let unknown = docker.try_run("service create -d --secret nope drover/whoami").await;
    docker.run("service update -d --secret-rm key --config-rm site web").await;
    docker.run("secret rm key").await;
    docker.run("config rm site").await;

    assert_eq!(secrets, format!("{}|key||a=b\n", id.trim()));
    assert_eq!(configs, "site\n");
    assert!(secret.contains("a=b") && !secret.contains("hunter2"), "{secret}");
    assert!(config.ends_with("Data:\nx={{.Task.Slot}}\n"), "{config}");
    assert!(used.err.contains("secret 'key' is in use by the following service: web"), "{}", used.err);
    assert!(unknown.err.contains("secret not found: nope"), "{}", unknown.err);
}

#[tokio::test]
async fn secret_references_of_a_service_round_trip() {
    let host = Host::manager().await;
    let created = host.post("/configs/create", &json!({"Name": "site", "Data": "eA=="})).await.json();
    let mut web = spec("web");
    let file = json!({"Name": "/etc/site", "UID": "33", "GID": "0", "Mode": 292});
    let configs = json!([{"File": file, "ConfigID": created["ID"], "ConfigName": "site"}]);
    web["TaskTemplate"]["ContainerSpec"]["Configs"] = configs.clone();

    host.create(&web).await;

    let service = host.get("/services/web").await.json();
    assert_eq!(service["Spec"]["TaskTemplate"]["ContainerSpec"]["Configs"], configs);
}
