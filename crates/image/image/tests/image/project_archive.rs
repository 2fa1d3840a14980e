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
    assert!(first.images.add_project_archive(&renamed, tar.clone().into()).await.is_err());
    first.images.add_project_archive(&archive, tar.into()).await.unwrap();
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
    first.images.add_project_archive(&archive, tar.into()).await.unwrap();
    let before = std::time::SystemTime::now();

    first.images.renew_file_times(&archive).await.unwrap();

    let file = first.images.project_archive(&archive).unwrap().layers[0].join("content");
    assert!((before..=std::time::SystemTime::now()).contains(&file.metadata().unwrap().modified().unwrap()));
    second.images.fetch_project_archive(&archive).await.unwrap();
}
