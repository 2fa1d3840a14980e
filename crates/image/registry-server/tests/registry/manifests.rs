//! Manifests and indexes.

use image_reference::Digest;
use registry_client::manifest::{DOCKER_LIST, DOCKER_MANIFEST, OCI_INDEX, OCI_MANIFEST};
use serde_json::json;

use crate::support::{TestRegistry, image_of};

#[tokio::test]
async fn manifest_is_read_by_tag_and_digest_as_it_was_pushed() {
    let registry = TestRegistry::start().await;
    let digest = registry.push_image("team/shop", "1", b"layer").await;

    let registry = registry.restart().await;

    for reference in ["1", &digest.to_string()] {
        let path = format!("/v2/team/shop/manifests/{reference}");
        let reply = registry.get(&path).await;
        assert_eq!((reply.status, reply.header("content-type")), (200, OCI_MANIFEST));
        assert_eq!(reply.header("docker-content-digest"), digest.to_string());
        assert_eq!(Digest::of(&reply.body), digest);
        let head = registry.send("HEAD", &path, &[], "").await;
        assert_eq!(head.header("content-length"), reply.body.len().to_string());
    }
}

#[tokio::test]
async fn all_types_are_accepted_and_unknown_ones_kept() {
    let registry = TestRegistry::start().await;
    let oci = registry.push_image("shop", "oci", b"layer").await;
    let mut docker = image_of(b"layer");
    docker["mediaType"] = DOCKER_MANIFEST.into();
    let docker = registry.put_manifest("shop", "docker", &docker).await;

    for (tag, media_type, child) in [("index", OCI_INDEX, oci), ("list", DOCKER_LIST, docker)] {
        let manifests = json!([{ "mediaType": "x", "digest": child, "size": 1 }]);
        let index = json!({ "schemaVersion": 2, "mediaType": media_type, "manifests": manifests });
        registry.put_manifest("shop", tag, &index).await;
        assert_eq!(
            registry.get(&format!("/v2/shop/manifests/{tag}")).await.header("content-type"),
            media_type
        );
    }
    let unknown = [("content-type", "application/x-other")];
    assert_eq!(registry.send("PUT", "/v2/shop/manifests/x", &unknown, "\0 any").await.status, 201);
    let reply = registry.get("/v2/shop/manifests/x").await;
    assert_eq!((reply.header("content-type"), &*reply.body), ("application/x-other", &b"\0 any"[..]));
}

#[tokio::test]
async fn missing_blobs_and_manifests_are_named() {
    let registry = TestRegistry::start().await;
    let child = Digest::of(b"child");
    let index = json!({ "schemaVersion": 2, "manifests": [{ "digest": child }] });

    let put = async |manifest: String, media_type: &str| {
        registry.send("PUT", "/v2/shop/manifests/1", &[("content-type", media_type)], manifest).await
    };
    let image = put(image_of(b"layer").to_string(), OCI_MANIFEST).await;
    let index = put(index.to_string(), OCI_INDEX).await;

    assert_eq!(image.error(), (400, "MANIFEST_BLOB_UNKNOWN".to_owned()));
    assert_eq!(image.json()["errors"].as_array().unwrap().len(), 2);
    assert_eq!(index.json()["errors"][0]["detail"]["digest"], child.to_string());
    assert_eq!(registry.get("/v2/_catalog").await.json(), json!({ "repositories": [] }));
}

#[tokio::test]
async fn layers_that_are_hosted_elsewhere_need_not_be_pushed() {
    let registry = TestRegistry::start().await;
    registry.push_blob("shop", b"{}").await;
    let mut image = image_of(b"windows");
    image["layers"][0]["urls"] = json!(["https://mcr.example/windows"]);

    registry.put_manifest("shop", "1", &image).await;
}

#[tokio::test]
async fn digests_in_annotations_need_not_exist() {
    let registry = TestRegistry::start().await;
    registry.push_image("shop", "1", b"layer").await;
    let mut image = image_of(b"layer");
    image["annotations"] = json!({ "digest": Digest::of(b"source") });
    image["layers"][0]["annotations"] = json!({ "digest": Digest::of(b"uncompressed") });

    registry.put_manifest("shop", "2", &image).await;
}

