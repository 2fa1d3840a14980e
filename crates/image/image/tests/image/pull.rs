//! Pulls from Debian's docker-registry, to which skopeo has pushed.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};

use image::{Auth, Digest, ErrorKind, Platform, ProgressReporter, Reference};
use serde_json::{Value, json};

use crate::support::proxy::{Interruptions, Proxy};
use crate::support::{
    LayerBuilder, PASSWORD_LINE, Registry, RegistryMode, TestStore, docker_archive, host_architecture,
    incompressible_archive,
};

fn sample(text: &str) -> Vec<u8> {
    let base = LayerBuilder::new().file("base", &[b'b'; 100_000]).tar();
    let top = LayerBuilder::new().file("name", text.as_bytes()).whiteout(".wh.base").tar();
    docker_archive(&[(&["sample:1"], &[base, top])])
}

fn name(registry: &Registry, rest: &str) -> Reference {
    format!("{}/{rest}", registry.address).parse().unwrap()
}

async fn pull(store: &TestStore, name: &Reference) -> Result<image::Image, image::Error> {
    store.images.pull(name, None, None, &ProgressReporter::none()).await
}

#[tokio::test]
async fn tags_are_listed_and_pulled_manifests_are_described() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    registry.push(&sample("one"), "web:1", &[]);
    registry.push(&sample("two"), "web:2", &[]);

    let tags = store.images.remote_tags(&name(&registry, "web"), None).await.unwrap();
    let image = pull(&store, &tags[0]).await.unwrap();

    assert_eq!(tags, [name(&registry, "web:1"), name(&registry, "web:2")]);
    let descriptor = store.images.manifest_descriptor(&image).unwrap();
    assert!(image.repo_digests[0].ends_with(&descriptor.digest.to_string()));
    assert_eq!(store.images.pulled_descriptor(&image), Some(descriptor));
}

#[tokio::test]
async fn pull_reports_progress_and_second_pull_is_up_to_date() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    registry.push(&sample("one"), "web:1", &[]);
    let name = name(&registry, "web:1");
    let (sender, mut receiver) = tokio::sync::mpsc::channel(1000);

    let image = store.images.pull(&name, None, None, &ProgressReporter::new(sender)).await.unwrap();

    let mut lines = Vec::new();
    while let Some(line) = receiver.recv().await {
        lines.push(line);
    }
    assert_eq!(
        (lines[0].id.as_deref(), lines[0].status.clone()),
        (Some("1"), format!("Pulling from {}/web", registry.address))
    );
    for (status, count) in [("Pulling fs layer", 2), ("Download complete", 2), ("Pull complete", 2)] {
        assert_eq!(lines.iter().filter(|line| line.status == status).count(), count, "{status}: {lines:?}");
    }
    assert!(
        lines
            .iter()
            .any(|line| line.status == "Downloading" && line.detail.is_some_and(|detail| detail.total > 0))
    );
    assert_eq!(
        lines.last().unwrap().status,
        format!("Status: Downloaded newer image for {}", name.familiar())
    );
    assert_eq!(image.repo_tags, [name.familiar()]);
    assert!(image.repo_digests[0].starts_with(&format!("{}/web@sha256:", registry.address)));
    assert_eq!(fs::read(image.layers[0].join("name")).unwrap(), b"one");
    store.assert_clean(2);

    let (sender, mut receiver) = tokio::sync::mpsc::channel(1000);
    store.images.pull(&name, None, None, &ProgressReporter::new(sender)).await.unwrap();
    let mut lines = Vec::new();
    while let Some(line) = receiver.recv().await {
        lines.push(line.status);
    }
    assert_eq!(lines.iter().filter(|line| *line == "Already exists").count(), 2, "{lines:?}");
    assert_eq!(*lines.last().unwrap(), format!("Status: Image is up to date for {}", name.familiar()));
}

#[tokio::test]
async fn old_image_keeps_its_digest_when_its_tag_moves() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    let name = name(&registry, "web:1");
    registry.push(&sample("old"), "web:1", &[]);
    let old = pull(&store, &name).await.unwrap();
    registry.push(&sample("new"), "web:1", &[]);

    let new = pull(&store, &name).await.unwrap();

    assert_ne!(old.id, new.id);
    let old = store.images.inspect(&old.id.to_string()).unwrap();
    assert!(old.repo_tags.is_empty() && old.repo_digests.len() == 1, "{old:?}");
    assert_eq!(store.images.inspect(&old.repo_digests[0]).unwrap().id, old.id);
    assert_eq!(store.images.find(&name.familiar()).unwrap().id, new.id);
    store.assert_clean(3);
}

