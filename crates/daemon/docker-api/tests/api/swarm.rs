//! Initializing, joining, leaving and updating the cluster.

use docker_api::LocalState;
use docker_api::backend::Swarm;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::support::{Host, TIMEOUT, container};

#[tokio::test]
async fn cluster_is_shown_with_its_tokens() {
    let host = Host::manager().await;

    let swarm = host.get("/swarm").await.json();

    assert_eq!(swarm["Spec"]["Name"], "default");
    assert_eq!(swarm["Spec"]["Orchestration"]["TaskHistoryRetentionLimit"], 5);
    assert_eq!((&swarm["DataPathPort"], &swarm["SubnetSize"]), (&json!(4789), &json!(24)));
    assert_eq!(swarm["DefaultAddrPool"], json!(["10.0.0.0/8"]));
    for role in ["Worker", "Manager"] {
        assert!(swarm["JoinTokens"][role].as_str().unwrap().starts_with("SWMTKN-1-"), "{swarm}");
    }
    assert!(swarm["TLSInfo"]["TrustRoot"].as_str().unwrap().contains("CERTIFICATE"));
}

#[tokio::test]
async fn init_returns_the_nodes_id_as_a_string() {
    let host = Host::uninitialized().await;

    let response =
        host.post("/v1.50/swarm/init", &json!({"ListenAddr": "0.0.0.0:2377", "DataPathPort": 5000})).await;
    let old = Host::uninitialized().await;
    old.post("/v1.38/swarm/init", &json!({"ListenAddr": "0.0.0.0:2377", "DataPathPort": 5000})).await;

    assert_eq!(response.json(), Value::String(host.cluster().node.to_string()));
    assert_eq!(host.engine.calls(), ["init 0.0.0.0:2377 5000"]);
    assert_eq!(old.engine.calls(), ["init 0.0.0.0:2377 0"]);
}

