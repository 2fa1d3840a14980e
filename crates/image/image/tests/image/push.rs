//! Pushes to Debian's docker-registry, and pulls of the result.

use image::{Auth, Digest, Error, ErrorKind, Progress, ProgressReporter, Reference};
use serde_json::Value;

use crate::support::proxy::{Interruptions, Proxy};
use crate::support::{
    LayerBuilder, PASSWORD_LINE, Registry, RegistryMode, TestStore, docker_archive, incompressible_archive,
};

fn two_layers(name: &str) -> Vec<u8> {
    let base = LayerBuilder::new().file("base", &[b'b'; 100_000]).tar();
    let top = LayerBuilder::new().file("name", name.as_bytes()).tar();
    docker_archive(&[(&[name], &[base, top])])
}

fn named(address: &str, rest: &str) -> Reference {
    format!("{address}/{rest}").parse().unwrap()
}

/// Pushes an image, and returns the result with all progress messages.
async fn push(store: &TestStore, name: &Reference) -> (Result<image::PushResult, Error>, Vec<Progress>) {
    let (sender, mut receiver) = tokio::sync::mpsc::channel(10_000);
    let outcome = store.images.push(name, None, &ProgressReporter::new(sender)).await;
    let mut lines = Vec::new();
    while let Some(line) = receiver.recv().await {
        lines.push(line);
    }
    (outcome, lines)
}

fn count(lines: &[Progress], status: &str) -> usize {
    lines.iter().filter(|line| line.status == status).count()
}

#[tokio::test]
async fn all_tags_of_a_repository_are_pushed_at_once() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    let [one, two, other] =
        ["team/web:1", "team/web:2", "team/web2:1"].map(|name| named(&registry.address, name));
    store.load(two_layers("web:1")).await.unwrap();
    store.load(two_layers("web:2")).await.unwrap();
    for (source, name) in [("web:1", &one), ("web:2", &two), ("web:2", &other)] {
        store.images.tag(source, name).await.unwrap();
    }
    let (sender, mut receiver) = tokio::sync::mpsc::channel(10_000);

    let names = store.images.repository_tags(&named(&registry.address, "team/web")).unwrap();
    let pushed = store.images.push_all(&names, None, &ProgressReporter::new(sender)).await.unwrap();

    let mut lines = Vec::new();
    while let Some(line) = receiver.recv().await {
        lines.push(line);
    }
    assert_eq!(names, [one, two]);
    assert_eq!(pushed.iter().map(|pushed| pushed.tag.as_str()).collect::<Vec<_>>(), ["1", "2"]);
    let about = format!("The push refers to repository [{}/team/web]", registry.address);
    assert_eq!(count(&lines, &about), 1);
    for pushed in &pushed {
        assert_eq!(Digest::of(registry.get_manifest("team/web", &pushed.tag).as_bytes()), pushed.digest);
    }
    let missing = store.images.repository_tags(&named(&registry.address, "team/none")).unwrap_err();
    assert!(matches!(missing, Error::NoSuchTag(_)), "{missing}");
}

#[tokio::test]
async fn imported_digest_is_no_evidence_of_a_push() {
    let store = TestStore::open().await;
    store.load(two_layers("web:1")).await.unwrap();
    let id = store.images.inspect("web:1").unwrap().id;
    let name = named("registry.example", "web").by_digest(Digest::of("index".as_bytes()));

    store.images.record_digests(id, vec![name]).await.unwrap();

    assert!(store.images.irreplaceable_images().contains(&id));
    let requests = [None, Some(id), Some(Digest::of("index".as_bytes()))];
    assert_eq!(requests.map(|digest| store.images.is_in_registry(id, digest)), [false, false, true]);
}

#[tokio::test]
async fn imported_image_has_only_the_digests_that_dockerd_reports() {
    let store = TestStore::open().await;
    store.load(two_layers("web:1")).await.unwrap();
    let id = store.images.inspect("web:1").unwrap().id;
    let tag = named("registry.example", "web:1");
    let reported = tag.by_digest(Digest::of("index".as_bytes()));

    store.images.record_digests(id, vec![tag.by_digest(id), tag, reported.clone()]).await.unwrap();

    assert_eq!(store.images.inspect("web:1").unwrap().repo_digests, [reported.familiar()]);
}

#[tokio::test]
async fn image_round_trips_through_push_and_pull() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    let name = named(&registry.address, "team/web:1");
    store.load(two_layers("web:1")).await.unwrap();
    store.images.tag("web:1", &name).await.unwrap();

    let (pushed, lines) = push(&store, &name).await;

    let pushed = pushed.unwrap();
    assert_eq!(lines[0].status, format!("The push refers to repository [{}/team/web]", registry.address));
    assert_eq!((count(&lines, "Preparing"), count(&lines, "Pushed")), (2, 2), "{lines:?}");
    assert!(count(&lines, "Pushing") > 0, "{lines:?}");
    let last_but_one = format!("1: digest: {} size: {}", pushed.digest, pushed.size_bytes);
    assert_eq!(lines[lines.len() - 2].status, last_but_one);
    assert_eq!(lines.last().unwrap().pushed.as_ref(), Some(&pushed));
    let manifest = registry.get_manifest("team/web", "1");
    assert_eq!(Digest::of(manifest.as_bytes()), pushed.digest);
    let local = store.images.inspect("web:1").unwrap();
    assert_eq!(local.repo_digests, [format!("{}/team/web@{}", registry.address, pushed.digest)]);
    let other = TestStore::open().await;
    let pulled = other.images.pull(&name, None, None, &ProgressReporter::none()).await.unwrap();
    assert_eq!(pulled.id, local.id);
    assert_eq!(pulled.diff_ids, local.diff_ids);
}