#[tokio::test]
async fn pinned_names_are_pulled_and_found_by_their_digest() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    registry.push(&sample("one"), "web:1", &[]);
    let distribution = store.images.inspect_distribution(&name(&registry, "web:1"), None).await.unwrap();
    let pinned: image::Reference =
        format!("{}@{}", name(&registry, "web:1"), distribution.digest).parse().unwrap();

    let image = pull(&store, &pinned).await.unwrap();

    assert_eq!(distribution.platforms.len(), 1);
    assert_eq!(distribution.platforms[0].architecture, host_architecture());
    assert!(distribution.media_type.contains("manifest"), "{distribution:?}");
    assert!(image.repo_tags.is_empty());
    assert_eq!(store.images.find(&pinned.to_string()).unwrap().id, image.id);
}

#[tokio::test]
async fn zstd_layers_are_pulled() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    registry.push(&sample("z"), "web:1", &["--dest-compress-format", "zstd", "--format", "oci"]);

    let image = pull(&store, &name(&registry, "web:1")).await.unwrap();

    assert_eq!(fs::read(image.layers[0].join("name")).unwrap(), b"z");
}

#[tokio::test]
async fn index_resolves_to_the_image_of_each_platform() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    let docker = "application/vnd.docker.distribution.manifest.v2+json";
    let mut entries = Vec::new();
    for (tag, architecture) in [("here", host_architecture()), ("there", "s390x")] {
        registry.push(&sample(tag), &format!("web:{tag}"), &[]);
        let manifest = registry.get_manifest("web", tag);
        entries.push(
            json!({"mediaType": docker, "size": manifest.len(), "digest": Digest::of(manifest.as_bytes()),
            "platform": {"os": "linux", "architecture": architecture}}),
        );
    }
    let list = "application/vnd.docker.distribution.manifest.list.v2+json";
    let put = |tag: &str, entries: &[Value]| {
        let body = json!({"schemaVersion": 2, "mediaType": list, "manifests": entries}).to_string();
        registry.put_manifest("web", tag, list, body.as_bytes());
    };
    put("both", &entries);
    put("foreign", &entries[1..]);

    let image = pull(&store, &name(&registry, "web:both")).await.unwrap();
    let distribution = store.images.inspect_distribution(&name(&registry, "web:both"), None).await.unwrap();
    let error = pull(&store, &name(&registry, "web:foreign")).await.unwrap_err();

    assert_eq!(fs::read(image.layers[0].join("name")).unwrap(), b"here");
    assert!(image.repo_digests[0].ends_with(&distribution.digest.to_string()), "the index is what is pinned");
    assert_eq!(distribution.platforms.len(), 2);
    assert_eq!(distribution.media_type, list);
    let expected = format!("no matching manifest for {} in the manifest list entries", Platform::host());
    assert_eq!(error.error_chain(), expected);
    let platform: Platform = "linux/s390x".parse().unwrap();
    let other = store
        .images
        .pull(&name(&registry, "web:both"), None, Some(&platform), &ProgressReporter::none())
        .await
        .unwrap();
    assert_eq!(fs::read(other.layers[0].join("name")).unwrap(), b"there");
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_pulls_fetch_each_layer_once() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    registry.push(&sample("one"), "web:1", &[]);
    registry.push(&sample("two"), "web:2", &[]);
    let (sender, mut receiver) = tokio::sync::mpsc::channel(10_000);
    let mut pulls = tokio::task::JoinSet::new();

    for number in 0..12 {
        let (images, reporter) = (store.images.clone(), ProgressReporter::new(sender.clone()));
        let name = name(&registry, if number % 2 == 0 { "web:1" } else { "web:2" });
        pulls.spawn(async move { images.pull(&name, None, None, &reporter).await.map(drop) });
    }
    drop(sender);
    while let Some(pulled) = pulls.join_next().await {
        pulled.unwrap().unwrap();
    }

    let mut complete = 0;
    while let Some(line) = receiver.recv().await {
        complete += usize::from(line.status == "Pull complete");
    }
    assert_eq!(complete, 3, "three different layers");
    assert_eq!(store.images.list().len(), 2);
    store.assert_clean(3);
}

