//! Recovery of the store after crashes and corruption, and its lock.

use std::fs;
use std::time::Duration;

use image::{Config, Error, Force, ImageStore, PruneFilter, Watermark};
use tempfile::TempDir;

use crate::disk_usage::evict;
use crate::support::{LayerBuilder, TestStore, docker_archive};

async fn closed_store() -> (TempDir, Config, image::Image) {
    let TestStore { images, directory } = TestStore::open().await;
    let config = Config { root: directory.path().join("images"), ..Config::default() };
    let layers = [LayerBuilder::new().file("a", b"1").tar(), LayerBuilder::new().file("b", b"2").tar()];
    images
        .load(
            std::io::Cursor::new(docker_archive(&[(&["web:1"], &layers)])),
            &image::ProgressReporter::none(),
        )
        .await
        .unwrap();
    let image = images.inspect("web:1").unwrap();
    (directory, config, image)
}

#[tokio::test]
async fn images_outlive_the_process() {
    let (_directory, config, before) = closed_store().await;

    let images = ImageStore::open(config).await.unwrap();

    assert_eq!(images.inspect("web:1").unwrap(), before);
}

#[tokio::test]
async fn crash_leftovers_are_removed() {
    let (_directory, config, before) = closed_store().await;
    let root = &config.root;
    fs::create_dir_all(root.join("tmp/77-1/fs/deep")).unwrap();
    fs::write(root.join("tmp/77-1/fs/deep/file"), b"x").unwrap();
    fs::create_dir_all(root.join("layers/9/fs")).unwrap();
    fs::create_dir_all(root.join("layers/10/fs")).unwrap();
    fs::write(root.join("layers/10/layer.json"), b"{").unwrap();
    fs::write(root.join("blobs").join("ab".repeat(32)), b"unreferenced").unwrap();
    fs::write(root.join("images.half"), b"{").unwrap();

    let images = ImageStore::open(config.clone()).await.unwrap();

    assert_eq!(images.list(), [before]);
    assert_eq!(fs::read_dir(root.join("tmp")).unwrap().count(), 0);
    assert_eq!(fs::read_dir(root.join("layers")).unwrap().count(), 2);
    assert_eq!(fs::read_dir(root.join("blobs")).unwrap().count(), 1);
}

#[tokio::test]
async fn image_without_its_layer_is_not_used() {
    let (_directory, config, before) = closed_store().await;
    fs::remove_dir_all(before.layers[0].parent().unwrap()).unwrap();

    let images = ImageStore::open(config).await.unwrap();

    assert!(images.find("web:1").is_none());
    let refusal = images.inspect("web:1").unwrap_err().to_string();
    assert!(refusal.contains(&format!("layer {}", before.diff_ids[1])), "{refusal}");
}

#[tokio::test]
async fn images_that_cannot_be_read_are_listed_and_kept() {
    let (_directory, config, before) = closed_store().await;
    let path = before.layers[0].parent().unwrap().join("layer.json");
    let record = fs::read_to_string(&path).unwrap();
    // A later version may add fields.
    fs::write(&path, record.replacen('{', "{\"unheard\":1,", 1)).unwrap();

    let images = ImageStore::open(config.clone()).await.unwrap();
    assert!(images.find("web:1").is_none());
    let always = Watermark { high_percent: 0, low_percent: 0, age_min: Duration::ZERO };
    assert!(evict(&images, &[], always).await.removed.is_empty());
    assert!(images.prune(&PruneFilter::default(), Vec::new()).await.unwrap().removed.is_empty());
    let listed = images.list();
    assert_eq!((listed.len(), &listed[0].repo_tags), (1, &before.repo_tags));
    drop(images);
    fs::write(&path, record).unwrap();
    let images = ImageStore::open(config.clone()).await.unwrap();
    assert_eq!(images.inspect("web:1").unwrap(), before);
    drop(images);

    // Loading the image again repairs it, and the unreadable layer is removed.
    fs::write(&path, "").unwrap();
    let images = ImageStore::open(config.clone()).await.unwrap();
    let layers = [LayerBuilder::new().file("a", b"1").tar(), LayerBuilder::new().file("b", b"2").tar()];
    let archive = std::io::Cursor::new(docker_archive(&[(&["web:1"], &layers)]));
    images.load(archive, &image::ProgressReporter::none()).await.unwrap();
    assert_eq!(images.inspect("web:1").unwrap().id, before.id);
    drop(images);
    let images = ImageStore::open(config.clone()).await.unwrap();
    assert_eq!(fs::read_dir(config.root.join("layers")).unwrap().count(), 2);
    drop(images);

    fs::write(config.root.join("blobs").join(before.id.hex()), "").unwrap();
    let images = ImageStore::open(config.clone()).await.unwrap();
    images.remove("web:1", Force::No, Vec::new()).await.unwrap();
    assert!(images.list().is_empty());
    assert_eq!(fs::read_dir(config.root.join("layers")).unwrap().count(), 0);
}

