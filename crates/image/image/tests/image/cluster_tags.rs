//! Which image a tag means for services and their tasks.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use image::{
    ContentRequest, Digest, Fallback, Force, Image, ImageStore, NoLeader, NoRequest, Peers, ProgressReporter,
    Reference,
};
use model::TagLookup;

use crate::peers::{Corruption, lookup_of, pull, store_beside};
use crate::support::proxy::{Interruptions, Proxy};
use crate::support::{LayerBuilder, Registry, RegistryMode, TestStore, docker_archive};

/// A cluster without a leader.
#[derive(Debug)]
struct Leaderless;

#[async_trait]
impl Peers for Leaderless {
    fn request(&self, _digest: Digest, fallback: Fallback) -> Box<dyn ContentRequest> {
        Box::new(NoRequest(fallback))
    }

    async fn look_up_tag(&self, _name: &Reference) -> Result<Option<TagLookup>, NoLeader> {
        Err(NoLeader)
    }

    async fn announce(&self) -> bool {
        true
    }
}

/// A cluster of one node, whose user removes a tag while the answer to its next lookup is in transit.
#[derive(Debug, Default)]
struct ConcurrentRemoval(Mutex<Option<ImageStore>>);

#[async_trait]
impl Peers for ConcurrentRemoval {
    fn request(&self, _digest: Digest, fallback: Fallback) -> Box<dyn ContentRequest> {
        Box::new(NoRequest(fallback))
    }

    async fn look_up_tag(&self, name: &Reference) -> Result<Option<TagLookup>, NoLeader> {
        let Some(images) = self.0.lock().unwrap().take() else { return Ok(None) };
        let answer = lookup_of(&images, name);
        images.remove(&name.to_string(), Force::No, Vec::new()).await.unwrap();
        Ok(Some(answer))
    }

    async fn announce(&self) -> bool {
        true
    }
}

pub fn archive(name: &str, version: &str) -> Vec<u8> {
    docker_archive(&[(&[name], &[LayerBuilder::new().file("version", version.as_bytes()).tar()])])
}

fn version(image: &Image) -> String {
    std::fs::read_to_string(image.layers[0].join("version")).unwrap()
}

/// Returns a registry, and a name that it lacks.
fn unpublished_name() -> (Registry, String) {
    let registry = Registry::start(RegistryMode::Plain);
    let name = format!("{}/shop:1", registry.address);
    (registry, name)
}

async fn task(store: &TestStore, name: &str) -> Image {
    store.images.pull_for_task(&name.parse().unwrap(), None).await.unwrap()
}

async fn pinned(store: &TestStore, name: &str) -> Result<Digest, image::Error> {
    Ok(store.images.inspect_distribution(&name.parse().unwrap(), None).await?.digest)
}

#[tokio::test(flavor = "multi_thread")]
async fn task_leaves_no_tag_that_hides_a_later_build() {
    let ((_registry, name), worker) = (unpublished_name(), TestStore::open().await);
    let manager = store_beside(&worker, Corruption::None).await;
    worker.load(archive(&name, "old")).await.unwrap();
    let first = task(&manager, &name).await;

    let rebuilt = worker.load(archive(&name, "new")).await.unwrap()[0].id;

    assert_eq!((version(&first).as_str(), manager.images.find(&name)), ("old", None));
    assert_eq!(pinned(&manager, &name).await.unwrap(), rebuilt);
    assert_eq!(version(&task(&manager, &name).await), "new");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_follows_its_registry_and_starts_without_it() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    let name = format!("{}/shop:1", registry.address);
    registry.push(&archive("shop:1", "old"), "shop:1", &[]);
    task(&store, &name).await;
    registry.push(&archive("shop:1", "new"), "shop:1", &[]);

    let with_registry = task(&store, &name).await;
    drop(registry);
    let without_registry = task(&store, &name).await;

    assert_eq!([version(&with_registry), version(&without_registry)], ["new", "new"]);
    assert_eq!(version(&store.images.inspect(&name).unwrap()), "old", "the tag of the node stays");
}

