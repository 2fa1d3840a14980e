//! The tags of a node in a cluster whose log has the tags.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use image::{ContentRequest, Digest, Fallback, Force, NoLeader, NoRequest, Peers, Reference};
use model::{ImageTag, NodeId, ResolvedImage, TagChange, TagLookup, Timestamp, Version};

use crate::cluster_tags::archive;
use crate::support::{Registry, RegistryMode, TestStore};

const SHOP: &str = "localhost:1/shop:1";

/// A log with one tag, in a cluster whose other nodes are down.
#[derive(Debug)]
struct Log {
    tag: Mutex<ImageTag>,
    has_leader: AtomicBool,
    version: Mutex<Version>,
    resolved: Mutex<Option<Digest>>,
    /// An archive that is pushed as `shop:1` when the next download begins.
    concurrent_push: Mutex<Option<(Arc<Registry>, Vec<u8>)>>,
}

impl Log {
    fn image(&self) -> Option<Digest> {
        self.tag.lock().unwrap().targets.last().map(|target| target.image)
    }
}

#[async_trait]
impl Peers for Log {
    fn request(&self, _digest: Digest, fallback: Fallback) -> Box<dyn ContentRequest> {
        if let Some((registry, image)) = self.concurrent_push.lock().unwrap().take() {
            registry.push(&image, "shop:1", &[]);
        }
        Box::new(NoRequest(fallback))
    }

    fn take_session_change(&self) -> bool {
        true
    }

    async fn look_up_tag(&self, _name: &Reference) -> Result<Option<TagLookup>, NoLeader> {
        if !self.has_leader.load(Ordering::Relaxed) {
            return Err(NoLeader);
        }
        let resolved = *self.resolved.lock().unwrap();
        let targets = self.tag.lock().unwrap().targets.clone();
        Ok(Some(TagLookup {
            targets,
            resolved,
            is_kept: true,
            holders: vec!["w2".into()],
            version: *self.version.lock().unwrap(),
        }))
    }

    async fn publish_tags(
        &self,
        tags: &BTreeMap<String, TagChange>,
    ) -> Result<Option<Vec<String>>, NoLeader> {
        if !self.has_leader.load(Ordering::Relaxed) {
            return Err(NoLeader);
        }
        let Some(change) = tags.get(SHOP) else { return Ok(Some(Vec::new())) };
        self.tag.lock().unwrap().apply(NodeId::from_bits(1), change);
        self.tag.lock().unwrap().remove_withdrawn();
        let differs = matches!(change, TagChange::Offer(target) if self.image() != Some(target.image));
        Ok(Some(Vec::from_iter(differs.then(|| SHOP.to_owned()))))
    }

    async fn record_resolution(&self, _name: &Reference, resolved: ResolvedImage) -> Result<bool, NoLeader> {
        *self.resolved.lock().unwrap() = Some(resolved.image);
        Ok(true)
    }

    async fn announce(&self) -> bool {
        self.has_leader.load(Ordering::Relaxed)
    }
}

/// Returns a node that has joined and loaded an image.
async fn node() -> (Arc<Log>, TestStore) {
    let log = Arc::new(Log {
        tag: Mutex::new(ImageTag::new(SHOP)),
        has_leader: AtomicBool::new(true),
        version: Mutex::default(),
        resolved: Mutex::default(),
        concurrent_push: Mutex::default(),
    });
    let store = TestStore::open_with(|config| config.peers = log.clone()).await;
    store.images.offer_tags("w1").await.unwrap();
    store.load(archive(SHOP, "old")).await.unwrap();
    (log, store)
}

