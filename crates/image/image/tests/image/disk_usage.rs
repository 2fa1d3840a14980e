//! Disk usage, garbage collection and full disks.

use std::path::Path;
use std::time::Duration;

use image::{
    Config, ErrorKind, ImageStore, ImportOptions, LabelFilter, ProgressReporter, PruneFilter, PruneScope,
    Reference, Watermark,
};
use nix::mount::{MsFlags, mount};

use crate::support::{
    LayerBuilder, Registry, RegistryMode, TestStore, docker_archive, in_mount_namespace,
    incompressible_archive,
};

async fn two_images() -> TestStore {
    let store = TestStore::open().await;
    let base = LayerBuilder::new().file("base", &[b'b'; 1000]).tar();
    let one = LayerBuilder::new().file("one", &[b'1'; 10]).tar();
    let images: [(&[&str], &[Vec<u8>]); 2] = [(&["web:1"], &[base.clone(), one]), (&["web:2"], &[base])];
    store.load(docker_archive(&images)).await.unwrap();
    store
}

#[tokio::test]
async fn shared_layers_are_counted_once() {
    let store = two_images().await;

    let usage = store.images.usage();

    let of = |name: &str| usage.images[&store.images.inspect(name).unwrap().id];
    assert_eq!(usage.layers_bytes, 1010);
    assert_eq!(
        (of("web:1").size_bytes, of("web:1").shared_bytes, of("web:1").size_bytes - of("web:1").shared_bytes),
        (1010, 1000, 10)
    );
    assert_eq!((of("web:2").size_bytes, of("web:2").shared_bytes), (1000, 1000));
}

#[tokio::test]
async fn saving_a_repository_includes_all_its_tags() {
    let store = two_images().await;
    let file = store.directory.path().join("saved.tar");
    let out = tokio::fs::File::create(&file).await.unwrap();

    store.images.save(&["web".to_owned()], out).await.unwrap();

    let elsewhere = TestStore::open().await;
    let loaded = elsewhere.load(std::fs::read(&file).unwrap()).await.unwrap();
    let mut names: Vec<String> = loaded.into_iter().filter_map(|loaded| loaded.name).collect();
    names.sort();
    assert_eq!(names, ["web:1", "web:2"]);
}

#[tokio::test]
async fn prune_applies_its_filters() {
    let store = two_images().await;
    let prune = |change: fn(&mut PruneFilter)| {
        let mut prune = PruneFilter { scope: PruneScope::Unused, ..PruneFilter::default() };
        change(&mut prune);
        prune
    };
    // The test images were built on 2024-05-06, and have the label x=y.
    let moment = |text: &str| Some(text.parse().unwrap());
    let (early, late) = (moment("2024-05-06T00:00:00Z"), moment("2024-05-07T00:00:00Z"));
    let mut too_early = prune(|_| {});
    too_early.created_before = early;
    let mut all = prune(|_| {});
    all.created_before = late;

    for spared in [
        PruneFilter::default(),
        too_early,
        prune(|prune| prune.labels.push(LabelFilter::With("x".into(), Some("z".into())))),
        prune(|prune| prune.labels.push(LabelFilter::Without("x".into(), None))),
    ] {
        let pruned = store.images.prune(&spared, Vec::new()).await.unwrap();
        assert!(pruned.removed.is_empty(), "{spared:?}");
    }
    all.labels.push(LabelFilter::With("x".into(), Some("y".into())));
    let pruned = store.images.prune(&all, Vec::new()).await.unwrap();

    assert_eq!((pruned.removed.len(), pruned.reclaimed_bytes), (4, 1010), "{pruned:?}");
    store.assert_clean(0);
}

/// Runs a future on a file system of limited size, on a runtime whose threads are in its mount namespace.
fn on_disk_of<F: Future<Output = ()>>(megabytes: u32, work: impl FnOnce(std::path::PathBuf) -> F + Send) {
    in_mount_namespace(|| {
        let mountpoint = tempfile::tempdir().unwrap();
        let options = format!("size={megabytes}m");
        mount(Some("disk"), mountpoint.path(), Some("tmpfs"), MsFlags::empty(), Some(options.as_str()))
            .unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(work(mountpoint.path().to_owned()));
        drop(runtime);
        // A process that another test is starting has copies of open files until its `exec`.
        nix::mount::umount2(mountpoint.path(), nix::mount::MntFlags::MNT_DETACH).unwrap();
    });
}

