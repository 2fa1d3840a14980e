//! Pulls from the stores of other nodes.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use futures_util::{StreamExt, TryStreamExt, stream};
use image::{
    Content, ContentRequest, ContentSource, Digest, ErrorKind, Fallback, Image, ImageStore, NoLeader,
    NoRequest, Peers, ProgressReporter, PruneFilter, Reference, TaggedImage,
};
use model::{TagLookup, TagTarget, Timestamp};

use crate::support::{LayerBuilder, Registry, RegistryMode, TestStore, docker_archive, host_architecture};

/// The store of another node, with which content is exchanged directly.
#[derive(Debug)]
struct OtherNode {
    images: ImageStore,
    corruption: Corruption,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Corruption {
    None,
    /// The first chunk of each layer has a wrong byte.
    Layers,
}

struct Request {
    images: ImageStore,
    corruption: Corruption,
    digest: Digest,
    fallback: Fallback,
    is_repeated: bool,
}

#[async_trait]
impl Peers for OtherNode {
    fn request(&self, digest: Digest, fallback: Fallback) -> Box<dyn ContentRequest> {
        let (images, corruption) = (self.images.clone(), self.corruption);
        Box::new(Request { images, corruption, digest, fallback, is_repeated: false })
    }

    async fn look_up_tag(&self, name: &Reference) -> Result<Option<TagLookup>, NoLeader> {
        Ok(Some(lookup_of(&self.images, name)))
    }

    async fn announce(&self) -> bool {
        true
    }
}

/// Returns what the log says about a name if this node has published its tag.
pub fn lookup_of(images: &ImageStore, name: &Reference) -> TagLookup {
    let target = |tagged: TaggedImage| TagTarget {
        architecture: image::Platform::host().architecture,
        image: tagged.id,
        nodes: Vec::new(),
        tagged_at: Timestamp::default(),
        is_from_registry: tagged.is_from_registry,
        superseded: None,
        has_run: false,
    };
    let targets = Vec::from_iter(images.inventory().tagged.remove(&name.to_string()).map(target));
    TagLookup { targets, ..TagLookup::default() }
}

/// A leader that counts the announcements of a node.
#[derive(Debug, Default)]
struct Leader(AtomicUsize);

#[async_trait]
impl Peers for Leader {
    fn request(&self, _digest: Digest, fallback: Fallback) -> Box<dyn ContentRequest> {
        Box::new(NoRequest(fallback))
    }

    async fn announce(&self) -> bool {
        self.0.fetch_add(1, Ordering::Relaxed);
        true
    }
}

#[async_trait]
impl ContentRequest for Request {
    async fn next_source(&mut self) -> ContentSource {
        let is_first = !std::mem::replace(&mut self.is_repeated, true);
        match self.images.read_content(self.digest).await.filter(|_| is_first) {
            Some(content) if self.corruption == Corruption::None || self.fallback != Fallback::Registry => {
                ContentSource::Node(content)
            }
            Some(content) => {
                let bytes = content.stream.try_collect::<Vec<_>>().await.unwrap().concat();
                let damaged = bytes.iter().map(|byte| byte ^ 1).collect::<Vec<u8>>();
                let stream = stream::iter([Ok(damaged.into())]).boxed();
                ContentSource::Node(Content { stream, ..content })
            }
            None => NoRequest(self.fallback).next_source().await,
        }
    }

