//! The less common indexes, manifests and digests that the OCI image specification permits.

use std::fs;

use image::{Digest, Image, Platform, ProgressReporter, Reference};
use serde_json::{Value, json};

use crate::support::static_registry::StaticRegistry;
use crate::support::{LayerBuilder, TestStore, config_of, gzip, host_architecture, tar_of};

const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

fn add(registry: &StaticRegistry, media_type: &str, content: &[u8]) -> Value {
    registry.add(media_type, Digest::of(content), content)
}

fn layer(name: &str) -> Vec<u8> {
    LayerBuilder::new().file("name", name.as_bytes()).tar()
}

fn manifest(config: Value, layers: &[Value]) -> Vec<u8> {
    json!({ "schemaVersion": 2, "config": config, "layers": layers }).to_string().into_bytes()
}

fn index(entries: &[Value]) -> Vec<u8> {
    json!({ "schemaVersion": 2, "manifests": entries }).to_string().into_bytes()
}

/// Adds an image whose file `name` has its architecture. Returns its descriptor, without a platform.
fn add_image(registry: &StaticRegistry, architecture: &str) -> Value {
    let config = add(registry, CONFIG, &config_of(&[layer(architecture)], architecture));
    add(registry, MANIFEST, &manifest(config, &[add(registry, LAYER, &gzip(&layer(architecture)))]))
}

fn with_platform(mut entry: Value, architecture: &str) -> Value {
    entry["platform"] = json!({ "os": "linux", "architecture": architecture });
    entry
}

fn name(registry: &StaticRegistry) -> Reference {
    format!("{}/web:1", registry.address).parse().unwrap()
}

async fn pull(store: &TestStore, name: &Reference) -> Result<Image, String> {
    store.images.pull(name, None, None, &ProgressReporter::none()).await.map_err(|error| error.error_chain())
}

fn name_file(image: &Image) -> String {
    fs::read_to_string(image.layers[0].join("name")).unwrap()
}

#[tokio::test]
async fn every_form_of_an_index_is_pulled_loaded_and_described() {
    let registry = StaticRegistry::start().await;
    let native = host_architecture();
    let compatible = if native == "amd64" { "386" } else { "arm" };
    let [own, narrow, foreign] = [native, compatible, "s390x"].map(|name| add_image(&registry, name));
    let labeled = with_platform(narrow.clone(), compatible);
    let inner = add(&registry, INDEX, &index(&[with_platform(own.clone(), native)]));
    let artifact = manifest(add(&registry, "application/vnd.oci.empty.v1+json", b"{}"), &[]);
    let others = [
        add(&registry, MANIFEST, &artifact),
        with_platform(add(&registry, "application/xml", b"<a/>"), native),
        json!({ "mediaType": MANIFEST, "digest": "multihash+base58:Qm", "size": 1 }),
    ];

    for (entries, expected, platforms) in [
        (vec![foreign, own.clone()], native, vec!["s390x", native]),
        (vec![labeled.clone()], compatible, vec![compatible]),
        (vec![narrow], compatible, vec![compatible]),
        (vec![labeled, add(&registry, INDEX, &index(&[inner]))], native, vec![compatible, native]),
        ([&others[..], &[own]].concat(), native, vec![native]),
    ] {
        let (pulling, loading) = (TestStore::open().await, TestStore::open().await);
        registry.put("1", &index(&entries));
        let top = index(&[add(&registry, INDEX, &index(&entries))]);
        let layout = tar_of(&[registry.blob_files(), vec![("index.json".to_owned(), top)]].concat());

        let described = pulling.images.inspect_distribution(&name(&registry), None).await.unwrap();
        let pulled = pull(&pulling, &name(&registry)).await.unwrap();
        let loaded = loading.load(layout).await.unwrap();

        assert_eq!(name_file(&pulled), expected, "{entries:?}");
        assert_eq!(loaded[0].id, pulled.id, "{entries:?}");
        let architecture = |platform: &Platform| platform.architecture.clone();
        assert_eq!(described.platforms.iter().map(architecture).collect::<Vec<_>>(), platforms);
    }
}

#[tokio::test]
async fn artifact_is_named_as_such() {
    let (registry, store) = (StaticRegistry::start().await, TestStore::open().await);
    registry.put("1", &manifest(add(&registry, "application/vnd.cncf.helm.config.v1+json", b"{}"), &[]));

    let error = pull(&store, &name(&registry)).await.unwrap_err();

    assert!(
        error.contains("not a container image, but an artifact of the type application/vnd.cncf"),
        "{error}"
    );
}

#[tokio::test]
async fn non_distributable_layer_comes_from_its_urls_and_unknown_layers_are_ignored() {
    let (registry, vendor) = (StaticRegistry::start().await, StaticRegistry::start().await);
    let (store, content) = (TestStore::open().await, gzip(&layer("vendor")));
    let media_type = "application/vnd.oci.image.layer.nondistributable.v1.tar+gzip";
    let mut external = add(&vendor, media_type, &content);
    vendor.put("changed", &gzip(&layer("change")));
    vendor.put("right", &content);
    external["urls"] =
        ["missing", "changed", "right"].map(|file| format!("http://{}/{file}", vendor.address)).into();
    let config = add(&registry, CONFIG, &config_of(&[layer("vendor")], host_architecture()));
    registry.put("1", &manifest(config, &[add(&registry, "text/plain", b"license"), external]));

    let image = pull(&store, &name(&registry)).await.unwrap();

    assert_eq!(name_file(&image), "vendor");
    store.assert_clean(1);
}

#[tokio::test]
async fn image_with_sha512_digests_is_verified_stored_and_exported() {
    let (registry, store) = (StaticRegistry::start().await, TestStore::open().await);
    let algorithm: Digest = format!("sha512:{}", "0".repeat(128)).parse().unwrap();
    let add =
        |media_type: &str, content: &[u8]| registry.add(media_type, algorithm.recompute(content), content);
    let diff_id = algorithm.recompute(&layer("wide"));
    let config =
        json!({ "os": "linux", "architecture": host_architecture(), "rootfs": { "diff_ids": [diff_id] } });
    let (config, blob) = (config.to_string().into_bytes(), gzip(&layer("wide")));
    let top = index(&[add(MANIFEST, &manifest(add(CONFIG, &config), &[add(LAYER, &blob)]))]);
    add(INDEX, &top);
    let pinned: image::Reference =
        format!("{}@{}", name(&registry), algorithm.recompute(&top)).parse().unwrap();

    // The time in the gzip header differs, which only the digest of the blob shows.
    registry.put(&algorithm.recompute(&blob).to_string(), &[&blob[..4], &[1], &blob[5..]].concat());
    let error = pull(&store, &pinned).await.unwrap_err();
    add(LAYER, &blob);
    let image = pull(&store, &pinned).await.unwrap();

    assert!(error.contains("does not match its digest sha512:"), "{error}");
    assert_eq!((image.id, &image.diff_ids), (Digest::of(&config), &vec![diff_id]));
    assert!(store.images.inventory().digests.iter().all(Digest::is_sha256), "other nodes know no others");
    let store = store.reopen().await;
    assert_eq!(name_file(&store.images.find(&pinned.to_string()).unwrap()), "wide");
    let (other, file) = (TestStore::open().await, store.directory.path().join("saved.tar"));
    store.images.save(&[image.id.to_string()], tokio::fs::File::create(&file).await.unwrap()).await.unwrap();
    assert_eq!(other.load(fs::read(&file).unwrap()).await.unwrap()[0].id, image.id);
}
