//! Images; their names hold slashes.

use bytes::Bytes;
use docker_api::LocalState;
use http::Request;
use serde_json::json;

use crate::support::Host;

fn host() -> Host {
    let host = Host::not_a_manager(LocalState::Inactive);
    host.engine.has_image("registry.local:5000/team/app:1.2", 100);
    host.engine.has_image("drover/whoami:latest", 200);
    host
}

#[tokio::test]
async fn names_with_slashes_ports_and_tags_reach_the_host() {
    let host = host();
    let name = "registry.local:5000/team/app:1.2";

    let image = host.get(&format!("/v1.50/images/{name}/json")).await.json();
    let history = host.get(&format!("/images/{name}/history")).await.json();
    let tagged = host.post(&format!("/images/{name}/tag?repo=other/app&tag=2"), &json!(null)).await;
    let removed = host.delete(&format!("/images/{name}?force=1&noprune=0")).await.json();
    let escaped = host.get("/images/drover%2Fwhoami:latest/json").await;

    assert_eq!(image["RepoTags"], json!([name]));
    assert_eq!(history[0]["CreatedBy"], "COPY / /");
    assert_eq!((tagged.status, tagged.body.len()), (201, 0));
    assert_eq!(removed[0], json!({"Untagged": name}));
    assert_eq!(escaped.status, 200);
    assert_eq!(host.engine.calls(), [format!("tag {name} other/app:2"), format!("remove {name} true false")]);
    assert_eq!(host.get("/images/a/b/c/json").await.error(), (404, "No such image: a/b/c".into()));
    assert_eq!(host.get("/images/a/b/nope").await.error().1, "page not found");
    assert_eq!(host.post("/images/a/tag", &json!(null)).await.error().0, 400);
}

