use std::collections::BTreeSet;
use std::sync::Arc;

use control::{ErrorKind, ImageRegistry, NewManifest, ReferenceName};
use image_reference::{Digest, RepositoryName};

use crate::releases::{deployed, release};
use crate::support::Cluster;

async fn cluster_with_registry() -> (Cluster, ImageRegistry) {
    let cluster = Cluster::new().await;
    let registry = ImageRegistry::new(cluster.control.proposer().clone());
    (cluster, registry)
}

fn repository(name: &str) -> RepositoryName {
    name.parse().unwrap()
}

fn tag(name: &str) -> ReferenceName {
    ReferenceName::Tag(name.parse().unwrap())
}

pub fn manifest(repository: &str, content: &str, tag: Option<&str>) -> NewManifest {
    NewManifest {
        repository: repository.parse().unwrap(),
        digest: Digest::of(content.as_bytes()),
        media_type: "application/vnd.oci.image.manifest.v1+json".into(),
        subject: None,
        tag: tag.map(|tag| tag.parse().unwrap()),
        image: None,
        children: BTreeSet::new(),
        pushed_to: "m1".into(),
    }
}

#[tokio::test]
async fn tags_move_and_are_deleted_with_their_manifest() {
    let (cluster, registry) = cluster_with_registry().await;
    let (shop, old) = (repository("shop"), manifest("shop", "old", Some("1")));
    registry.put_manifest(&old).await.unwrap();
    registry.put_manifest(&manifest("shop", "old", Some("latest"))).await.unwrap();
    registry.put_manifest(&manifest("team/app", "old", None)).await.unwrap();
    let index = cluster.view().index();
    registry.put_manifest(&old).await.unwrap();
    assert_eq!(cluster.view().index(), index, "the same push is no change");

    registry.put_manifest(&manifest("shop", "new", Some("latest"))).await.unwrap();

    assert_eq!(registry.find_reference(&shop, &tag("latest")).await.unwrap().digest, Digest::of(b"new"));
    assert_eq!(cluster.view().repositories().collect::<Vec<_>>(), [&shop, &repository("team/app")]);
    registry.delete_reference(&shop, &ReferenceName::Digest(old.digest)).await.unwrap();
    assert_eq!(cluster.view().references_of_repository(&shop).count(), 2, "the new manifest and its tag");
    let missing = registry.find_reference(&shop, &tag("1")).await.unwrap_err();
    assert_eq!((missing.kind, missing.message.as_str()), (ErrorKind::NotFound, "tag shop:1 not found"));
    registry.delete_reference(&shop, &tag("latest")).await.unwrap();
    assert!(registry.delete_reference(&shop, &tag("latest")).await.is_err());
    assert_eq!(cluster.view().references_of_repository(&shop).count(), 1, "the manifest is left");
}

#[tokio::test]
async fn concurrent_pushes_of_a_tag_leave_one_complete_image() {
    let (cluster, registry) = cluster_with_registry().await;
    let registry = Arc::new(registry);

    let pushes = (0..8).map(|number| {
        let (registry, manifest) = (registry.clone(), manifest("shop", &number.to_string(), Some("latest")));
        tokio::spawn(async move { registry.put_manifest(&manifest).await })
    });
    for push in pushes.collect::<Vec<_>>() {
        push.await.unwrap().unwrap();
    }

    let tagged = registry.find_reference(&repository("shop"), &tag("latest")).await.unwrap().digest;
    registry.find_reference(&repository("shop"), &ReferenceName::Digest(tagged)).await.unwrap();
    assert_eq!(cluster.view().references_of_repository(&repository("shop")).count(), 9);
}

#[tokio::test]
async fn either_the_push_of_an_index_or_the_collection_of_its_manifest_fails() {
    let (cluster, registry) = cluster_with_registry().await;
    let (shop, child) = (repository("shop"), manifest("shop", "child", None));
    let children = BTreeSet::from([child.digest]);
    let index = |content| NewManifest { children: children.clone(), ..manifest("shop", content, Some("1")) };
    let version = || model::Version(cluster.view().index());
    registry.put_manifest(&child).await.unwrap();
    let before_push = version();
    registry.put_manifest(&index("first")).await.unwrap();

    assert!(!registry.delete_unused(&shop, &children, before_push).await.unwrap());
    let with_tagged = BTreeSet::from([child.digest, index("first").digest]);
    assert!(!registry.delete_unused(&shop, &with_tagged, version()).await.unwrap());
    assert_eq!(cluster.view().references_of_repository(&shop).count(), 3);

    assert!(registry.delete_unused(&shop, &children, version()).await.unwrap());
    assert_eq!(registry.put_manifest(&index("second")).await.unwrap_err().kind, ErrorKind::NotFound);
}

#[tokio::test]
async fn image_of_a_queued_release_is_not_collected() {
    let cluster = deployed("migrate job image=v1").await;
    let control = &cluster.manager.control;
    let registry = ImageRegistry::new(control.proposer().clone());
    let (shop, image) = (repository("shop"), manifest("shop", "next", None));
    let (digests, version) = (BTreeSet::from([image.digest]), || model::Version(control.view().index()));
    registry.put_manifest(&image).await.unwrap();
    release(&cluster, "migrate job image=v2").await;
    let queued = release(&cluster, &format!("migrate job image=localhost:5000/shop@{}", image.digest)).await;

    assert!(!registry.delete_unused(&shop, &digests, version()).await.unwrap());
    control.cancel_release("shop", queued).await.unwrap();
    assert!(registry.delete_unused(&shop, &digests, version()).await.unwrap());
}