#[tokio::test]
async fn invalid_manifests_are_refused() {
    let registry = TestRegistry::start().await;
    registry.push_image("shop", "1", b"layer").await;
    let image = image_of(b"layer");
    let mut ambiguous = image.clone();
    ambiguous["manifests"] = json!([]);
    let long_type = format!("application/{}", "x".repeat(300));

    for (media_type, manifest) in [
        (OCI_MANIFEST, "{".to_owned()),
        (OCI_MANIFEST, "{}".to_owned()),
        (OCI_MANIFEST, ambiguous.to_string()),
        (OCI_INDEX, image.to_string()),
        (DOCKER_MANIFEST, image.to_string()),
        ("", "no JSON".to_owned()),
        (&long_type, "x".to_owned()),
    ] {
        let headers = [("content-type", media_type)];
        let reply = registry.send("PUT", "/v2/shop/manifests/2", &headers, manifest.clone()).await;
        assert_eq!(reply.error(), (400, "MANIFEST_INVALID".to_owned()), "{media_type} {manifest}");
    }
    let other = format!("/v2/shop/manifests/{}", Digest::of(b"other"));
    let reply = registry.send("PUT", &other, &[("content-type", OCI_MANIFEST)], image.to_string()).await;
    assert_eq!(reply.error(), (400, "DIGEST_INVALID".to_owned()));
    let reply = registry.send("PUT", "/v2/shop/manifests/2", &[], vec![b' '; (4 << 20) + 1]).await;
    assert_eq!(reply.error(), (413, "SIZE_INVALID".to_owned()));
    assert_eq!(registry.get("/v2/shop/tags/list").await.json()["tags"], json!(["1"]));
}

#[tokio::test]
async fn manifest_of_4_mib_is_accepted() {
    let registry = TestRegistry::start().await;
    let headers = [("content-type", "application/x-other")];

    let reply = registry.send("PUT", "/v2/shop/manifests/1", &headers, vec![b' '; 4 << 20]).await;

    assert_eq!(reply.status, 201);
    assert_eq!(registry.get("/v2/shop/manifests/1").await.body.len(), 4 << 20);
}

#[tokio::test]
async fn tag_is_deleted_alone_and_manifest_with_its_tags() {
    let registry = TestRegistry::start().await;
    let digest = registry.push_image("shop", "1", b"layer").await;
    registry.put_manifest("shop", "2", &image_of(b"layer")).await;
    let delete = async |reference: &str| {
        registry.send("DELETE", &format!("/v2/shop/manifests/{reference}"), &[], "").await.status
    };
    let by_digest = digest.to_string();

    assert_eq!((delete("1").await, delete("1").await), (202, 404));
    assert_eq!(registry.get(&format!("/v2/shop/manifests/{digest}")).await.status, 200);
    assert_eq!(registry.get("/v2/shop/tags/list").await.json()["tags"], json!(["2"]));

    assert_eq!((delete(&by_digest).await, delete(&by_digest).await), (202, 404));
    assert_eq!(registry.get("/v2/shop/manifests/2").await.error(), (404, "MANIFEST_UNKNOWN".to_owned()));
    assert_eq!(registry.get("/v2/shop/tags/list").await.error(), (404, "NAME_UNKNOWN".to_owned()));
}

#[tokio::test]
async fn unknown_field_named_digest_is_no_missing_blob() {
    let registry = TestRegistry::start().await;
    registry.push_image("shop", "1", b"layer").await;
    let mut manifest = image_of(b"layer");
    manifest["future"] = json!({ "digest": Digest::of(b"elsewhere") });

    registry.put_manifest("shop", "2", &manifest).await;

    assert_eq!(registry.get("/v2/shop/manifests/2").await.json(), manifest);
}

#[tokio::test]
async fn push_by_digest_assigns_up_to_100_tags_of_its_query() {
    let registry = TestRegistry::start().await;
    let digest = registry.push_image("shop", "1", b"layer").await;
    let put = async |query: &str| {
        registry
            .send("PUT", &format!("/v2/shop/manifests/{digest}?{query}"), &[], image_of(b"layer").to_string())
            .await
    };
    let too_many: Vec<_> = (0..=100).map(|number| format!("tag={number}")).collect();

    assert_eq!(Vec::from_iter(put("tag=a&tag=b").await.headers.get_all("oci-tag")), ["a", "b"]);
    assert_eq!((put("tag=c&tag=-").await.status, put(&too_many.join("&")).await.status), (400, 414));
    assert_eq!(registry.get("/v2/shop/tags/list").await.json()["tags"], json!(["1", "a", "b"]));
}
