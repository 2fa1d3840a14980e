//! Uploads: in one request, in chunks, interrupted, and concurrent.

use futures_util::future::join_all;
use image_reference::Digest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::{TestRegistry, content, send_part, wait_until};

#[tokio::test]
async fn chunks_are_appended_in_order() {
    let registry = TestRegistry::start().await;
    let location = registry.start_upload("team/shop").await;
    let patch = async |range: &str, chunk: &'static str| {
        registry.send("PATCH", &location, &[("content-range", range)], chunk).await
    };

    let first = patch("0-4", "first").await;
    assert_eq!((first.status, first.header("range"), first.header("location")), (202, "0-4", &*location));
    assert!(location.ends_with(first.header("docker-upload-uuid")));
    for invalid in ["0-4", "6-10", "x", "5", "5-4", "-5-9", "5-18446744073709551615"] {
        let refused = patch(invalid, "again").await;
        assert_eq!((refused.status, refused.header("range")), (416, "0-4"), "{invalid}");
    }
    assert_eq!(patch("5-100", "short").await.error(), (400, "SIZE_INVALID".to_owned()));
    let status = registry.get(&location).await;
    assert_eq!((status.status, status.header("range")), (204, "0-4"));

    let digest = Digest::of(b"first second");
    let commit = format!("{location}?digest={digest}");
    let committed = registry.send("PUT", &commit, &[("content-range", "5-11")], " second").await;
    assert_eq!((committed.status, committed.header("docker-content-digest")), (201, &*digest.to_string()));
    assert_eq!(registry.get(committed.header("location")).await.body, "first second");
    assert_eq!(registry.uploads(), [""; 0]);
    assert_eq!(registry.get(&location).await.error(), (404, "BLOB_UPLOAD_UNKNOWN".to_owned()));
}

#[tokio::test]
async fn wrong_digest_leaves_nothing() {
    let registry = TestRegistry::start().await;
    let wrong = Digest::of(b"other");
    let location = registry.start_upload("shop").await;

    let by_post = format!("/v2/shop/blobs/uploads/?digest={wrong}");
    for (method, path) in [("POST", by_post), ("PUT", format!("{location}?digest={wrong}"))] {
        let refused = registry.send(method, &path, &[], "content").await;
        assert_eq!(refused.error(), (400, "DIGEST_INVALID".to_owned()));
    }

    assert_eq!((registry.blobs(), registry.uploads()), (vec![], vec![]));
}

#[tokio::test]
async fn upload_without_a_digest_can_still_be_completed() {
    let registry = TestRegistry::start().await;
    let location = registry.start_upload("shop").await;

    for query in ["", "?digest=", "?digest=sha256:12"] {
        let refused = registry.send("PUT", &format!("{location}{query}"), &[], "content").await;
        assert_eq!(refused.error(), (400, "DIGEST_INVALID".to_owned()));
    }

    let commit = format!("{location}?digest={}", Digest::of(b"content"));
    assert_eq!(registry.send("PUT", &commit, &[], "content").await.status, 201);
}

#[tokio::test]
async fn canceled_upload_is_removed() {
    let registry = TestRegistry::start().await;
    let location = registry.start_upload("shop").await;
    registry.send("PATCH", &location, &[], "content").await;

    assert_eq!(registry.send("DELETE", &location, &[], "").await.status, 204);

    assert_eq!(registry.uploads(), [""; 0]);
    assert_eq!(registry.send("PATCH", &location, &[], "content").await.status, 404);
    assert_eq!(registry.send("DELETE", &location, &[], "").await.status, 404);
}

#[tokio::test]
async fn existing_blob_is_mounted() {
    let registry = TestRegistry::start().await;
    let digest = registry.push_blob("base", b"layer").await;
    let mount = async |digest: &str| {
        let path = format!("/v2/shop/blobs/uploads/?mount={digest}&from=base");
        registry.send("POST", &path, &[], "").await
    };

    let mounted = mount(&digest.to_string()).await;
    assert_eq!((mounted.status, mounted.header("location")), (201, &*format!("/v2/shop/blobs/{digest}")));
    assert_eq!(registry.get(mounted.header("location")).await.body, "layer");

    for missing in [&Digest::of(b"unknown").to_string(), "invalid"] {
        assert_eq!(mount(missing).await.status, 202, "{missing}");
    }
}