#[tokio::test(flavor = "multi_thread")]
async fn tag_that_is_moved_without_a_leader_is_reported_until_it_is_repeated() {
    let ((log, store), name) = (node().await, SHOP.parse::<Reference>().unwrap());
    let old = log.image().unwrap();

    log.has_leader.store(false, Ordering::Relaxed);
    let new = store.load(archive(SHOP, "new")).await.unwrap()[0].id;
    log.has_leader.store(true, Ordering::Relaxed);
    assert_eq!(store.images.offer_tags("w1").await.unwrap(), [SHOP]);
    assert_eq!(log.image(), Some(old));

    store.images.tag(SHOP, &name).await.unwrap();
    assert_eq!((log.image(), store.images.unpublished_warning(&name)), (Some(new), None));

    store.images.remove(SHOP, Force::No, Vec::new()).await.unwrap();
    assert_eq!(log.image(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn tags_are_offered_once_for_each_join() {
    let (log, store) = node().await;
    log.tag.lock().unwrap().targets.clear();

    for (id, is_offered) in [("w1", false), ("joined-again", true)] {
        store.images.offer_tags(id).await.unwrap();

        assert_eq!(log.image().is_some(), is_offered);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_image_is_an_error_although_the_node_has_an_older_one() {
    let (log, store) = node().await;
    log.tag.lock().unwrap().targets[0].image = Digest::of(b"built on w2");

    let error = store.images.pull_for_task(&SHOP.parse().unwrap(), None).await.unwrap_err();

    assert!(error.to_string().ends_with("was last on w2"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn resolution_without_a_leader_is_recorded_after_a_restart_unless_the_name_has_moved() {
    let registry = Registry::start(RegistryMode::Plain);
    registry.push(&archive("shop:1", "new"), "shop:1", &[]);
    let name: Reference = format!("{}/shop:1", registry.address).parse().unwrap();
    for meanwhile in [None, Some(Digest::of(b"later"))] {
        let (log, store) = node().await;
        log.has_leader.store(false, Ordering::Relaxed);
        let pulled = store.images.pull_for_task(&name, None).await.unwrap().id;

        *log.resolved.lock().unwrap() = meanwhile;
        log.has_leader.store(true, Ordering::Relaxed);
        let config = image::Config { root: store.root(), peers: log.clone(), ..image::Config::default() };
        drop(store.images);
        image::ImageStore::open(config).await.unwrap().offer_tags("w1").await.unwrap();

        assert_eq!(*log.resolved.lock().unwrap(), meanwhile.or(Some(pulled)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tags_are_offered_again_after_a_restore_but_not_after_an_election() {
    let (log, store) = node().await;

    for (index, is_offered) in [(9, false), (Version::RESTORE_GAP, true), (Version::RESTORE_GAP + 9, false)] {
        log.tag.lock().unwrap().targets.clear();
        *log.version.lock().unwrap() = Version(index);
        store.images.offer_tags("w1").await.unwrap();

        assert_eq!(log.image().is_some(), is_offered, "{index}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn image_that_its_registry_takes_back_during_the_pull_is_not_recorded() {
    let (registry, good) = (Arc::new(Registry::start(RegistryMode::Plain)), archive("shop:1", "good"));
    let name: Reference = format!("{}/shop:1", registry.address).parse().unwrap();
    let (log, store) = node().await;
    log.tag.lock().unwrap().targets.clear();
    registry.push(&good, "shop:1", &[]);
    let expected = store.images.pull_for_task(&name, None).await.unwrap().id;
    registry.push(&archive("shop:1", "broken"), "shop:1", &[]);

    *log.concurrent_push.lock().unwrap() = Some((Arc::clone(&registry), good));
    let pulled = store.images.pull_for_task(&name, None).await.unwrap().id;

    assert_eq!((pulled, *log.resolved.lock().unwrap()), (expected, Some(expected)));
}

#[tokio::test(flavor = "multi_thread")]
async fn build_after_the_restored_backup_is_reported() {
    let (log, store) = node().await;
    let mut saved = log.tag.lock().unwrap().clone();
    saved.targets[0].tagged_at = Timestamp(0);
    store.load(archive(SHOP, "new")).await.unwrap();

    *log.tag.lock().unwrap() = saved;
    *log.version.lock().unwrap() = Version(Version::RESTORE_GAP);

    assert_eq!(store.images.offer_tags("w1").await.unwrap(), [SHOP]);
}
