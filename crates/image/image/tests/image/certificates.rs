//! TLS with Debian's docker-registry, and certificates that `openssl` has made.

use std::fs;
use std::path::{Path, PathBuf};

use image::ProgressReporter;

use crate::support::certificate::Certificate;
use crate::support::{LayerBuilder, Registry, RegistryMode, TestStore, docker_archive};

fn push_sample(registry: &Registry, arguments: &[&str]) {
    let layer = LayerBuilder::new().file("name", b"tls").tar();
    registry.push(&docker_archive(&[(&["web:1"], &[layer])]), "web:1", arguments);
}

/// Pulls into a new store that has the directories `docker` and `drover` below `certs` for certificates.
async fn pull(address: &str, certs: &Path, insecure: &[&str]) -> Result<(), String> {
    let store = TestStore::open_with(|config| {
        config.registry.certificate_directories = vec![certs.join("docker"), certs.join("drover")];
        config.registry.insecure_registries = insecure.iter().map(|entry| entry.parse().unwrap()).collect();
    })
    .await;
    let name = format!("{address}/web:1").parse().unwrap();
    let pulled = store.images.pull(&name, None, None, &ProgressReporter::none()).await;
    pulled.map(drop).map_err(|error| error.error_chain())
}

fn directory_for(registry: &Registry, certs: &Path) -> PathBuf {
    let directory = certs.join(&registry.address);
    fs::create_dir_all(&directory).unwrap();
    directory
}

#[tokio::test]
async fn self_signed_certificate_is_trusted_in_either_directory_or_if_the_registry_is_insecure() {
    let server = Certificate::self_signed("server", "IP:127.0.0.1");
    let registry = Registry::start(RegistryMode::Tls(&server.pem, &server.key));
    push_sample(&registry, &[]);
    let (address, empty) = (&registry.address, tempfile::tempdir().unwrap());

    let error = pull(address, empty.path(), &["10.0.0.0/8", "127.0.0.1:1"]).await.unwrap_err();

    assert!(error.contains("certificate that is not trusted"), "{error}");
    for name in ["docker", "drover"] {
        let certs = tempfile::tempdir().unwrap();
        fs::write(directory_for(&registry, &certs.path().join(name)).join("ca.crt"), &server.pem).unwrap();
        pull(address, certs.path(), &[]).await.unwrap();
    }
    pull(address, empty.path(), &[address]).await.unwrap();
    pull(address, empty.path(), &["127.0.0.0/8"]).await.unwrap();
    pull(&address.replace("127.0.0.1", "localhost"), empty.path(), &["127.0.0.0/8"]).await.unwrap();
}

#[tokio::test]
async fn client_certificate_of_the_authority_that_the_registry_names_is_sent() {
    let server = Certificate::self_signed("server", "IP:127.0.0.1");
    let (authority, other) =
        (Certificate::self_signed("ca", "DNS:ca"), Certificate::self_signed("other", "DNS:other"));
    let client = authority.issue("client");
    let registry = Registry::start(RegistryMode::MutualTls(&server.pem, &server.key, &authority.pem));
    let certs = tempfile::tempdir().unwrap();
    let directory = directory_for(&registry, &certs.path().join("docker"));
    let write = |name: &str, text: &str| fs::write(directory.join(name), text).unwrap();
    let pull = || pull(&registry.address, certs.path(), &[]);
    write("ca.crt", &server.pem);

    let without = pull().await.unwrap_err();
    write("client.cert", &client.pem);
    let without_key = pull().await.unwrap_err();
    write("client.key", &other.key);
    let wrong_key = pull().await.unwrap_err();
    write("client.key", &client.key);
    push_sample(&registry, &["--dest-cert-dir", directory.to_str().unwrap()]);
    write("another.cert", &other.pem);
    write("another.key", &other.key);

    pull().await.unwrap();
    assert!(without.contains("requires a client certificate"), "{without}");
    assert!(without_key.contains("client.cert: its key is missing"), "{without_key}");
    assert!(wrong_key.contains("client.key: it is not the key of"), "{wrong_key}");
}