fn size_of(path: &std::path::Path) -> u64 {
    std::fs::metadata(path).map_or(0, |metadata| metadata.len())
}

#[tokio::test]
async fn interrupted_upload_is_resumed() {
    for is_restarted in [false, true] {
        let mut registry = TestRegistry::start().await;
        let content = content(500_000);
        let location = registry.start_upload("shop").await;
        let file = registry.upload_path(&location);
        let stream =
            send_part(&registry, &format!("PATCH {location}"), content.len(), &content[..200_000]).await;
        wait_until(|| size_of(&file) == 200_000).await;

        drop(stream);
        if is_restarted {
            registry = registry.restart().await;
        }

        let status = registry.get(&location).await;
        assert_eq!((status.status, status.header("range")), (204, "0-199999"));
        let commit = format!("{location}?digest={}", Digest::of(&content));
        let committed = registry.send("PUT", &commit, &[], content[200_000..].to_vec()).await;
        assert_eq!(committed.status, 201, "{committed:?}");
        assert!(registry.get(committed.header("location")).await.body == content);
    }
}

#[tokio::test]
async fn stalled_request_does_not_block_the_next_one() {
    let registry = TestRegistry::start().await;
    let location = registry.start_upload("shop").await;
    let file = registry.upload_path(&location);
    let mut stalled = send_part(&registry, &format!("PATCH {location}"), 100, b"begin").await;
    wait_until(|| size_of(&file) == 5).await;

    let commit = format!("{location}?digest={}", Digest::of(b"begin end"));
    let committed = registry.send("PUT", &commit, &[("content-range", "5-8")], " end").await;

    assert_eq!(committed.status, 201, "{committed:?}");
    stalled.write_all(&[0; 95]).await.unwrap();
    let mut reply = [0; 12];
    stalled.read_exact(&mut reply).await.unwrap();
    assert_eq!(&reply, b"HTTP/1.1 400");
}

#[tokio::test]
async fn interrupted_single_request_leaves_nothing() {
    let registry = TestRegistry::start().await;
    let request = format!("POST /v2/shop/blobs/uploads/?digest={}", Digest::of(b"content"));

    let stream = send_part(&registry, &request, 7, b"cont").await;
    wait_until(|| !registry.uploads().is_empty()).await;
    drop(stream);

    wait_until(|| registry.uploads().is_empty()).await;
    assert_eq!(registry.blobs(), [""; 0]);
}

#[tokio::test]
async fn full_disk_is_reported_and_leaves_nothing() {
    let registry = TestRegistry::start().await;
    let location = registry.start_upload("shop").await;
    let file = registry.upload_path(&location);
    std::fs::remove_file(&file).unwrap();
    std::os::unix::fs::symlink("/dev/full", &file).unwrap();

    let refused = registry.send("PATCH", &location, &[], "content").await;

    assert_eq!(refused.error(), (507, "UNKNOWN".to_owned()));
    assert!(refused.json()["errors"][0]["message"].as_str().unwrap().contains("No space left on device"));
    assert_eq!((registry.blobs(), registry.uploads()), (vec![], vec![]));
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_pushes_store_a_blob_once() {
    let registry = TestRegistry::start().await;
    let content = content(300_000);

    let pushes = (0..8).map(|number| {
        let (registry, content) = (&registry, &content);
        async move { registry.push_blob(&format!("shop{number}"), content).await }
    });
    let digests = join_all(pushes).await;

    assert_eq!(registry.blobs(), [digests[0].hex()]);
    assert_eq!(registry.uploads(), [""; 0]);
    assert!(registry.get(&format!("/v2/shop0/blobs/{}", digests[0])).await.body == content);
}
