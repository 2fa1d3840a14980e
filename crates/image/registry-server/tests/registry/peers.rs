//! Content of other nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use image_reference::Digest;
use registry_server::{BlobContent, ManifestRecord, NewManifest, Peers, Tags};
use tokio::sync::Notify;

use crate::support::{DEADLINE, TestRegistry, content, image_of};

/// Other nodes with some blobs, which they send in small chunks.
struct FakePeers(BTreeMap<Digest, Bytes>);

#[async_trait]
impl Peers for FakePeers {
    async fn fetch(&self, digest: Digest) -> Option<BlobContent> {
        let content = self.0.get(&digest)?;
        let chunks: Vec<_> = content.chunks(10_000).map(|chunk| Ok(Bytes::copy_from_slice(chunk))).collect();
        Some(BlobContent { size_bytes: content.len() as u64, stream: stream::iter(chunks).boxed() })
    }

    async fn announce(&self) {}
}

/// A leader that hears of content when the test allows it.
#[derive(Default)]
struct SlowLeader {
    is_asked: Notify,
    may_answer: Notify,
}

#[async_trait]
impl Peers for SlowLeader {
    async fn fetch(&self, _digest: Digest) -> Option<BlobContent> {
        None
    }

    async fn announce(&self) {
        self.is_asked.notify_one();
        self.may_answer.notified().await;
    }
}

#[tokio::test]
async fn tag_appears_only_after_other_nodes_can_find_its_content() {
    let leader = Arc::new(SlowLeader::default());
    let registry = TestRegistry::start_with_peers(leader.clone()).await;

    let during_announcement = async {
        tokio::time::timeout(DEADLINE, leader.is_asked.notified()).await.unwrap();
        let state = (registry.blobs().len(), registry.get("/v2/shop/manifests/1").await.status);
        leader.may_answer.notify_one();
        state
    };
    let (_, state) = tokio::join!(registry.push_image("shop", "1", b"layer"), during_announcement);

    assert_eq!(state, (3, 404));
    assert_eq!(registry.get("/v2/shop/manifests/1").await.status, 200);
}

#[tokio::test]
async fn image_of_another_node_is_fetched_and_kept() {
    let layer = content(100_000);
    let manifest = image_of(&layer);
    let blobs = [layer.clone(), manifest.to_string().into_bytes()].map(Bytes::from);
    let peers = FakePeers(blobs.iter().map(|blob| (Digest::of(blob), blob.clone())).collect());
    let registry = TestRegistry::start_with_peers(Arc::new(peers)).await;
    let (layer_digest, digest) = (Digest::of(&layer), Digest::of(&blobs[1]));
    let record =
        ManifestRecord { media_type: manifest["mediaType"].as_str().unwrap().to_owned(), subject: None };
    let tag = "1".parse().unwrap();
    let new = NewManifest { digest, record, image: None, children: [].into() };
    registry.tags.put_manifest(&"shop".parse().unwrap(), &new, Some(&tag)).await.unwrap();
    let path = format!("/v2/shop/blobs/{layer_digest}");

    assert_eq!(registry.get("/v2/shop/manifests/1").await.body, blobs[1]);
    let head = registry.send("HEAD", &path, &[], "").await;
    assert_eq!((head.status, head.header("content-length")), (200, "100000"));
    assert_eq!(registry.blobs(), [digest.hex()]);
    assert!(registry.get(&path).await.body == layer);

    let mut expected = [digest.hex(), layer_digest.hex()];
    expected.sort();
    assert_eq!(registry.blobs(), expected);
    // A client need not push what another node has.
    registry.push_blob("shop", b"{}").await;
    registry.put_manifest("shop", "2", &manifest).await;
}

#[tokio::test]
async fn wrong_content_of_another_node_never_arrives_complete() {
    let digest = Digest::of(b"expected");
    let peers = FakePeers(BTreeMap::from([(digest, Bytes::from(content(100_000)))]));
    let registry = TestRegistry::start_with_peers(Arc::new(peers)).await;

    let received = registry.try_get(&format!("/v2/shop/blobs/{digest}")).await;

    assert!(received.is_err());
    assert_eq!((registry.blobs(), registry.uploads()), (vec![], vec![]));
}