#[tokio::test]
async fn garbage_collection_keeps_an_unreadable_image_without_a_tag() {
    let (_directory, config, before) = closed_store().await;
    fs::write(config.root.join("blobs").join(before.id.hex()), "").unwrap();
    let images = ImageStore::open(config).await.unwrap();
    let successor = docker_archive(&[(&["web:1"], &[LayerBuilder::new().file("c", b"3").tar()])]);
    images.load(std::io::Cursor::new(successor), &image::ProgressReporter::none()).await.unwrap();

    let always = Watermark { high_percent: 0, low_percent: 0, age_min: Duration::ZERO };
    evict(&images, &[], always).await;

    assert_eq!(images.list().len(), 2);
}

#[tokio::test]
async fn corrupt_image_list_fails_startup_and_is_named_in_the_error() {
    let (_directory, config, _) = closed_store().await;
    let path = config.root.join("images.json");
    fs::write(&path, b"{\"images\":").unwrap();

    let error = ImageStore::open(config.clone()).await.unwrap_err();

    assert!(error.error_chain().contains(&path.display().to_string()), "{}", error.error_chain());
    assert_eq!(fs::read_dir(config.root.join("layers")).unwrap().count(), 2, "nothing is lost");
}

#[tokio::test]
async fn store_lock_excludes_a_second_process() {
    let (_directory, config, _) = closed_store().await;
    let first = ImageStore::open(config.clone()).await.unwrap();

    let error = ImageStore::open(config.clone()).await.unwrap_err();
    drop(first);

    assert!(matches!(error, Error::RootInUse { .. }), "{error:?}");
    ImageStore::open(config).await.unwrap();
}

#[tokio::test]
async fn every_operation_is_send() {
    fn assert_send<T: Send>(work: T) -> T {
        work
    }
    let store = TestStore::open().await;
    let images = &store.images;
    // A server that closes every connection.
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        loop {
            drop(listener.accept().await);
        }
    });
    let (name, nobody) = (format!("{address}/x").parse().unwrap(), image::ProgressReporter::none());

    assert!(assert_send(images.inspect_distribution(&name, None)).await.is_err());
    assert!(assert_send(images.pull(&name, None, None, &nobody)).await.is_err());
    assert!(assert_send(images.push(&name, None, &nobody)).await.is_err());
    assert!(assert_send(images.login(&address, &image::Auth::default())).await.is_err());
    assert!(assert_send(images.import(tokio::io::repeat(1), image::ImportOptions::default())).await.is_err());
    assert!(assert_send(evict(images, &[], Watermark::default())).await.removed.is_empty());
    assert!(assert_send(images.load(tokio::io::empty(), &nobody)).await.is_err());
    assert!(assert_send(images.save(&["x".to_owned()], tokio::io::sink())).await.is_err());
    assert!(assert_send(images.tag("x", &name)).await.is_err());
    assert!(assert_send(images.remove("x", image::Force::No, Vec::new())).await.is_err());
    assert!(assert_send(images.prune(&image::PruneFilter::default(), Vec::new())).await.is_ok());
    store.assert_clean(0);
}