#[tokio::test]
async fn push_skips_blobs_already_pushed_or_pulled() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    let name = named(&registry.address, "web:1");
    // Another program compressed the layers, so that their digests differ from those of this crate.
    registry.push(&two_layers("web:1"), "web:1", &["--dest-compress-format", "zstd", "--format", "oci"]);
    let before = registry.get_manifest("web", "1");
    let blobs = registry.blobs();
    store.images.pull(&name, None, None, &ProgressReporter::none()).await.unwrap();

    for _ in 0..2 {
        let (pushed, lines) = push(&store, &name).await;

        assert_eq!(pushed.unwrap().digest, Digest::of(before.as_bytes()), "the manifest is kept");
        assert_eq!((count(&lines, "Layer already exists"), count(&lines, "Pushed")), (2, 0), "{lines:?}");
    }
    assert_eq!(registry.blobs(), blobs);
}

#[tokio::test]
async fn layers_of_another_repository_are_mounted() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    registry.push(&two_layers("base:1"), "library/base:1", &[]);
    let base = named(&registry.address, "library/base:1");
    store.images.pull(&base, None, None, &ProgressReporter::none()).await.unwrap();
    let blobs = registry.blobs();
    let other = named(&registry.address, "team/other:2");
    store.images.tag(&base.familiar(), &other).await.unwrap();

    let proxied = Proxy::start(&registry.address, Interruptions::NEVER);
    let (pushed, lines) = push(&store, &other).await;

    assert_eq!(count(&lines, "Mounted from library/base"), 2, "{lines:?}");
    assert_eq!(registry.blobs(), blobs, "neither layers nor configuration were sent again");
    let reread = registry.get_manifest("team/other", "2");
    assert_eq!(pushed.unwrap().digest, Digest::of(reread.as_bytes()));
    // The same registry at another address counts as another registry: blobs pulled from the first are not used.
    let proxied_name = named(&proxied.address, "team/other:2");
    store.images.tag(&base.familiar(), &proxied_name).await.unwrap();
    let (pushed, lines) = push(&store, &proxied_name).await;
    assert!(pushed.is_ok());
    assert_eq!(count(&lines, "Pushed"), 2, "{lines:?}");
}

#[tokio::test]
async fn interrupted_push_is_resumed() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    store.load(incompressible_archive("big:1")).await.unwrap();

    let proxy = Proxy::start(
        &registry.address,
        Interruptions { requests: 2 << 20, times: 2, ..Interruptions::NEVER },
    );
    let name = named(&proxy.address, "big:1");
    store.images.tag("big:1", &name).await.unwrap();
    let (pushed, _) = push(&store, &name).await;

    pushed.unwrap();
    let fresh = TestStore::open().await;
    let image =
        fresh.images.pull(&named(&registry.address, "big:1"), None, None, &ProgressReporter::none()).await;
    assert_eq!(image.unwrap().id, store.images.inspect("big:1").unwrap().id);
}

#[tokio::test]
async fn push_that_keeps_failing_is_aborted() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    store.load(incompressible_archive("big:1")).await.unwrap();

    let proxy = Proxy::start(
        &registry.address,
        Interruptions { requests: 1 << 20, times: 1000, ..Interruptions::NEVER },
    );
    let name = named(&proxy.address, "big:1");
    store.images.tag("big:1", &name).await.unwrap();
    let (pushed, _) = push(&store, &name).await;

    let error = pushed.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unavailable, "{error:?}");
    assert!(error.error_chain().contains("was interrupted"), "{}", error.error_chain());
}

#[tokio::test]
async fn push_requires_the_correct_password_and_an_existing_image() {
    let (registry, store) = (Registry::start(RegistryMode::Password(PASSWORD_LINE)), TestStore::open().await);
    store.load(two_layers("web:1")).await.unwrap();
    let name = named(&registry.address, "web:1");
    let nothing = push(&store, &name).await.0.unwrap_err();
    store.images.tag("web:1", &name).await.unwrap();
    let auth =
        |password: &str| Auth { username: "user".into(), password: password.into(), ..Auth::default() };

    let anonymous = push(&store, &name).await.0.unwrap_err();
    let wrong = store.images.push(&name, Some(&auth("guess")), &ProgressReporter::none()).await.unwrap_err();
    let right = store.images.push(&name, Some(&auth("secret")), &ProgressReporter::none()).await;

    let expected = format!("An image does not exist locally with the tag: {}", name.familiar_name());
    assert_eq!(nothing.error_chain(), expected);
    assert_eq!(anonymous.kind(), ErrorKind::Unauthorized, "{anonymous:?}");
    assert!(anonymous.error_chain().contains("docker login"), "{}", anonymous.error_chain());
    assert_eq!(wrong.kind(), ErrorKind::Unauthorized, "{wrong:?}");
    right.unwrap();
}

#[tokio::test]
async fn layer_whose_files_were_changed_is_not_pushed() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    store.load(two_layers("web:1")).await.unwrap();
    let name = named(&registry.address, "web:1");
    store.images.tag("web:1", &name).await.unwrap();
    let top = &store.images.inspect("web:1").unwrap().layers[0];
    std::fs::write(top.join("name"), b"WEB:1").unwrap();

    let error = push(&store, &name).await.0.unwrap_err();

    assert!(error.error_chain().contains("cannot be reassembled with its digest"), "{}", error.error_chain());
    let answer = registry.get_manifest("web", "1");
    assert!(serde_json::from_str::<Value>(&answer).unwrap()["errors"].is_array(), "{answer}");
    assert!(error.error_chain().contains("remove all images with this layer"), "{}", error.error_chain());
}