#[tokio::test]
async fn lists_are_filtered() {
    let host = host();
    let listed = async |filters: &str| {
        let encoded = filters.replace('"', "%22").replace('{', "%7B").replace('}', "%7D");
        let list = host.get(&format!("/images/json?filters={encoded}")).await.json();
        let tags =
            list.as_array().unwrap().iter().map(|image| image["RepoTags"][0].as_str().unwrap().to_owned());
        tags.collect::<Vec<_>>()
    };

    assert_eq!(listed("{}").await.len(), 2);
    assert_eq!(listed(r#"{"reference":{"drover/whoami":true}}"#).await, ["drover/whoami:latest"]);
    assert_eq!(listed(r#"{"since":["registry.local:5000/team/app:1.2"]}"#).await, ["drover/whoami:latest"]);
    assert_eq!(listed(r#"{"dangling":["true"]}"#).await.len(), 0);
}

#[tokio::test]
async fn pull_streams_progress_and_returns_early_errors_as_a_status() {
    let host = host();
    let pull = async |query: &str| {
        // {"username":"ann"}
        let request = Request::post(format!("/images/create?{query}"))
            .header("x-registry-auth", "eyJ1c2VybmFtZSI6ImFubiJ9");
        host.send(request, Bytes::new()).await
    };

    let done = pull("fromImage=docker.io/library/nginx&tag=1.27&platform=linux/arm64").await;
    let digest = pull("fromImage=nginx&tag=sha256:abc").await;
    let failed = pull("fromImage=nowhere/x&tag=1").await.error();
    let from_afar = pull("fromSrc=http://example.com/x.tar").await.error();

    assert_eq!(done.header("content-type"), "application/json");
    let text = String::from_utf8(done.body.to_vec()).unwrap();
    assert_eq!(text.matches("\r\n").count(), 2, "{text}");
    assert!(text.starts_with(r#"{"status":"Pull complete""#), "{text}");
    assert_eq!(digest.status, 200);
    assert_eq!(failed, (404, "manifest for nowhere/x:1 not found".into()));
    assert_eq!(from_afar.0, 501);
    assert_eq!(
        host.engine.calls(),
        [
            "pull docker.io/library/nginx:1.27 ann linux/arm64",
            "pull nginx@sha256:abc ann ",
            "pull nowhere/x:1 ann "
        ]
    );
}

#[tokio::test]
async fn archive_larger_than_any_json_body_is_loaded() {
    let host = host();
    let request = Request::post("/images/load?quiet=1").header("content-type", "application/x-tar");

    let response = host.send(request, vec![0; 5 << 20]).await;

    assert_eq!(response.status, 200);
    assert!(response.body.starts_with(b"{\"stream\":\"Loaded image: "), "{:?}", response.body);
    assert_eq!(host.engine.calls(), ["load 5242880 true"]);
}

#[tokio::test]
async fn distribution_inspect_passes_the_full_image_name() {
    let host = host();

    let error = host.get("/distribution/registry.local:5000/team/app:1.2/json").await.error();
    let broken = host.send(Request::get("/distribution/a/json").header("x-registry-auth", "!"), Bytes::new());

    assert_eq!(error, (401, "no registry knows registry.local:5000/team/app:1.2".into()));
    assert_eq!(broken.await.error(), (401, "no registry knows a".into()));
    assert_eq!(host.get("/distribution/a").await.error().0, 404);
}

#[tokio::test]
async fn builds_and_commits_pass_their_parameters() {
    let host = host();
    // {"https://index.docker.io/v1/":{"username":"ann"}}
    let credentials = "eyJodHRwczovL2luZGV4LmRvY2tlci5pby92MS8iOnsidXNlcm5hbWUiOiJhbm4ifX0=";
    let query = "t=shop:1&dockerfile=d&buildargs=%7B%22A%22:%22b%22,%22unset%22:null%7D&nocache=1&target=web\
                 &extrahosts=db:10.0.0.1,web:10.0.0.2&ulimits=null&cachefrom=[]&networkmode=default&version=1";
    let request = Request::post(format!("/v1.41/build?{query}")).header("x-registry-config", credentials);

    let built = host.send(request, Bytes::from_static(b"archive")).await;
    let invalid = host.post("/build?buildargs=x", &json!(null)).await.error();
    let committed = host.post("/commit?container=web&repo=shop&tag=2&changes=USER%207", &json!(null)).await;
    let pruned = host.post("/build/prune?keep-storage=5&min-free-space=0", &json!(null)).await.json();
    let with_label = host.post("/build/prune?filters=%7B%22label%22:[%22a%22]%7D", &json!(null)).await.json();
    let unknown = host.post("/build/prune?filters=%7B%22unused-for%22:[%221h%22]%7D", &json!(null)).await;

    assert!(built.body.ends_with(b"{\"aux\":{\"ID\":\"sha256:ab\"}}\r\n"), "{:?}", built.body);
    assert_eq!(invalid.0, 400);
    assert_eq!((committed.status, committed.json()), (201, json!({"Id": "sha256:ab"})));
    assert_eq!(pruned, json!({"CachesDeleted": null, "SpaceReclaimed": 7}));
    // A filter that selects nothing must not remove everything.
    assert_eq!((with_label["SpaceReclaimed"].as_u64(), unknown.status), (Some(0), 400));
    let expected = [
        "build [\"docker.io/library/shop:1\"] d {\"A\": \"b\"} \"web\" true [\"db:10.0.0.1\", \"web:10.0.0.2\"] \
         [(\"docker.io\", \"ann\")] 7 false",
        "commit web Some(\"docker.io/library/shop:2\") [\"USER 7\"] true",
        "prune build cache {} 5",
    ];
    assert_eq!(host.engine.calls(), expected);
}

#[tokio::test]
async fn unsupported_parameters_of_builds_are_refused_by_name() {
    let host = host();

    for (path, name) in [
        ("/build?squash=1", "squash"),
        ("/build?securityopt=a", "securityopt"),
        ("/build?isolation=hyperv", "isolation"),
        ("/build/prune?min-free-space=1", "min-free-space"),
    ] {
        let (status, message) = host.post(path, &json!(null)).await.error();

        assert!(status == 501 && message.starts_with(name), "{path}: {message}");
    }
    assert_eq!(host.post("/build?squash=0&outputs=null&isolation=default", &json!(null)).await.status, 200);
}

#[tokio::test]
async fn clients_before_1_44_get_virtual_sizes() {
    let host = host();

    for (path, pointer) in
        [("/images/json", "/0"), ("/system/df", "/Images/0"), ("/images/drover/whoami:latest/json", "")]
    {
        let image = async |version| {
            host.get(&format!("/v{version}{path}")).await.json().pointer(pointer).unwrap().clone()
        };

        let (old, new) = (image("1.41").await, image("1.44").await);

        assert_eq!((old.get("VirtualSize"), new.get("VirtualSize")), (Some(&old["Size"]), None), "{path}");
    }
}
