//! Volumes and disk usage.

use docker_api::LocalState;
use engine::ImportMode;
use engine_json::container::{MountPoint, Summary, Volume};
use http::Request;
use serde_json::json;

use crate::support::Host;

fn host() -> Host {
    let host = Host::not_a_manager(LocalState::Inactive);
    for (name, tier) in [("data", "a"), ("used", "b")] {
        host.engine.has_volume(Volume {
            name: name.into(),
            driver: "local".into(),
            labels: [("tier".to_owned(), tier.to_owned())].into(),
            ..Volume::default()
        });
    }
    let mounts = vec![MountPoint { kind: "volume".into(), name: "used".into(), ..MountPoint::default() }];
    host.engine.has_container(Summary { id: "c0ffee".into(), mounts, ..Summary::default() });
    host
}

#[tokio::test]
async fn volumes_are_created_inspected_and_removed() {
    let host = host();

    let created =
        host.post("/volumes/create", &json!({"Name": "v", "Driver": "local", "Labels": {"a": "b"}})).await;
    let volume = host.get("/v1.50/volumes/v").await;
    let missing = host.get("/volumes/nope").await.error();
    let removed = host.delete("/volumes/v").await;
    let not_found = host.delete("/volumes/v").await.error();
    let forced = host.delete("/volumes/v?force=1").await;
    let in_use = host.delete("/volumes/used").await.error();

    assert_eq!(created.status, 201);
    assert_eq!(created.json(), volume.json(), "docker-py compares the two");
    assert_eq!(volume.json()["Mountpoint"], "/var/lib/drover/volumes/v/_data");
    assert_eq!(missing, (404, "get nope: no such volume".into()));
    assert_eq!((removed.status, removed.body.len()), (204, 0));
    assert_eq!((not_found.0, forced.status), (404, 204));
    assert_eq!(in_use, (409, "remove used: volume is in use - [c0ffee]".into()));
}

#[tokio::test]
async fn lists_are_filtered() {
    let host = host();
    let listed = async |key: &str, value: &str| {
        let path = format!("/volumes?filters=%7B%22{key}%22:%5B%22{value}%22%5D%7D");
        let list = host.get(&path).await.json();
        assert_eq!(list["Warnings"], json!(null));
        let names = list["Volumes"].as_array().unwrap().iter();
        names.map(|volume| volume["Name"].as_str().unwrap().to_owned()).collect::<Vec<_>>().join(" ")
    };

    assert_eq!(listed("driver", "local").await, "data used");
    assert_eq!(listed("driver", "nfs").await, "");
    assert_eq!(listed("dangling", "true").await, "data");
    assert_eq!(listed("dangling", "0").await, "used");
    assert_eq!(listed("label", "tier=a").await, "data");
    assert_eq!(listed("name", "at").await, "data");
    assert_eq!(host.get("/volumes?filters=%7B%22x%22:%5B%5D%7D").await.error().0, 400);
}

#[tokio::test]
async fn volumes_that_cannot_be_used_are_listed_with_a_warning() {
    let host = host();
    let status = [("Error".to_owned(), "volume broken cannot be used".to_owned())].into();
    host.engine.has_volume(Volume { name: "broken".into(), status, ..Volume::default() });

    let list = host.get("/volumes").await.json();

    assert_eq!(list["Volumes"].as_array().unwrap().len(), 3);
    assert_eq!(list["Warnings"], json!(["volume broken cannot be used"]));
}

#[tokio::test]
async fn prune_includes_named_volumes_only_with_all_or_an_old_api_version() {
    let host = host();
    let prune = async |path: &str| host.send(Request::post(path), "").await.json();

    let report = prune("/v1.50/volumes/prune").await;
    prune("/v1.50/volumes/prune?filters=%7B%22all%22:%5B%22true%22%5D%7D").await;
    prune("/v1.41/volumes/prune").await;

    assert_eq!(report, json!({"VolumesDeleted": ["old"], "SpaceReclaimed": 1000}));
    assert_eq!(
        host.engine.calls(),
        [
            "prune volumes {}",
            r#"prune volumes {"all":{"true":true}}"#,
            r#"prune volumes {"all":{"true":true}}"#
        ]
    );
}

