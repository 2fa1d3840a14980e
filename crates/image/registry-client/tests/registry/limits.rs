//! Registries whose responses exceed the limits of a pull.

use std::future::ready;

use hyper::body::Bytes;
use registry_client::manifest::Descriptor;
use registry_client::{Access, Config, Digest, Repository};

use crate::fake::{FakeRegistry, respond};

async fn connect(fake: &FakeRegistry) -> Repository {
    let config = Config { download_attempts_max: 1, ..FakeRegistry::config() };
    Repository::connect(&fake.name("web:1"), Access::Pull, None, &config).await.unwrap()
}

#[tokio::test]
async fn manifest_or_configuration_above_8_mib_is_refused() {
    let content = Bytes::from(vec![b' '; (8 << 20) + 1]);
    let descriptor = Descriptor::new("config", Digest::of(&content), content.len() as u64);
    let fake = FakeRegistry::start(move |request| {
        ready(respond(200, &[], if request.uri().path() == "/v2/" { Bytes::new() } else { content.clone() }))
    })
    .await;
    let repository = connect(&fake).await;

    let manifest = repository.get_manifest(None).await.map(drop).unwrap_err();
    let configuration = repository.get_small_blob(&descriptor).await.map(drop).unwrap_err();

    assert!(manifest.to_string().contains("longer than 8388608 bytes"), "{manifest}");
    assert!(configuration.to_string().contains("longer than 8 MiB"), "{configuration}");
}

#[tokio::test]
async fn endless_list_of_tags_fails_after_1000_pages() {
    let next = [("link", r#"</v2/web/tags/list?last=a>; rel="next""#)];
    let fake = FakeRegistry::start(move |_| ready(respond(200, &next, r#"{"tags":["a"]}"#))).await;

    let error = connect(&fake).await.list_tags().await.unwrap_err();

    assert!(error.to_string().contains("more than 1000 pages"), "{error}");
    assert_eq!(fake.requests().iter().filter(|request| request.contains("/tags/list")).count(), 1000);
}
