//! Project archives.

use image::{Digest, Error, ErrorKind, ProgressReporter, PruneFilter, PruneScope};
use model::ProjectArchive;

use crate::peers::{Corruption, store_beside};
use crate::support::{LayerBuilder, TestStore};

#[tokio::test]
async fn archive_reaches_other_nodes_only_under_the_name_of_its_stack() {
    let (first, tar) = (TestStore::open().await, LayerBuilder::new().file("content", b"private").tar());
    let second = store_beside(&first, Corruption::None).await;
    let archive = ProjectArchive::of_layer("shop", Digest::of(&tar));
    let (id, renamed) = (archive.digest(), ProjectArchive::new("bank", archive.digest()));

    assert!(matches!(second.images.fetch_project_archive(&archive).await, Err(Error::ArchiveLost(_))));
    assert!(first.images.add_project_archive(&renamed, None, tar.clone().into()).await.is_err());
    first.images.add_project_archive(&archive, None, tar.into()).await.unwrap();
    let all = PruneFilter { scope: PruneScope::Unused, ..PruneFilter::default() };
    first.images.prune(&all, Vec::new()).await.unwrap();

    for images in [&first.images, &second.images] {
        assert!(images.fetch_project_archive(&renamed).await.is_err());
        assert!(images.copy_by_id(id).await.is_err());
        let pulled = images.pull(archive.reference(), None, None, &ProgressReporter::none()).await;
        assert_eq!(pulled.unwrap_err().kind(), ErrorKind::NotFound);
        let image = images.fetch_project_archive(&archive).await.unwrap();
        assert_eq!(std::fs::read(image.layers[0].join("content")).unwrap(), b"private");
        assert!(images.list().is_empty());
        for name in [archive.to_string(), id.to_string(), id.short(), format!("other@{id}")] {
            assert!(images.find(&name).is_none(), "{name}");
            assert!(images.tag(&name, &"copy:1".parse().unwrap()).await.is_err(), "{name}");
        }
    }
}

#[tokio::test]
async fn files_get_the_current_time_and_keep_their_digest() {
    let (first, tar) = (TestStore::open().await, LayerBuilder::new().file("content", b"page").tar());
    let second = store_beside(&first, Corruption::None).await;
    let archive = ProjectArchive::of_layer("shop", Digest::of(&tar));
    first.images.add_project_archive(&archive, None, tar.into()).await.unwrap();
    let before = std::time::SystemTime::now();

    first.images.renew_file_times(&archive, &[]).await.unwrap();

    let file = first.images.project_archive(&archive).unwrap().layers[0].join("content");
    assert!((before..=std::time::SystemTime::now()).contains(&file.metadata().unwrap().modified().unwrap()));
    second.images.fetch_project_archive(&archive).await.unwrap();
}

#[tokio::test]
async fn archives_share_their_base_whose_visible_files_keep_their_times() {
    let first = TestStore::open().await;
    let second = store_beside(&first, Corruption::None).await;
    let base = LayerBuilder::new().file("edited", b"1").file("same", b"1").tar();
    let edit = LayerBuilder::new().file("edited", b"2").tar();
    let layers = [Digest::of(&base), Digest::of(&edit)];
    let [old, new] = [1, 2].map(|count| ProjectArchive::of_layers("shop", &layers[..count]));
    first.images.add_project_archive(&old, None, base.into()).await.unwrap();
    assert!(first.images.add_project_archive(&new, None, edit.clone().into()).await.is_err());
    first.images.add_project_archive(&new, Some(layers[0]), edit.into()).await.unwrap();
    let before = std::time::SystemTime::now();

    first.images.renew_file_times(&old, &[new.digest()]).await.unwrap();

    let shared = first.images.project_archive(&old).unwrap().layers.remove(0);
    let is_renewed = |name| shared.join(name).metadata().unwrap().modified().unwrap() >= before;
    assert_eq!(["edited", "same"].map(is_renewed), [true, false]);
    assert_eq!(first.images.project_archive(&new).unwrap().layers[1], shared);
    assert_eq!(second.images.fetch_project_archive(&new).await.unwrap().diff_ids, layers);
}
