//! The daemon's client, while another registry has the port of the daemon's own.

use std::sync::Arc;

use bytes::Bytes;
use registry_client::{Access, Config, LocalRegistry, Repository};
use registry_server::{Connection, Listener, Refusal, WriteGuard, serve};
use tokio::net::UnixListener;

use crate::support::TestRegistry;

#[tokio::test]
async fn program_on_the_port_gets_only_the_repositories_that_the_daemon_lacks() {
    let (own, other) = (TestRegistry::start().await, TestRegistry::start().await);
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("registry.sock");
    let listener = Listener::Unix(UnixListener::bind(&socket).unwrap());
    let serving = tokio::spawn(serve(listener, own.registry.clone(), own.stop.subscribe()));
    let bank = own.push_image("bank", "1", b"bank").await;
    let shop = other.push_image("shop", "1", b"shop").await;
    for tag in ["1", "2"] {
        other.push_image("bank", tag, b"shop").await;
    }
    let config = Config {
        certificate_directories: Vec::new(),
        download_attempts_max: 1,
        local_registry: Some(LocalRegistry { port: other.address.port(), socket, is_port_read_only: false }),
        ..Config::default()
    };
    let connect = async |name: &str, access| {
        Repository::connect(&format!("{}/{name}", other.address).parse().unwrap(), access, None, &config)
            .await
    };
    let resolve = async |name: &str| {
        let repository = connect(name, Access::Pull).await.ok()?;
        repository.get_manifest(None).await.ok().map(|(_, digest)| digest)
    };

    let pushing = connect("bank:2", Access::Push).await.unwrap();
    let pushed = pushing.upload_blob(&Bytes::from_static(b"new")).await.unwrap().digest;

    assert_eq!((own.blob_path(pushed).exists(), other.blob_path(pushed).exists()), (true, false));
    assert_eq!(resolve("bank:1").await, Some(bank));
    assert_eq!(resolve("bank:2").await, None);
    assert_eq!(resolve("shop:1").await, Some(shop));
    own.stop.send_replace(true);
    serving.await.unwrap();
    assert_eq!(resolve("bank:1").await, None, "the port is no substitute for a registry that fails");
}

struct NoWriters;

#[async_trait::async_trait]
impl WriteGuard for NoWriters {
    async fn check(&self, _connection: Connection) -> Result<(), Refusal> {
        Err("read-only".into())
    }
}

#[tokio::test]
async fn only_the_daemon_writes_if_the_port_is_read_only() {
    let own = TestRegistry::start_with(|registry| registry.with_write_guard(Arc::new(NoWriters))).await;
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("registry.sock");
    let listener = Listener::Unix(UnixListener::bind(&socket).unwrap());
    tokio::spawn(serve(listener, own.registry.clone(), own.stop.subscribe()));
    let config = Config {
        certificate_directories: Vec::new(),
        local_registry: Some(LocalRegistry { port: own.address.port(), socket, is_port_read_only: true }),
        ..Config::default()
    };
    let name = format!("{}/shop:1", own.address).parse().unwrap();

    let repository = Repository::connect(&name, Access::Push, None, &config).await.unwrap();
    let digest = repository.upload_blob(&Bytes::from_static(b"new")).await.unwrap().digest;

    let blob = format!("/v2/shop/blobs/{digest}");
    for (method, path) in
        [("POST", "/v2/shop/blobs/uploads/"), ("PUT", "/v2/shop/manifests/1"), ("DELETE", blob.as_str())]
    {
        assert_eq!(own.send(method, path, &[], "").await.status, 403, "{method}");
    }
    assert_eq!(own.get(&blob).await.status, 200);
}