    fn complete(self: Box<Self>) {}
}

pub async fn store_beside(other: &TestStore, corruption: Corruption) -> TestStore {
    let images = other.images.clone();
    TestStore::open_with(|config| config.peers = Arc::new(OtherNode { images, corruption })).await
}

fn sample() -> Vec<u8> {
    let base = LayerBuilder::new().file("base", &[b'b'; 100_000]).tar();
    let top = LayerBuilder::new().file("name", b"shop").tar();
    docker_archive(&[(&["shop:1"], &[base, top])])
}

pub async fn pull(store: &TestStore, name: &str) -> Result<Image, image::Error> {
    store.images.pull(&name.parse().unwrap(), None, None, &ProgressReporter::none()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn loaded_image_is_pulled_from_another_node() {
    let first = TestStore::open().await;
    first.load(sample()).await.unwrap();
    let second = store_beside(&first, Corruption::None).await;
    let empty = Registry::start(RegistryMode::Plain);
    let local = format!("{}/shop:1", empty.address);
    first.images.tag("shop:1", &local.parse().unwrap()).await.unwrap();
    let expected = first.images.inspect(&local).unwrap();

    let by_name = pull(&second, &local).await.unwrap();
    let distribution = second.images.inspect_distribution(&local.parse().unwrap(), None).await.unwrap();
    let third = store_beside(&first, Corruption::None).await;
    let by_id = pull(&third, &format!("{local}@{}", expected.id)).await.unwrap();

    assert_eq!((by_name.id, by_id.id), (expected.id, expected.id));
    assert_eq!(fs::read(by_name.layers[0].join("name")).unwrap(), b"shop");
    assert_eq!((by_name.repo_tags, by_id.repo_tags), (vec![local], Vec::new()));
    assert!(by_id.repo_digests.is_empty(), "no registry has it");
    assert_eq!((distribution.digest, distribution.platforms.len()), (expected.id, 1));
    second.assert_clean(2);
}

#[tokio::test(flavor = "multi_thread")]
async fn pull_by_digest_changes_the_meaning_of_no_name() {
    let first = TestStore::open().await;
    first.load(sample()).await.unwrap();
    let bank = LayerBuilder::new().file("name", b"bank").tar();
    // No program listens on this port.
    let address = Registry::start(RegistryMode::Plain).address.clone();
    let name = format!("{address}/shop:1");
    first.load(docker_archive(&[(&[&format!("{address}/bank:1")], &[bank])])).await.unwrap();
    first.images.tag("shop:1", &name.parse().unwrap()).await.unwrap();
    let shop = first.images.inventory().tagged[&name];
    let second = store_beside(&first, Corruption::None).await;

    for other in ["bank:1", "unused:1"] {
        pull(&second, &format!("{address}/{other}@{}", shop.id)).await.unwrap();
    }
    let after_false_names = second.images.inventory().tagged;
    pull(&second, &format!("{name}@{}", shop.id)).await.unwrap();
    second.images.prune(&PruneFilter::default(), Vec::new()).await.unwrap();

    assert_eq!(after_false_names.len(), 0, "{after_false_names:?}");
    assert_eq!(second.images.inspect(&shop.id.to_string()).unwrap().repo_tags, [""; 0]);
    let copied = second.images.inventory().tagged[&name];
    assert_eq!((copied.id, copied.is_from_registry), (shop.id, false), "the name survives the first node");
}

#[tokio::test(flavor = "multi_thread")]
async fn pulled_image_needs_no_registry_on_further_nodes() {
    let first = TestStore::open().await;
    let registry = Registry::start(RegistryMode::Plain);
    registry.push(&sample(), "shop:1", &[]);
    let manifest = registry.get_manifest("shop", "1");
    let list = "application/vnd.docker.distribution.manifest.list.v2+json";
    let index = serde_json::json!({"schemaVersion": 2, "mediaType": list, "manifests": [
        {"mediaType": "application/vnd.docker.distribution.manifest.v2+json", "size": manifest.len(),
         "digest": Digest::of(manifest.as_bytes()), "platform": {"os": "linux", "architecture": host_architecture()}}]});
    registry.put_manifest("shop", "all", list, index.to_string().as_bytes());
    let pinned = format!("{}/shop:all@{}", registry.address, Digest::of(index.to_string().as_bytes()));
    let expected = pull(&first, &pinned).await.unwrap();
    drop(registry);
    let second = store_beside(&first, Corruption::None).await;

    let image = pull(&second, &pinned).await.unwrap();

    assert_eq!((image.id, image.repo_digests), (expected.id, expected.repo_digests));
    assert_eq!(second.images.inventory().digests, first.images.inventory().digests);
    // The store finds the index again after a restart.
    let digests = second.images.inventory().digests;
    let TestStore { images, directory } = second;
    drop(images);
    let config = image::Config { root: directory.path().join("images"), ..image::Config::default() };
    assert_eq!(ImageStore::open(config).await.unwrap().inventory().digests, digests);
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_content_of_a_node_is_not_used() {
    let first = TestStore::open().await;
    let registry = Registry::start(RegistryMode::Plain);
    registry.push(&sample(), "shop:1", &[]);
    let name = format!("{}/shop:1", registry.address);
    pull(&first, &name).await.unwrap();
    let second = store_beside(&first, Corruption::Layers).await;

    let image = pull(&second, &name).await.unwrap();

    assert_eq!(fs::read(image.layers[0].join("name")).unwrap(), b"shop");
    second.assert_clean(2);
    drop(registry);
    let third = store_beside(&first, Corruption::Layers).await;
    let pinned = first.images.inspect(&name).unwrap().repo_digests[0].clone();
    let error = pull(&third, &pinned).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unavailable, "{error:?}");
    third.assert_clean(0);
}

#[tokio::test(flavor = "multi_thread")]
async fn new_images_and_tags_are_announced_before_their_operation_ends() {
    let leader = Arc::new(Leader::default());
    let store = TestStore::open_with(|config| config.peers = leader.clone()).await;

    store.load(sample()).await.unwrap();
    let after_load = leader.0.load(Ordering::Relaxed);
    store.images.tag("shop:1", &"shop:2".parse().unwrap()).await.unwrap();

    assert_eq!((after_load, leader.0.load(Ordering::Relaxed)), (1, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn removals_are_announced_before_their_operation_ends() {
    let leader = Arc::new(Leader::default());
    let store = TestStore::open_with(|config| config.peers = leader.clone()).await;
    store.load(sample()).await.unwrap();
    store.images.tag("shop:1", &"shop:2".parse().unwrap()).await.unwrap();
    leader.0.store(0, Ordering::Relaxed);

    store.images.remove("shop:2", image::Force::No, Vec::new()).await.unwrap();
    let after_removal = leader.0.load(Ordering::Relaxed);
    let unused = PruneFilter { scope: image::PruneScope::Unused, ..PruneFilter::default() };
    store.images.prune(&unused, Vec::new()).await.unwrap();

    assert_eq!((after_removal, leader.0.load(Ordering::Relaxed)), (1, 2));
}