#[tokio::test]
async fn join_continues_after_the_client_disconnects() {
    let host = Host::not_a_manager(LocalState::Inactive);
    let waiting = host.engine.block_joins();
    let body = json!({"RemoteAddrs": ["10.1.1.1:2377"], "JoinToken": "t"});

    let is_asked = async {
        while host.engine.calls().is_empty() {
            tokio::task::yield_now().await;
        }
    };
    // The future that is not selected is dropped, which closes the client's connection.
    tokio::select! {
        answer = host.post("/swarm/join", &body) => panic!("answered with {} too early", answer.status),
        asked = timeout(TIMEOUT, is_asked) => asked.expect("the host is asked"),
    }
    assert_eq!(host.engine.membership().state, LocalState::Inactive);
    drop(waiting);

    let joined = async {
        while host.engine.membership().state != LocalState::Active {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, joined).await.expect("it joins all the same");
}

#[tokio::test]
async fn engine_decides_whether_a_host_may_leave() {
    let manager = Host::manager().await;

    let refused = manager.post("/swarm/leave", &json!(null)).await.error();
    let forced = manager.post("/swarm/leave?force=1", &json!(null)).await;

    assert_eq!(refused, (503, "You are attempting to leave the swarm as a manager.".into()));
    assert_eq!((forced.status, forced.body.len()), (200, 0));
    assert_eq!(manager.engine.calls(), ["leave false", "leave true"]);
}

#[tokio::test]
async fn settings_change_and_tokens_rotate_one_by_one() {
    let host = Host::manager().await;
    let before = host.get("/swarm").await.json();
    let version = before["Version"]["Index"].to_string();
    let mut spec = before["Spec"].clone();
    spec["Orchestration"]["TaskHistoryRetentionLimit"] = json!(2);
    let path = format!("/swarm/update?version={version}&rotateWorkerToken=true&rotateManagerToken=false");

    let done = host.post(&path, &spec).await;
    let stale = host.post(&path, &spec).await.error();
    let vague = host.post("/swarm/update?version=1&rotateWorkerToken=yes", &spec).await.error();
    let missing = host.post("/swarm/update", &spec).await.error();

    assert_eq!(done.status, 200);
    assert!(stale.0 == 500 && stale.1.ends_with("update out of sequence"), "{}", stale.1);
    assert_eq!(vague.0, 400);
    assert_eq!(missing, (400, "invalid swarm version ''".into()));
    let after = host.get("/swarm").await.json();
    assert_eq!(after["Spec"]["Orchestration"]["TaskHistoryRetentionLimit"], 2);
    assert_ne!(after["JoinTokens"]["Worker"], before["JoinTokens"]["Worker"]);
    assert_eq!(after["JoinTokens"]["Manager"], before["JoinTokens"]["Manager"]);
}

/// The requests of `docker swarm ca --rotate`.
#[tokio::test]
async fn root_rotation_shows_the_desired_trust_root() {
    let host = Host::manager().await;
    let before = host.get("/swarm").await.json();
    let update = async |ca_config: Value| {
        let swarm = host.get("/swarm").await.json();
        let mut spec = swarm["Spec"].clone();
        spec["CAConfig"] = ca_config;
        host.post(&format!("/swarm/update?version={}", swarm["Version"]["Index"]), &spec).await
    };

    let external = update(json!({"ExternalCAs": [{"Protocol": "cfssl", "URL": "https://ca"}]})).await.error();
    let half = update(json!({"SigningCACert": before["TLSInfo"]["TrustRoot"]})).await.error();
    let begun = update(json!({"ForceRotate": 1})).await;

    assert!(external.0 == 400 && external.1.contains("signed by the managers only"), "{}", external.1);
    assert!(half.0 == 400 && half.1.contains("must be given together"), "{}", half.1);
    assert_eq!(begun.status, 200);
    let after = host.get("/swarm").await.json();
    assert_eq!(
        (&before["RootRotationInProgress"], &after["RootRotationInProgress"]),
        (&json!(false), &json!(true))
    );
    assert_eq!(after["TLSInfo"]["TrustRoot"], before["TLSInfo"]["TrustRoot"]);
    assert_ne!(after["TLSInfo"]["CertIssuerPublicKey"], before["TLSInfo"]["CertIssuerPublicKey"]);
    assert_eq!(after["JoinTokens"], before["JoinTokens"]);
    assert!(!after.to_string().contains("PRIVATE KEY"));
    let node = host.get("/nodes/m1").await.json();
    assert_eq!(node["Description"]["TLSInfo"], before["TLSInfo"], "the node is not that far");
}

#[tokio::test]
async fn autolock_provides_an_unlock_key() {
    let host = Host::manager().await;
    let none = host.get("/swarm/unlockkey").await.json();
    let before = host.get("/swarm").await.json();
    let mut spec = before["Spec"].clone();
    spec["EncryptionConfig"]["AutoLockManagers"] = json!(true);

    let path = format!("/swarm/update?version={}", before["Version"]["Index"]);
    assert_eq!(host.post(&path, &spec).await.status, 200);

    assert_eq!(none, json!({"UnlockKey": ""}));
    assert_eq!(host.get("/swarm/unlockkey").await.json(), json!({"UnlockKey": "SWMKEY-1-fresh"}));
    assert_eq!(host.post("/swarm/unlock", &json!({"UnlockKey": "x"})).await.error().0, 409);
}

#[tokio::test]
async fn stopped_manager_refuses_to_list_cluster_objects() {
    let host = Host::manager().await;
    let before = host.get("/info").await.json();

    host.cluster().control.proposer().raft().shutdown().await;

    for list in [
        "/nodes",
        "/services",
        "/tasks",
        "/secrets",
        "/configs",
        "/networks?filters=%7B%22scope%22:%5B%22swarm%22%5D%7D",
    ] {
        let (status, message) = host.get(list).await.error();
        assert!(status == 500 && message.contains("this manager stopped"), "{list}: {status} {message}");
    }
    assert_eq!(host.get("/networks").await.status, 200, "the host's own are there");
    let after = host.get("/info").await.json();
    let errors = [before, after].map(|info| info["Swarm"]["Error"].as_str().unwrap().to_owned());
    assert!(errors[0].is_empty() && errors[1].contains("this manager stopped"), "{errors:?}");
}

#[tokio::test]
async fn networks_of_the_host_can_be_used_without_a_leader() {
    let host = Host::manager().await;
    host.post("/networks/create", &json!({"Name": "back", "Driver": "overlay"})).await;
    host.engine.has_details(container("box"));

    host.cluster().control.proposer().raft().shutdown().await;

    let status = async |path: &str, body: Value| host.post(path, &body).await.status;
    assert_eq!(status("/networks/create", json!({"Name": "mine"})).await, 201);
    assert_eq!(status("/networks/create", json!({"Name": "back"})).await, 409);
    assert_eq!(status("/networks/mine/connect", json!({"Container": "box"})).await, 200);
    assert_eq!(host.get("/networks/bridge").await.json()["Scope"], "local");
    for unknown in ["back", "nope"] {
        let (status, message) = host.get(&format!("/networks/{unknown}")).await.error();
        assert!(status == 500 && message.contains("this manager stopped"), "{unknown}: {status} {message}");
    }
    let pruned = host.post("/networks/prune", &json!(null)).await;
    assert_eq!((pruned.status, pruned.json()), (200, json!({"NetworksDeleted": ["mine"]})));
}

#[tokio::test]
async fn locked_manager_explains_how_to_unlock() {
    let host = Host::not_a_manager(LocalState::Locked);

    let (status, message) = host.get("/nodes").await.error();

    assert_eq!(status, 503);
    assert!(message.starts_with("Swarm is encrypted and needs to be unlocked"), "{message}");
    assert_eq!(host.get("/info").await.json()["Swarm"]["LocalNodeState"], "locked");
}

#[tokio::test]
async fn certificate_of_a_user_is_valid_for_at_most_20_years() {
    let host = Host::manager().await;
    let body = |seconds: u64| json!({"Name": "ci", "Role": "view", "ValiditySeconds": seconds});
    let longest = 20 * 365 * 24 * 3600;

    let refused = host.post("/drover/users/create", &body(longest + 1)).await;
    let created = host.post("/drover/users/create", &body(longest)).await;

    assert_eq!(refused.error(), (400, "a certificate is valid for at most 20 years".to_owned()));
    assert_eq!(created.status, 201, "{}", created.json());
}

#[tokio::test]
async fn partial_spec_keeps_the_settings_and_audit_records_name_the_changes() {
    let host = Host::manager().await;
    let patch = json!({"Autolock": true, "WebhookUrl": "https://a.test/t0ken"});
    assert_eq!(host.post("/drover/swarm/settings", &patch).await.status, 200);
    let before = host.get("/drover/swarm/settings").await.json();
    host.get("/swarm").await;
    let swarm = host.get("/swarm").await.json();

    let path = format!("/swarm/update?version={}&rotateWorkerToken=true", swarm["Version"]["Index"]);
    assert_eq!(host.post(&path, &json!({"Labels": {"team": "shop"}})).await.status, 200);

    assert_eq!(host.get("/drover/swarm/settings").await.json(), before);
    let records = host.get("/drover/audit?managers=1").await.json();
    let details: Vec<_> =
        records.as_array().unwrap().iter().filter_map(|it| it["Details"].as_str()).collect();
    let first = r#"UnlockKey rotated, Autolock=true, WebhookUrl="***""#;
    assert_eq!(details, [first, "JoinTokens", "WorkerToken rotated, Labels.team"]);
}

/// Earlier releases of the drover client remove a setting by sending all other labels.
#[tokio::test]
async fn only_the_drover_client_removes_a_setting_by_omission() {
    let host = Host::manager().await;
    let patch = json!({"WebhookUrl": "https://a.test/hook"});
    assert_eq!(host.post("/drover/swarm/settings", &patch).await.status, 200);

    for (agent, is_kept) in [("Docker-Client/28.0.0 (linux)", true), ("Drover-Client/0.1.0", false)] {
        let mut swarm = host.get("/swarm").await.json();
        swarm["Spec"]["Labels"] = json!({});
        let request =
            http::Request::post(format!("/v1.50/swarm/update?version={}", swarm["Version"]["Index"]))
                .header("Content-Type", "application/json")
                .header("User-Agent", agent);

        assert_eq!(host.send(request, swarm["Spec"].to_string()).await.status, 200);

        let after = host.get("/swarm").await.json();
        assert_eq!(after["Spec"]["Labels"]["drover.webhook.url"].is_string(), is_kept, "{agent}");
    }
}

#[tokio::test]
async fn omitted_setting_that_is_kept_gets_a_warning() {
    let host = Host::manager().await;
    let patch = json!({"WebhookUrl": "https://a.test/hook"});
    assert_eq!(host.post("/drover/swarm/settings", &patch).await.status, 200);

    for is_omitted in [false, true] {
        let mut swarm = host.get("/swarm").await.json();
        swarm["Spec"]["Labels"]["drover.cronjob_labels"] = json!("true");
        if is_omitted {
            swarm["Spec"]["Labels"].as_object_mut().unwrap().remove("drover.webhook.url");
        }
        let path = format!("/swarm/update?version={}", swarm["Version"]["Index"]);

        let response = host.post(&path, &swarm["Spec"]).await;

        assert_eq!(response.status, 200);
        assert_eq!(response.header("warning").contains("omitted settings are kept"), is_omitted);
        assert!(host.get("/swarm").await.json()["Spec"]["Labels"]["drover.webhook.url"].is_string());
    }
}

#[tokio::test]
async fn duration_of_a_silence_is_bounded() {
    let host = Host::manager().await;

    // Only a valid duration leads to the search for the problem.
    for (duration, status) in [("999ms", 400), ("1s", 404), ("365d", 404), ("366d", 400)] {
        let path = format!("/drover/problems/silences?id=missing&for={duration}");

        assert_eq!(host.post(&path, &json!({})).await.status, status, "{duration}");
    }
}
