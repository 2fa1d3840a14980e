//! Reading and deletion of blobs.

use image_reference::Digest;

use crate::support::{TestRegistry, content};

#[tokio::test]
async fn version_is_announced() {
    let registry = TestRegistry::start().await;

    for path in ["/v2/", "/v2"] {
        let reply = registry.get(path).await;
        assert_eq!((reply.status, &*reply.body), (200, &b"{}"[..]));
        assert_eq!(reply.header("docker-distribution-api-version"), "registry/2.0");
    }
}

#[tokio::test]
async fn blob_is_read_whole_and_in_parts() {
    let registry = TestRegistry::start().await;
    let content = content(1_000_000);
    let digest = registry.push_blob("shop", &content).await;
    let path = format!("/v2/shop/blobs/{digest}");

    let whole = registry.get(&path).await;
    assert_eq!((whole.status, whole.header("docker-content-digest")), (200, &*digest.to_string()));
    assert!(whole.body == content);
    let encoded = registry.get(&path.replace(':', "%3A")).await;
    assert!(encoded.body == content);

    let head = registry.send("HEAD", &path, &[], "").await;
    assert_eq!((head.status, head.header("content-length"), head.body.len()), (200, "1000000", 0));

    for (range, expected, content_range) in [
        ("bytes=0-0", &content[..1], "bytes 0-0/1000000"),
        ("bytes=600000-", &content[600_000..], "bytes 600000-999999/1000000"),
        ("bytes=-10", &content[999_990..], "bytes 999990-999999/1000000"),
    ] {
        let part = registry.send("GET", &path, &[("range", range)], "").await;
        assert_eq!((part.status, part.header("content-range")), (206, content_range));
        assert!(part.body == expected, "{range}");
    }
    let beyond = registry.send("GET", &path, &[("range", "bytes=1000000-")], "").await;
    assert_eq!((beyond.status, beyond.header("content-range")), (416, "bytes */1000000"));
}

#[tokio::test]
async fn upload_replaces_a_damaged_blob_or_manifest() {
    let registry = TestRegistry::start().await;
    let digests = [Digest::of(b"layer"), registry.push_image("shop", "1", b"layer").await];
    for digest in digests {
        std::fs::write(registry.blob_path(digest), "loyer").unwrap();
    }

    registry.push_image("shop", "1", b"layer").await;

    for digest in digests {
        assert_eq!(Digest::of(&registry.get(&format!("/v2/shop/blobs/{digest}")).await.body), digest);
    }
}

#[tokio::test]
async fn empty_blob_is_a_blob() {
    let registry = TestRegistry::start().await;

    let digest = registry.push_blob("shop", b"").await;

    let reply = registry.get(&format!("/v2/shop/blobs/{digest}")).await;
    assert_eq!((reply.status, reply.body.len()), (200, 0));
}

#[tokio::test]
async fn unknown_and_invalid_digests_are_distinguished() {
    let registry = TestRegistry::start().await;
    let unknown = Digest::of(b"unknown");

    for method in ["GET", "DELETE"] {
        let reply = registry.send(method, &format!("/v2/shop/blobs/{unknown}"), &[], "").await;
        assert_eq!(reply.error(), (404, "BLOB_UNKNOWN".to_owned()));
    }
    let head = registry.send("HEAD", &format!("/v2/shop/blobs/{unknown}"), &[], "").await;
    assert_eq!(head.status, 404);
    for invalid in ["sha256:12", "x", "sha512:00"] {
        let reply = registry.get(&format!("/v2/shop/blobs/{invalid}")).await;
        assert_eq!(reply.error(), (400, "DIGEST_INVALID".to_owned()));
    }
}

#[tokio::test]
async fn blob_is_deleted_unless_a_manifest_needs_it() {
    let registry = TestRegistry::start().await;
    let manifest = registry.push_image("shop", "1", b"layer").await;
    let layer = format!("/v2/other/blobs/{}", Digest::of(b"layer"));

    let refused = registry.send("DELETE", &layer, &[], "").await;
    assert_eq!(refused.error(), (405, "UNSUPPORTED".to_owned()));
    assert_eq!(registry.get(&layer).await.status, 200);

    let path = format!("/v2/shop/manifests/{manifest}");
    assert_eq!(registry.send("DELETE", &path, &[], "").await.status, 202);
    assert_eq!(registry.send("DELETE", &layer, &[], "").await.status, 202);
    assert_eq!(registry.get(&layer).await.status, 404);
}

#[tokio::test]
async fn deletion_in_one_repository_leaves_the_blob_in_another() {
    let registry = TestRegistry::start().await;
    let digest = registry.push_blob("a", b"layer").await;
    registry.send("POST", &format!("/v2/b/blobs/uploads/?mount={digest}&from=a"), &[], "").await;
    let status = async |method, name| {
        registry.send(method, &format!("/v2/{name}/blobs/{digest}"), &[], "").await.status
    };

    assert_eq!(
        [status("DELETE", "a").await, status("HEAD", "a").await, status("GET", "b").await],
        [202, 404, 200]
    );
    assert_eq!((status("DELETE", "b").await, registry.blobs().len()), (202, 0));
    registry.push_blob("a", b"layer").await;
    assert_eq!(status("GET", "a").await, 200);
}