async fn open(root: &Path) -> ImageStore {
    ImageStore::open(Config { root: root.to_owned(), ..Config::default() }).await.unwrap()
}

fn count(path: std::path::PathBuf) -> usize {
    std::fs::read_dir(path).unwrap().count()
}

#[test]
fn full_disk_stops_pull_load_and_import_with_nothing_left() {
    let registry = Registry::start(RegistryMode::Plain);
    let archive = incompressible_archive("big:1");
    registry.push(&archive, "big:1", &[]);
    let small = docker_archive(&[(&["small:1"], &[LayerBuilder::new().file("a", b"1").tar()])]);
    let name: Reference = format!("{}/big:1", registry.address).parse().unwrap();
    on_disk_of(2, async |disk| {
        let images = open(&disk).await;

        let pulled = images.pull(&name, None, None, &ProgressReporter::none()).await.unwrap_err();
        let loaded =
            images.load(std::io::Cursor::new(archive.clone()), &ProgressReporter::none()).await.unwrap_err();
        let big = LayerBuilder::new().file("big", &vec![7; 4_000_000]).tar();
        let imported = images.import(std::io::Cursor::new(big), ImportOptions::default()).await.unwrap_err();

        for error in [pulled, loaded, imported] {
            assert!(error.error_chain().contains("No space left on device"), "{}", error.error_chain());
            assert!(error.error_chain().contains(&disk.display().to_string()), "{}", error.error_chain());
            assert_eq!(error.kind(), ErrorKind::Internal, "{error:?}");
        }
        assert_eq!([count(disk.join("tmp")), count(disk.join("layers")), count(disk.join("blobs"))], [0; 3]);
        images.load(std::io::Cursor::new(small.clone()), &ProgressReporter::none()).await.unwrap();
        assert_eq!(images.list().len(), 1);
    });
}

#[test]
fn nearly_full_disk_evicts_least_recently_used_images() {
    let registry = Registry::start(RegistryMode::Plain);
    let names = ["kept:1", "old:1", "new:1"].map(|name| {
        registry.push(&incompressible_archive(name), name, &[]);
        format!("{}/{name}", registry.address)
    });
    on_disk_of(16, async |disk| {
        let images = open(&disk).await;
        let watermark = Watermark { age_min: Duration::ZERO, ..Watermark::default() };
        let mut ids = Vec::new();
        for name in &names {
            images.pull(&name.parse().unwrap(), None, None, &ProgressReporter::none()).await.unwrap();
            ids.push(images.inspect(name).unwrap().id);
        }
        assert!(evict(&images, &[], watermark).await.removed.is_empty(), "12 of 16 MB are below the mark");
        std::fs::write(disk.join("other"), vec![0; 2_500_000]).unwrap();

        let collected = evict(&images, &ids[..1], watermark).await;

        assert_eq!(collected.reclaimed_bytes, 4_000_000, "{collected:?}");
        let left: Vec<_> = images.list().into_iter().flat_map(|image| image.repo_tags).collect();
        assert_eq!(left.len(), 2);
        assert!(left.contains(&names[0]) && left.contains(&names[2]), "{left:?}");
    });
}

