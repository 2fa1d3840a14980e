//! Images as the blobs of a backup.

use std::collections::BTreeMap;

use futures_util::{StreamExt, TryStreamExt, stream};
use image::{ByteStream, Digest, ImageStore, ProgressReporter};
use model::ProjectArchive;

use crate::peers::{Corruption, store_beside};
use crate::support::{LayerBuilder, TestStore, docker_archive};

/// Returns the documents of an image, and a function that reads its blobs.
async fn save(
    images: &ImageStore,
    id: Digest,
) -> (Vec<Digest>, Box<dyn Fn(Digest) -> ByteStream + Send + Sync>) {
    let listed = images.list_blobs(id).await.expect("a node has the image");
    let mut blobs = BTreeMap::new();
    for digest in listed.documents.iter().chain(&listed.layers) {
        let content = images.open_blob(*digest).await.expect("a node has the blob");
        blobs.insert(*digest, content.stream.try_collect::<Vec<_>>().await.expect("the blob is intact"));
    }
    let read = move |digest: Digest| -> ByteStream { stream::iter(blobs[&digest].clone()).map(Ok).boxed() };
    (listed.documents, Box::new(read))
}

#[tokio::test]
async fn image_of_another_node_is_restored_with_its_id_and_tag() {
    let (first, empty) = (TestStore::open().await, TestStore::open().await);
    let archive = docker_archive(&[(&["shop:1"], &[LayerBuilder::new().file("page", b"text").tar()])]);
    let id = first.images.load(std::io::Cursor::new(archive), &ProgressReporter::none()).await.unwrap()[0].id;
    let second = store_beside(&first, Corruption::None).await;
    let (documents, read) = save(&second.images, id).await;
    let truncated = |digest: Digest| if digest == id { read(digest) } else { stream::empty().boxed() };

    assert!(empty.images.restore("shop:1", &documents, Vec::new(), &truncated).await.is_err());
    assert!(!empty.images.contains(id));
    empty.images.restore("shop:1", &documents, vec!["shop:1".parse().unwrap()], &read).await.unwrap();

    let image = empty.images.find("shop:1").unwrap();
    assert_eq!(image.id, id);
    assert_eq!(std::fs::read(image.layers[0].join("page")).unwrap(), b"text");
}

#[tokio::test]
async fn restored_archive_is_found_only_as_an_archive() {
    let (first, empty) = (TestStore::open().await, TestStore::open().await);
    let tar = LayerBuilder::new().file("content", b"private").tar();
    let archive = ProjectArchive::of_layer("shop", Digest::of(&tar));
    first.images.add_project_archive(&archive, None, tar.into()).await.unwrap();
    let (documents, read) = save(&first.images, archive.digest()).await;

    empty.images.restore("other", &documents, Vec::new(), &read).await.unwrap();

    empty.images.project_archive(&archive).unwrap();
    assert!(empty.images.find(&archive.digest().to_string()).is_none());
}
