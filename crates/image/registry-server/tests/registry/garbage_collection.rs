//! Garbage collection, also beside pushes.

use std::fs::File;
use std::path::Path;
use std::time::{Duration, SystemTime};

use image_reference::Digest;
use registry_client::manifest::OCI_INDEX;
use registry_server::{RemovedBlobs, Retention, Tags};
use serde_json::json;

use crate::support::{DEADLINE, TestRegistry, image_of, send_part, wait_until};

const HOUR: Duration = Duration::from_secs(60 * 60);

fn make_older(path: &Path, age: Duration) {
    File::open(path).unwrap().set_modified(SystemTime::now() - age).unwrap();
}

#[tokio::test]
async fn only_old_blobs_without_a_manifest_are_removed() {
    let registry = TestRegistry::start().await;
    let child = registry.push_image("shop", "1", b"layer").await;
    let index = json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": [{ "digest": child }] });
    registry.put_manifest("shop", "index", &index).await;
    // The index still needs the image.
    registry.send("DELETE", &format!("/v2/shop/manifests/{child}"), &[], "").await;
    let kept = registry.blobs();
    registry.push_blob("shop", b"garbage").await;

    let removed = registry.registry.collect_garbage(SystemTime::now()).await.unwrap();
    assert_eq!(removed, RemovedBlobs::default());
    let removed = registry.registry.collect_garbage(SystemTime::now() + 2 * HOUR).await.unwrap();

    assert_eq!(removed, RemovedBlobs { count: 1, size_bytes: 7 });
    assert_eq!(registry.blobs(), kept);
}