#[tokio::test]
async fn volumes_are_exported_and_imported_as_archives() {
    let host = host();

    let out = host.get("/drover/volumes/data/export").await;
    let into = Request::post("/drover/volumes/copy/import").header("content-type", "application/x-tar");
    let imported = host.send(into, out.body.clone()).await;
    let missing = host.get("/drover/volumes/nope/export").await.error();

    assert_eq!((out.header("content-type"), &out.body[..]), ("application/x-tar", &b"a tree"[..]));
    assert_eq!(imported.status, 200);
    assert_eq!(missing.0, 404);
    assert_eq!(host.engine.calls(), [format!("import into copy here 6 onto {:?}", ImportMode::EmptyOnly)]);
}

#[tokio::test]
async fn remote_volumes_are_found_by_node_name() {
    let host = Host::manager().await;
    let other = host.cluster().has_node("w1").await;
    host.engine.has_volume(Volume { name: "data".into(), ..Volume::default() });
    let own = host.cluster().node;

    for node in [own.to_string(), "m1".to_owned()] {
        assert_eq!(host.get(&format!("/drover/volumes/data/export?node={node}")).await.status, 200);
    }
    assert_eq!(host.get("/drover/volumes/data/export?node=w1").await.status, 200);
    let into = Request::post(format!("/drover/volumes/data/import?node={other}&merge=1"));
    assert_eq!(host.send(into, "tar").await.status, 200);
    let unknown = host.get("/drover/volumes/data/export?node=w2").await.error();

    assert_eq!(unknown.0, 404);
    assert_eq!(
        host.engine.calls(),
        [
            format!("export data of {other}, called w1"),
            format!("import into data {other} 3 onto {:?}", ImportMode::Merge)
        ]
    );
    let outside = Host::not_a_manager(LocalState::Active);
    outside.engine.has_volume(Volume { name: "data".into(), ..Volume::default() });
    let own = outside.get("/info").await.json()["Name"].as_str().unwrap().to_owned();
    assert_eq!(outside.get(&format!("/drover/volumes/data/export?node={own}")).await.status, 200);
    let refused = outside.get("/drover/volumes/data/export?node=w1").await.error();
    assert_eq!(refused.0, 503);
    assert!(refused.1.contains("not a swarm manager"), "{}", refused.1);
}

#[tokio::test]
async fn disk_usage_includes_the_requested_types() {
    let host = host();

    let all = host.get("/system/df").await.json();
    let some = host.get("/v1.50/system/df?type=volume&type=image").await.json();
    let unknown = host.get("/system/df?type=x").await.error();

    assert_eq!((&all["LayersSize"], &all["BuildCache"]), (&json!(5_000_000), &json!([])));
    assert_eq!(all["Volumes"][0]["UsageData"], json!({"RefCount": 1, "Size": 3_000_000}));
    assert!(some["Images"].is_array() && some["Volumes"].is_array());
    assert_eq!((&some["Containers"], &some["BuildCache"]), (&json!(null), &json!(null)));
    assert_eq!(unknown, (400, "unknown object type: x".into()));
}

#[tokio::test]
async fn login_accepts_only_valid_credentials() {
    let host = host();
    let login = |password: &str| json!({"username": "ann", "password": password, "serveraddress": "reg"});

    let accepted = host.post("/auth", &login("right")).await;
    let refused = host.post("/auth", &login("wrong")).await.error();

    assert_eq!(accepted.json(), json!({"IdentityToken": "", "Status": "Login Succeeded"}));
    assert_eq!(refused, (401, "Get \"https://reg/v2/\": unauthorized".into()));
    assert_eq!(host.engine.calls()[0], "login ann at reg");
}

#[tokio::test]
async fn volume_of_a_service_is_removed_only_if_it_is_discarded() {
    let host = host();
    let status = [(Volume::SERVICES.to_owned(), "db".to_owned())].into();
    host.engine.has_volume(Volume { name: "rows".into(), status, ..Volume::default() });

    let refused = host.delete("/volumes/rows?force=1").await.error();
    let discarded = host.delete("/volumes/rows?discard=1").await;

    assert_eq!(refused, (409, Volume::refusal("rows", "db")));
    assert_eq!(discarded.status, 204);
}

#[tokio::test]
async fn locked_manager_keeps_its_named_volumes() {
    let host = Host::not_a_manager(LocalState::Locked);
    host.engine.has_volume(Volume { name: "rows".into(), ..Volume::default() });

    let pruned = host.send(Request::post("/v1.41/volumes/prune"), "").await;
    let removed = host.delete("/volumes/rows").await;

    assert_eq!((pruned.error().0, removed.error().0), (409, 409));
    assert!(host.engine.calls().is_empty());
}