#[tokio::test(flavor = "multi_thread")]
async fn service_is_not_pinned_to_an_earlier_pull_if_the_registry_fails() {
    let (registry, worker) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    let manager = store_beside(&worker, Corruption::None).await;
    let name = format!("{}/shop:1", registry.address);
    registry.push(&archive("shop:1", "old"), "shop:1", &[]);
    pull(&worker, &name).await.unwrap();

    drop(registry);

    for store in [&worker, &manager] {
        assert_eq!(pinned(store, &name).await.unwrap_err().kind(), image::ErrorKind::Unavailable);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pull_that_changes_nothing_sends_only_head() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    registry.push(&archive("shop:1", "old"), "shop:1", &[]);
    let proxy = Proxy::start(&registry.address, Interruptions::NEVER);
    let name = format!("{}/shop:1", proxy.address);
    pull(&store, &name).await.unwrap();
    let before = proxy.requests().len();

    pull(&store, &name).await.unwrap();
    task(&store, &name).await;

    let requests = proxy.requests().split_off(before);
    assert_eq!(requests.matches("HEAD /v2/shop/manifests/1 ").count(), 2, "{requests}");
    assert!(!requests.contains("GET /v2/shop/"), "{requests}");
}

#[tokio::test(flavor = "multi_thread")]
async fn image_that_any_node_has_is_pinned_without_downloading_its_manifest() {
    let (registry, worker) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    let manager = store_beside(&worker, Corruption::None).await;
    registry.push(&archive("shop:1", "old"), "shop:1", &[]);
    let proxy = Proxy::start(&registry.address, Interruptions::NEVER);
    let name = format!("{}/shop:1", proxy.address);
    let digest = pinned(&manager, &name).await.unwrap();
    let with_digest = format!("{name}@{digest}");
    pull(&worker, &with_digest).await.unwrap();
    let before = proxy.requests().len();

    for (store, name) in [(&worker, &name), (&manager, &name), (&manager, &with_digest)] {
        assert_eq!(pinned(store, name).await.unwrap(), digest);
    }

    let requests = proxy.requests().split_off(before);
    assert_eq!(requests.matches("HEAD /v2/shop/manifests/").count(), 3, "{requests}");
    assert!(!requests.contains("GET /v2/shop/manifests/"), "{requests}");
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_of_others_do_not_replace_a_build_by_the_image_of_its_registry() {
    let (registry, worker) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    let manager = store_beside(&worker, Corruption::None).await;
    let name = format!("{}/bank:1", registry.address);
    registry.push(&archive("bank:1", "old"), "bank:1", &[]);
    registry.push(&archive("shop:1", "new"), "shop:1", &[]);
    let built = manager.load(archive(&name, "new")).await.unwrap()[0].id;
    let digest = Digest::of(registry.get_manifest("shop", "1").as_bytes());
    // The tags of the worker stand for the log, which has the build.
    worker.load(archive(&name, "new")).await.unwrap();

    for repository in ["shop", "bank"] {
        let pulled = pull(&manager, &format!("{}/{repository}@{digest}", registry.address)).await.unwrap();
        assert_eq!(pulled.id, built);
    }

    assert_eq!(pinned(&manager, &name).await.unwrap(), built);
}

#[tokio::test(flavor = "multi_thread")]
async fn pushed_image_is_copied_by_its_digest_without_the_registry() {
    let (registry, builder) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    let name = format!("{}/shop:1", registry.address);
    builder.load(archive(&name, "new")).await.unwrap();
    builder.images.tag(&name, &"other:1".parse().unwrap()).await.unwrap();
    let pushed = builder.images.push(&name.parse().unwrap(), None, &ProgressReporter::none()).await.unwrap();
    drop(registry);
    let builder = builder.reopen().await;

    let copy =
        pull(&store_beside(&builder, Corruption::None).await, &format!("{name}@{}", pushed.digest)).await;

    let tagged = builder.images.inventory().tagged[&name];
    assert_eq!((copy.unwrap().id, tagged.is_from_registry), (tagged.id, true));
}

#[tokio::test(flavor = "multi_thread")]
async fn manifest_of_a_task_with_false_blobs_does_not_reach_a_later_push() {
    let (registry, builder) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    let name = format!("{}/bank:1", registry.address);
    builder.load(archive(&name, "bank")).await.unwrap();
    let manifests = ["bank", "shop"].map(|tag| {
        registry.push(&archive("shop:1", tag), &format!("shop:{tag}"), &[]);
        serde_json::from_str::<serde_json::Value>(&registry.get_manifest("shop", tag)).unwrap()
    });
    let [mut forged, other] = manifests;
    forged["layers"] = other["layers"].clone();
    let (media_type, bytes) = (forged["mediaType"].as_str().unwrap(), forged.to_string().into_bytes());
    registry.put_manifest("shop", "forged", media_type, &bytes);

    pull(&builder, &format!("{}/shop@{}", registry.address, Digest::of(&bytes))).await.unwrap();
    task(&builder, &format!("{}/shop:forged", registry.address)).await;
    builder.images.push(&name.parse().unwrap(), None, &ProgressReporter::none()).await.unwrap();

    let elsewhere = TestStore::open().await;
    assert_eq!(version(&pull(&elsewhere, &name).await.unwrap()), "bank");
}

#[tokio::test(flavor = "multi_thread")]
async fn pull_that_moves_a_tag_to_the_image_of_a_task_reports_a_newer_image() {
    let ((_registry, name), worker) = (unpublished_name(), TestStore::open().await);
    let manager = store_beside(&worker, Corruption::None).await;
    worker.load(archive(&name, "new")).await.unwrap();
    task(&manager, &name).await;

    for expected in ["Downloaded newer image", "Image is up to date"] {
        let (sender, mut messages) = tokio::sync::mpsc::channel(100);
        manager
            .images
            .pull(&name.parse().unwrap(), None, None, &ProgressReporter::new(sender))
            .await
            .unwrap();

        let printed = format!("{:?}", std::iter::from_fn(|| messages.try_recv().ok()).collect::<Vec<_>>());
        assert!(printed.contains(expected), "{printed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn service_is_not_pinned_to_the_build_of_another_node_if_the_registry_fails() {
    let ((registry, name), worker) = (unpublished_name(), TestStore::open().await);
    let manager = store_beside(&worker, Corruption::None).await;
    let built = worker.load(archive(&name, "old")).await.unwrap()[0].id;
    registry.push(&archive("shop:1", "new"), "shop:1", &[]);

    drop(registry);

    let error = pinned(&manager, &name).await.unwrap_err().error_chain();
    assert!(error.contains(&format!("a node has the image {}", built.short())), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_leader_a_local_image_starts_tasks_but_pins_no_service() {
    let (_registry, name) = unpublished_name();
    let store = TestStore::open_with(|config| config.peers = Arc::new(Leaderless)).await;

    store.load(archive(&name, "old")).await.unwrap();

    assert!(matches!(pinned(&store, &name).await, Err(image::Error::NoLeader(_))));
    assert_eq!(version(&task(&store, &name).await), "old");
}

#[tokio::test(flavor = "multi_thread")]
async fn tag_that_is_removed_during_the_pull_of_a_task_stays_removed() {
    let ((_registry, name), cluster) = (unpublished_name(), Arc::new(ConcurrentRemoval::default()));
    let store = TestStore::open_with(|config| config.peers = cluster.clone()).await;
    let id = store.load(archive("other:1", "old")).await.unwrap()[0].id;

    let mut announced = Vec::new();
    for is_pinned in [false, true] {
        store.images.tag("other:1", &name.parse().unwrap()).await.unwrap();
        *cluster.0.lock().unwrap() = Some(store.images.clone());
        let image = match is_pinned {
            true => pull(&store, &format!("{name}@{id}")).await.unwrap(),
            false => task(&store, &name).await,
        };
        announced.push((image.id, store.images.inventory().tagged.remove(&name)));
    }

    assert_eq!(announced, [(id, None), (id, None)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn removal_of_a_tag_includes_its_copy_only_for_the_same_image() {
    for (own_version, stays) in [("new", false), ("old", true)] {
        let ((_registry, name), worker) = (unpublished_name(), TestStore::open().await);
        let manager = store_beside(&worker, Corruption::None).await;
        manager.load(archive(&name, own_version)).await.unwrap();
        manager.images.tag(&name, &"other:1".parse().unwrap()).await.unwrap();
        worker.load(archive(&name, "new")).await.unwrap();
        task(&manager, &name).await;

        manager.images.remove(&name, Force::No, Vec::new()).await.unwrap();

        let announced = manager.reopen().await.images.inventory().tagged;
        assert_eq!(announced.contains_key(&name), stays, "{own_version}");
    }
}