#[tokio::test]
async fn garbage_collection_keeps_tags_that_cannot_be_pulled_again() {
    let (store, registry) = (TestStore::open().await, Registry::start(RegistryMode::Plain));
    let archive = |name: &str, content: &str| {
        docker_archive(&[(&[name], &[LayerBuilder::new().file("file", content.as_bytes()).tar()])])
    };
    let remote = |name: &str| format!("{}/{name}", registry.address);
    store.load(archive("loaded:1", "replaced")).await.unwrap();
    store.load(archive("loaded:1", "current")).await.unwrap();
    for name in ["pulled:1", "renamed:1"] {
        registry.push(&archive(name, name), name, &[]);
        let name = remote(name).parse().unwrap();
        store.images.pull(&name, None, None, &ProgressReporter::none()).await.unwrap();
    }
    store.images.tag(&remote("renamed:1"), &"base:1".parse().unwrap()).await.unwrap();
    assert_eq!(store.images.list().len(), 4);

    let always = Watermark { high_percent: 0, low_percent: 0, age_min: Duration::ZERO };
    evict(&store.images, &[], always).await;

    assert!(store.images.find("loaded:1").is_some() && store.images.find("base:1").is_some());
    assert_eq!(store.images.list().len(), 2);
}

#[tokio::test]
async fn old_revision_is_evicted_despite_its_own_tag_and_at_once_without_one() {
    let store = TestStore::open().await;
    let mut ids = Vec::new();
    for (content, name) in ["shop:1", "shop:2", "shop:3", "shop:3"].into_iter().enumerate() {
        let layer = LayerBuilder::new().file("file", content.to_string().as_bytes()).tar();
        store.load(docker_archive(&[(&[name], &[layer])])).await.unwrap();
        ids.push(store.images.inspect(name).unwrap().id);
    }
    store.images.tag("shop:2", &"kept:2".parse().unwrap()).await.unwrap();
    let needs = image::ImageNeeds {
        needed: [ids[3]].into(),
        old_revisions: ids.iter().copied().collect(),
        old_tags: ["shop:1", "shop:2"].map(|tag| tag.parse::<Reference>().unwrap().to_string()).into(),
        retired_tags: [].into(),
    };
    let evicted = |age_min| {
        let always = Watermark { high_percent: 0, low_percent: 0, age_min };
        store.images.plan_eviction(&needs, &image::BuildFiles::default(), always).unwrap().images()
    };

    assert_eq!(evicted(Duration::MAX), [ids[2]].into());
    assert_eq!(evicted(Duration::ZERO), [ids[0], ids[2]].into());
}

#[tokio::test]
async fn image_of_a_deleted_revision_is_evicted_and_one_that_was_never_deployed_stays() {
    let store = two_images().await;
    let deployed = store.images.inspect("web:1").unwrap().id;
    // The revision of `web:2` had another image than the tag has now.
    let tags = ["web:1", "web:2"].map(|tag| tag.parse::<Reference>().unwrap().to_string());
    store.images.record_deployed_tags(&tags.into(), &[deployed].into());

    let retired_tags = store.images.record_deployed_tags(&[].into(), &[].into());
    let needs = image::ImageNeeds { retired_tags, ..Default::default() };
    let always = Watermark { high_percent: 0, low_percent: 0, age_min: Duration::ZERO };
    let plan = store.images.plan_eviction(&needs, &image::BuildFiles::default(), always).unwrap();

    assert_eq!(plan.images(), [deployed].into());
}

#[tokio::test]
async fn cache_mount_of_a_running_build_is_not_evicted() {
    let store = TestStore::open().await;
    let class = image::EvictionClass::CacheMount;
    let directories = [10, 20].map(|used_ms| image::BuildDirectory { class, used_ms, size_bytes: 1 });
    let always = Watermark { high_percent: 0, low_percent: 0, age_min: Duration::ZERO };

    let cutoffs = [None, Some(20), Some(10)].map(|running_since_ms| {
        let builds = image::BuildFiles { directories: directories.to_vec(), running_since_ms };
        store.images.plan_eviction(&image::ImageNeeds::default(), &builds, always).unwrap().cutoff_ms(class)
    });

    assert_eq!(cutoffs, [Some(21), Some(11), None]);
}

/// Runs a garbage collection that keeps the `needed` images.
pub(crate) async fn evict(
    images: &ImageStore,
    needed: &[image::Digest],
    watermark: Watermark,
) -> image::PruneResult {
    let needs = image::ImageNeeds { needed: needed.iter().copied().collect(), ..Default::default() };
    let plan = images.plan_eviction(&needs, &image::BuildFiles::default(), watermark).unwrap();
    images.evict(&plan, needs.needed).await.unwrap()
}
