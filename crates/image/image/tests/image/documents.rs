//! The exact bytes of written documents. They determine IDs and digests, which must not depend on the release.

use std::collections::BTreeMap;
use std::io::Read;

use image::{Digest, HistoryEntry, ImageConfig, ImageContent, Platform};
use serde_json::json;

use crate::support::{LayerBuilder, TestStore, host_architecture, tar_of};

/// Container defaults with all fields, including those of Docker.
const DEFAULTS: &str = concat!(
    r#"{"Cmd":["a","b"],"Entrypoint":[],"Env":["Z=1","A=<ä>"],"ExposedPorts":{"443/tcp":{},"53/udp":{},"80/tcp":{}},"#,
    r#""Healthcheck":{"Interval":5,"Retries":0,"StartInterval":0,"StartPeriod":0,"Test":["NONE"],"Timeout":0},"#,
    r#""Labels":{"B":"","a":"1","b":"2","c":"3","d":"4","e":"5"},"OnBuild":["RUN x"],"Shell":["bash","-c"],"#,
    r#""StopSignal":"SIGQUIT","User":"7:8","Volumes":{"/a":{},"/b":{},"/c":{}},"WorkingDir":"/srv"}"#,
);

#[test]
fn configuration_with_all_fields_has_fixed_bytes() {
    let layer = Digest::of(b"layer");
    let [created, created_by, author, comment] = ["t", "RUN x", "a", "c"].map(str::to_owned);
    let content = ImageContent {
        platform: "linux/arm/v7".parse().unwrap(),
        created: created.clone(),
        author: author.clone(),
        comment: comment.clone(),
        config: serde_json::from_str(DEFAULTS).unwrap(),
        diff_ids: vec![layer],
        history: vec![
            HistoryEntry::default(),
            HistoryEntry { created, created_by, author, comment, empty_layer: true },
        ],
    };

    let expected = concat!(
        r#"{"architecture":"arm","author":"a","comment":"c","config":DEFAULTS,"created":"t","history":[{"created":""},"#,
        r#"{"author":"a","comment":"c","created":"t","created_by":"RUN x","empty_layer":true}],"os":"linux","#,
        r#""rootfs":{"diff_ids":["LAYER"],"type":"layers"},"variant":"v7"}"#,
    );
    let expected = expected.replace("DEFAULTS", DEFAULTS).replace("LAYER", &layer.to_string());
    assert_eq!(String::from_utf8(content.encode()).unwrap(), expected);
}

#[test]
fn empty_configuration_has_fixed_bytes_on_any_architecture() {
    for architecture in ["amd64", "armbe", "future", ""] {
        let content = ImageContent {
            platform: Platform {
                os: String::new(),
                architecture: architecture.into(),
                variant: Some(String::new()),
            },
            created: String::new(),
            author: String::new(),
            comment: String::new(),
            config: ImageConfig::default(),
            diff_ids: Vec::new(),
            history: Vec::new(),
        };

        let rest =
            r#""config":{},"created":"","history":[],"os":"","rootfs":{"diff_ids":[],"type":"layers"}"#;
        assert_eq!(
            String::from_utf8(content.encode()).unwrap(),
            format!(r#"{{"architecture":"{architecture}",{rest}}}"#)
        );
    }
}

/// Saves an image, and returns the files of the archive.
async fn saved_files(store: &TestStore, name: &str) -> BTreeMap<String, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    store.images.save(&[name.to_owned()], tokio::fs::File::from(file.reopen().unwrap())).await.unwrap();
    let mut files = BTreeMap::new();
    for entry in tar::Archive::new(file).entries().unwrap() {
        let (mut entry, mut text) = (entry.unwrap(), String::new());
        entry.read_to_string(&mut text).unwrap();
        files.insert(entry.path().unwrap().display().to_string(), text);
    }
    files
}

#[tokio::test]
async fn saved_image_has_fixed_documents_and_keeps_unknown_fields() {
    let (store, layer) = (TestStore::open().await, LayerBuilder::new().file("a", b"a").tar());
    let config = json!({
        "architecture": host_architecture(),
        "os": "linux",
        "config": { "ArgsEscaped": true, "Unknown": 1 },
        "rootfs": { "diff_ids": [Digest::of(&layer)] },
        "unknown": [],
    });
    let config = format!("{config:#}");
    let list = br#"[{"Config":"config","RepoTags":["web:1"],"Layers":["layer"]}]"#;
    let archive = [("config", config.as_bytes()), ("layer", &layer), ("manifest.json", list)];
    store.load(tar_of(&archive.map(|(name, bytes)| (name.to_owned(), bytes.to_vec())))).await.unwrap();

    let files = saved_files(&store, "web:1").await;

    let fields = |kind: &str, bytes: &[u8]| {
        let (digest, size) = (Digest::of(bytes), bytes.len());
        format!(r#""digest":"{digest}","mediaType":"application/vnd.oci.image.{kind}","size":{size}"#)
    };
    let manifest = concat!(
        r#"{"config":{CONFIG},"layers":[{LAYER}],"#,
        r#""mediaType":"application/vnd.oci.image.manifest.v1+json","schemaVersion":2}"#,
    )
    .replace("CONFIG", &fields("config.v1+json", config.as_bytes()))
    .replace("LAYER", &fields("layer.v1.tar", &layer));
    let index = concat!(
        r#"{"manifests":[{"annotations":{"io.containerd.image.name":"docker.io/library/web:1","#,
        r#""org.opencontainers.image.ref.name":"1"},MANIFEST}],"#,
        r#""mediaType":"application/vnd.oci.image.index.v1+json","schemaVersion":2}"#,
    );
    assert_eq!(
        files["index.json"],
        index.replace("MANIFEST", &fields("manifest.v1+json", manifest.as_bytes()))
    );
    assert_eq!(files["oci-layout"], r#"{"imageLayoutVersion":"1.0.0"}"#);
    for blob in [config, manifest] {
        assert_eq!(files[&format!("blobs/sha256/{}", Digest::of(blob.as_bytes()).hex())], blob);
    }
}