#[tokio::test]
async fn tls_registry_is_trusted_only_with_its_ca() {
    let authority = rcgen::KeyPair::generate().unwrap();
    let mut parameters = rcgen::CertificateParams::new(Vec::new()).unwrap();
    parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let authority_pem = parameters.self_signed(&authority).unwrap().pem();
    let issuer = rcgen::Issuer::new(parameters, authority);
    let key = rcgen::KeyPair::generate().unwrap();
    let leaf = rcgen::CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    let leaf_pem = leaf.signed_by(&key, &issuer).unwrap().pem();
    let registry = Registry::start(RegistryMode::Tls(&leaf_pem, &key.serialize_pem()));
    registry.push(&sample("tls"), "web:1", &[]);
    let directory = tempfile::tempdir().unwrap();
    let roots = directory.path().join("ca.pem");
    fs::write(&roots, authority_pem).unwrap();

    let trusting = TestStore::open_with(|config| config.registry.extra_roots = vec![roots]).await;
    let strange = TestStore::open().await;
    let image = pull(&trusting, &name(&registry, "web:1")).await.unwrap();
    let error = pull(&strange, &name(&registry, "web:1")).await.unwrap_err();

    assert_eq!(fs::read(image.layers[0].join("name")).unwrap(), b"tls");
    assert!(error.error_chain().contains("certificate that is not trusted"), "{}", error.error_chain());
    strange.assert_clean(0);
}

#[tokio::test]
async fn private_registry_requires_the_correct_password() {
    let registry = Registry::start(RegistryMode::Password(PASSWORD_LINE));
    let store = TestStore::open().await;
    registry.push(&sample("private"), "web:1", &["--dest-creds", "user:secret"]);
    let name = name(&registry, "web:1");
    let auth =
        |password: &str| Auth { username: "user".into(), password: password.into(), ..Auth::default() };

    let nobody = pull(&store, &name).await.unwrap_err();
    let wrong =
        store.images.pull(&name, Some(&auth("guess")), None, &ProgressReporter::none()).await.unwrap_err();
    let right =
        store.images.pull(&name, Some(&auth("secret")), None, &ProgressReporter::none()).await.unwrap();

    assert_eq!(nobody.kind(), ErrorKind::NotFound);
    let expected = format!(
        "pull access denied for {}/web, repository does not exist or may require 'docker login'",
        registry.address
    );
    assert!(nobody.error_chain().starts_with(&expected), "{}", nobody.error_chain());
    assert_eq!(wrong.kind(), ErrorKind::Unauthorized, "{wrong:?}");
    assert_eq!(right.repo_tags, [name.familiar()]);
}

/// Starts a server that asks for a password, refuses each one, and redirects anonymous reads to a registry.
fn refuse_passwords(registry: &Registry) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, target) = (listener.local_addr().unwrap(), registry.address.clone());
    std::thread::spawn(move || {
        for mut client in listener.incoming().map_while(Result::ok) {
            let (mut reader, mut head) = (BufReader::new(&client), String::new());
            // The client tries TLS first.
            let is_http = reader.fill_buf().unwrap().first().is_some_and(u8::is_ascii_uppercase);
            while is_http && !head.ends_with("\r\n\r\n") && reader.read_line(&mut head).unwrap() > 0 {}
            let path = head.split(' ').nth(1).unwrap_or("/v2/");
            let start = if path == "/v2/" || head.contains("Basic ") {
                "401 Unauthorized\r\nWWW-Authenticate: Basic realm=\"test\"".to_owned()
            } else {
                format!("307 Temporary Redirect\r\nLocation: http://{target}{path}")
            };
            let _ = write!(client, "HTTP/1.1 {start}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
        }
    });
    address
}

#[tokio::test]
async fn public_image_is_pulled_with_an_expired_password() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    registry.push(&sample("public"), "web:1", &[]);
    let name: Reference = format!("{}/web:1", refuse_passwords(&registry)).parse().unwrap();
    let auth = Auth { username: "user".into(), password: "expired".into(), ..Auth::default() };

    let image = store.images.pull(&name, Some(&auth), None, &ProgressReporter::none()).await.unwrap();

    assert_eq!(image.repo_tags, [name.familiar()]);
}