#[tokio::test]
async fn blob_that_a_client_need_not_push_is_kept_for_its_manifest() {
    let registry = TestRegistry::start().await;
    for (index, content) in [&b"layer"[..], b"{}", b"mounted", b"pushed"].into_iter().enumerate() {
        let digest = registry.push_blob("shop", content).await;
        make_older(&registry.blob_path(digest), 2 * HOUR);
        match index {
            0 | 1 => registry.send("HEAD", &format!("/v2/shop/blobs/{digest}"), &[], "").await.status,
            2 => {
                let path = format!("/v2/shop/blobs/uploads/?mount={digest}&from=x");
                registry.send("POST", &path, &[], "").await.status
            }
            _ => {
                registry.push_blob("shop", content).await;
                201
            }
        };
    }

    let removed = registry.registry.collect_garbage(SystemTime::now()).await.unwrap();

    assert_eq!(removed, RemovedBlobs::default());
    registry.put_manifest("shop", "1", &image_of(b"layer")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn images_pushed_during_garbage_collections_are_complete() {
    const PUSHES: usize = 20;
    let registry = TestRegistry::start().await;
    let layer = |number: usize| format!("layer {number}").into_bytes();
    for number in 0..PUSHES {
        let digest = registry.push_blob("old", &layer(number)).await;
        make_older(&registry.blob_path(digest), 2 * HOUR);
    }

    let pushes = async {
        for number in 0..PUSHES {
            registry.push_image("shop", &format!("{number}"), &layer(number)).await;
        }
    };
    let collections = async {
        loop {
            registry.registry.collect_garbage(SystemTime::now()).await.unwrap();
        }
    };
    tokio::select! {
        () = pushes => {}
        () = collections => {}
    }

    for number in 0..PUSHES {
        let digest = Digest::of(&layer(number));
        assert_eq!(registry.get(&format!("/v2/shop/blobs/{digest}")).await.status, 200, "{number}");
        assert_eq!(registry.get(&format!("/v2/shop/manifests/{number}")).await.status, 200, "{number}");
    }
}

#[tokio::test]
async fn abandoned_upload_is_removed_after_a_day() {
    let registry = TestRegistry::start().await;
    let [abandoned, continued] = [registry.start_upload("shop").await, registry.start_upload("shop").await];
    make_older(&registry.upload_path(&abandoned), 25 * HOUR);
    make_older(&registry.upload_path(&continued), 23 * HOUR);

    registry.registry.collect_garbage(SystemTime::now()).await.unwrap();

    assert_eq!(registry.get(&abandoned).await.status, 404);
    assert_eq!(registry.get(&continued).await.status, 204);
}

#[tokio::test]
async fn abandoned_upload_of_a_silent_client_is_removed() {
    let registry = TestRegistry::start().await;
    let location = registry.start_upload("shop").await;
    let file = registry.upload_path(&location);
    let _silent = send_part(&registry, &format!("PATCH {location}"), 100, b"begin").await;
    wait_until(|| std::fs::metadata(&file).unwrap().len() == 5).await;

    let collections = async {
        while file.exists() {
            registry.registry.collect_garbage(SystemTime::now() + 25 * HOUR).await.unwrap();
        }
    };

    tokio::time::timeout(DEADLINE, collections).await.unwrap();
}

#[tokio::test]
async fn lost_manifest_does_not_stop_the_collection() {
    let registry = TestRegistry::start().await;
    let lost = registry.push_image("shop", "1", b"lost").await;
    std::fs::remove_file(registry.blob_path(lost)).unwrap();
    registry.push_image("shop", "latest", b"old").await;
    registry.push_image("shop", "latest", b"new").await;

    registry.registry.collect_garbage(SystemTime::now() + 2 * HOUR).await.unwrap();

    assert_eq!([b"old", b"new"].map(|layer| has_blob(&registry, layer)), [false, true]);
    assert!(registry.get("/v2/shop/manifests/1").await.json().to_string().contains("push the image again"));
}

fn has_blob(registry: &TestRegistry, content: &[u8]) -> bool {
    registry.blob_path(Digest::of(content)).exists()
}

async fn push_by_digest(registry: &TestRegistry, layer: &[u8]) -> Digest {
    let digest = Digest::of(image_of(layer).to_string().as_bytes());
    registry.push_image("shop", &digest.to_string(), layer).await
}

async fn push_index(registry: &TestRegistry, children: &[Digest]) {
    let manifests: Vec<_> = children.iter().map(|digest| json!({ "digest": digest })).collect();
    let index = json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": manifests });
    registry.put_manifest("shop", "latest", &index).await;
}

#[tokio::test]
async fn replaced_image_expires_after_an_hour_and_one_pushed_by_digest_only_on_request() {
    let registry = TestRegistry::start().await;
    let old = registry.push_image("shop", "latest", b"old").await;
    registry.push_image("shop", "latest", b"new").await;
    push_by_digest(&registry, b"pin").await;
    let registry = registry.restart().await;
    let (now, layers) =
        (SystemTime::now(), || [b"old", b"new", b"pin"].map(|layer| has_blob(&registry, layer)));
    let usage = registry.registry.usage(now).await.unwrap();

    assert_eq!(registry.registry.collect_garbage(now).await.unwrap().count, 0);
    assert_eq!(registry.registry.collect_garbage(now + 999 * HOUR).await.unwrap(), usage.reclaimable);
    assert_eq!((usage.blobs, usage.reclaimable.count, layers()), (7, 2, [false, true, true]));
    assert_eq!(registry.get(&format!("/v2/shop/manifests/{old}")).await.status, 404);

    registry.registry.prune(Retention::PRUNE_ALL, now + 25 * HOUR).await.unwrap();
    assert_eq!(layers(), [false, true, false]);
}

#[tokio::test]
async fn prune_keeps_the_parts_of_a_replaced_index_that_a_push_in_progress_needs() {
    let registry = TestRegistry::start().await;
    let layers = [&b"found"[..], b"pushed again", b"layer found", b"unused"];
    let mut children = Vec::new();
    for layer in layers {
        children.push(push_by_digest(&registry, layer).await);
    }
    push_index(&registry, &children).await;
    registry.send("DELETE", "/v2/shop/manifests/latest", &[], "").await;
    registry.send("HEAD", &format!("/v2/shop/manifests/{}", children[0]), &[], "").await;
    push_by_digest(&registry, layers[1]).await;
    registry.send("HEAD", &format!("/v2/shop/blobs/{}", Digest::of(layers[2])), &[], "").await;

    registry.registry.prune(Retention::PRUNE_ALL, SystemTime::now()).await.unwrap();

    assert_eq!(layers.map(|layer| has_blob(&registry, layer)), [true, true, true, false]);
    push_index(&registry, &children[..2]).await;
}

#[tokio::test]
async fn manifest_that_is_tagged_again_during_a_collection_is_not_deleted() {
    let registry = TestRegistry::start().await;
    let old = registry.push_image("shop", "latest", b"old").await;
    registry.push_image("shop", "latest", b"new").await;
    let catalog = registry.tags.catalog().await.unwrap();
    registry.push_image("shop", "latest", b"old").await;

    assert!(!registry.tags.delete_unused(&catalog.repositories[0], &[old]).await.unwrap());
    assert_eq!(registry.get("/v2/shop/manifests/latest").await.status, 200);
}
