//! Push and pull with Drover's own client.

use std::net::SocketAddr;

use bytes::Bytes;
use registry_client::manifest::{Descriptor, OCI_MANIFEST};
use registry_client::{Access, Config, Reference, Repository};

use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};

use crate::support::{TestRegistry, content, image_of};

async fn connect(address: SocketAddr, name: &str, access: Access) -> Repository {
    let name: Reference = format!("{address}/{name}").parse().unwrap();
    let config = Config { certificate_directories: Vec::new(), ..Config::default() };
    Repository::connect(&name, access, None, &config).await.unwrap()
}

#[tokio::test]
async fn pushed_image_is_pulled() {
    let registry = TestRegistry::start().await;
    let layer = Bytes::from(content(3_000_000));

    let repository = connect(registry.address, "team/shop:1", Access::Push).await;
    let blob = repository.upload_blob(&layer).await.unwrap();
    assert!(repository.has_blob(blob.digest).await.unwrap());
    repository.upload_blob(&Bytes::from_static(b"{}")).await.unwrap();
    let manifest = image_of(&layer).to_string();
    let digest = repository.put_manifest(OCI_MANIFEST, manifest.as_bytes()).await.unwrap();

    let repository = connect(registry.address, "team/shop:1", Access::Pull).await;
    assert_eq!(repository.get_manifest(None).await.unwrap(), (Bytes::from(manifest), digest));
    let descriptor = Descriptor::new("layer", blob.digest, blob.size_bytes);
    assert!(repository.get_small_blob(&descriptor).await.unwrap() == layer);
}

#[tokio::test]
async fn layer_is_mounted_from_another_repository() {
    let registry = TestRegistry::start().await;
    let digest = registry.push_blob("base", b"layer").await;
    let repository = connect(registry.address, "shop:1", Access::Push).await;

    assert!(repository.mount_blob(digest, "base").await.unwrap());
    assert!(!repository.mount_blob(registry_client::Digest::of(b"unknown"), "base").await.unwrap());

    assert_eq!(registry.uploads(), [""; 0]);
}

/// Starts a proxy that closes each connection after the client has sent `bytes_max`.
async fn start_interrupting_proxy(registry: SocketAddr, bytes_max: u64) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (mut client, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut server = TcpStream::connect(registry).await.unwrap();
                let (from_client, mut to_client) = client.split();
                let (mut from_server, mut to_server) = server.split();
                let mut from_client = from_client.take(bytes_max);
                tokio::select! {
                    _ = tokio::io::copy(&mut from_client, &mut to_server) => {}
                    _ = tokio::io::copy(&mut from_server, &mut to_client) => {}
                }
            });
        }
    });
    address
}

#[tokio::test]
async fn interrupted_push_continues() {
    let registry = TestRegistry::start().await;
    let layer = Bytes::from(content(3_000_000));
    let proxy = start_interrupting_proxy(registry.address, 1_300_000).await;

    let repository = connect(proxy, "shop:1", Access::Push).await;
    let blob = repository.upload_blob(&layer).await.unwrap();

    assert!(registry.get(&format!("/v2/shop/blobs/{}", blob.digest)).await.body == layer);
    assert_eq!(registry.uploads(), [""; 0]);
}