#[tokio::test]
async fn unknown_images_and_unreachable_registries_are_reported() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    registry.push(&sample("one"), "web:1", &[]);
    let address = registry.address.clone();

    let tag = pull(&store, &name(&registry, "web:none")).await.unwrap_err();
    let repository = pull(&store, &name(&registry, "nothing")).await.unwrap_err();
    let gone = name(&registry, "web:1");
    drop(registry);
    let dead = pull(&store, &gone).await.unwrap_err();

    assert_eq!(
        tag.error_chain(),
        format!("manifest for {address}/web:none not found: manifest unknown: manifest unknown")
    );
    assert_eq!((tag.kind(), repository.kind()), (ErrorKind::NotFound, ErrorKind::NotFound));
    assert!(
        dead.error_chain().contains(&format!("cannot reach registry {address}")),
        "{}",
        dead.error_chain()
    );
    assert!(dead.error_chain().contains("Connection refused"), "{}", dead.error_chain());
    store.assert_clean(0);
}

#[tokio::test]
async fn content_that_was_changed_in_the_registry_is_refused() {
    for change in ["flip", "cut", "grow"] {
        let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
        registry.push(&sample("one"), "web:1", &[]);
        let manifest: Value = serde_json::from_str(&registry.get_manifest("web", "1")).unwrap();
        let blob = registry.blob(manifest["layers"][0]["digest"].as_str().unwrap());
        let mut bytes = fs::read(&blob).unwrap();
        match change {
            "flip" => *bytes.last_mut().unwrap() ^= 1,
            "cut" => bytes.truncate(bytes.len() - 10),
            _ => bytes.extend_from_slice(b"more"),
        }
        fs::write(&blob, &bytes).unwrap();

        let error = pull(&store, &name(&registry, "web:1")).await.unwrap_err();

        assert_eq!(error.kind(), ErrorKind::Invalid, "{change}: {error:?}");
        store.assert_clean(0);
    }
}

#[tokio::test]
async fn interrupted_download_is_resumed() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    registry.push(
        &incompressible_archive("big:1"),
        "big:1",
        &["--dest-compress-format", "zstd", "--format", "oci"],
    );

    let proxy = Proxy::start(
        &registry.address,
        Interruptions { responses: 1 << 20, times: 2, ..Interruptions::NEVER },
    );
    let image = pull(&store, &format!("{}/big:1", proxy.address).parse().unwrap()).await.unwrap();

    assert_eq!(image.size_bytes, 4_000_000);
    let requests = proxy.requests();
    let ranges = requests.to_ascii_lowercase().matches("\r\nrange: bytes=").count();
    assert_eq!(ranges, 2, "{requests}");
    assert!(proxy.response_bytes() < 5_000_000, "{} bytes for one of four million", proxy.response_bytes());
    store.assert_clean(1);
}

#[tokio::test]
async fn download_without_progress_is_aborted() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    registry.push(&incompressible_archive("big:1"), "big:1", &[]);

    let proxy = Proxy::start(
        &registry.address,
        Interruptions { responses: 32 << 10, times: 1000, ..Interruptions::NEVER },
    );
    let error = pull(&store, &format!("{}/big:1", proxy.address).parse().unwrap()).await.unwrap_err();

    assert_eq!(error.kind(), ErrorKind::Unavailable, "{error:?}");
    assert!(error.error_chain().contains("was interrupted"), "{}", error.error_chain());
    store.assert_clean(0);
}

#[tokio::test]
async fn cancelled_pull_leaves_nothing_behind() {
    let (registry, store) = (Registry::start(RegistryMode::Plain), TestStore::open().await);
    registry.push(&incompressible_archive("big:1"), "big:1", &[]);
    let name = name(&registry, "big:1");
    let (sender, mut receiver) = tokio::sync::mpsc::channel(1000);
    let images = store.images.clone();
    let pulling = tokio::spawn(async move {
        images.pull(&name, None, None, &ProgressReporter::new(sender)).await.map(drop)
    });

    while let Some(line) = receiver.recv().await {
        if line.status == "Pulling fs layer" {
            pulling.abort();
        }
    }

    assert!(pulling.await.unwrap_err().is_cancelled());
    // A blocking task may start only now. It fails because the channel is closed, and removes its directory.
    let left = |name: &str| fs::read_dir(store.root().join(name)).unwrap().count();
    store.images.prune(&image::PruneFilter::default(), Vec::new()).await.unwrap();
    crate::support::wait_until("nothing is left", || left("tmp") + left("layers") + left("blobs") == 0);
}
