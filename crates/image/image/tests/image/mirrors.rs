//! Pulls of images of Docker Hub through mirrors. A local registry behind a proxy stands in for Docker Hub.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use image::{Auth, ProgressReporter};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::support::certificate::Certificate;
use crate::support::static_registry::StaticRegistry;
use crate::support::{LayerBuilder, PASSWORD_LINE, Registry, RegistryMode, TestStore, docker_archive};

struct Hub {
    registry: Registry,
    proxy: String,
    tunnels: Arc<AtomicUsize>,
}

impl Hub {
    async fn start() -> Self {
        let certificate = Certificate::self_signed("hub", "DNS:registry-1.docker.io");
        let registry = Registry::start(RegistryMode::Tls(&certificate.pem, &certificate.key));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (proxy, tunnels) = (listener.local_addr().unwrap().to_string(), Arc::new(AtomicUsize::new(0)));
        let (address, count) = (registry.address.clone(), Arc::clone(&tunnels));
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                count.fetch_add(1, Ordering::Relaxed);
                let (mut client, mut head) = (BufReader::new(client), String::new());
                while !head.ends_with("\r\n\r\n") && client.read_line(&mut head).await.unwrap() > 0 {}
                assert!(head.starts_with("CONNECT registry-1.docker.io:443 "), "{head}");
                client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
                let mut upstream = TcpStream::connect(&address).await.unwrap();
                tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut upstream).await });
            }
        });
        Self { registry, proxy, tunnels }
    }

    /// Pulls an image into a new store, with the credentials `user:secret`. Returns the content of its file `name`.
    async fn pull(&self, name: &str, mirrors: &[&str]) -> Result<String, String> {
        let store = TestStore::open_with(|config| {
            config.registry.mirrors =
                mirrors.iter().map(|host| format!("http://{host}").parse().unwrap()).collect();
            config.registry.proxies.https = self.proxy.parse().ok();
            config.registry.extra_roots = vec![self.registry.directory.path().join("cert.pem")];
        })
        .await;
        let auth = Auth { username: "user".into(), password: "secret".into(), ..Auth::default() };
        let pulled =
            store.images.pull(&name.parse().unwrap(), Some(&auth), None, &ProgressReporter::none()).await;
        Ok(fs::read_to_string(pulled.map_err(|error| error.error_chain())?.layers[0].join("name")).unwrap())
    }
}

fn push(registry: &Registry, name: &str, content: &str) {
    let layer = LayerBuilder::new().file("name", content.as_bytes()).tar();
    registry.push(&docker_archive(&[(&["web:1"], &[layer])]), name, &["--dest-creds", "user:secret"]);
}

#[tokio::test]
async fn first_mirror_with_the_image_serves_it_without_the_origin() {
    let (hub, empty, mirror) =
        (Hub::start().await, Registry::start(RegistryMode::Plain), Registry::start(RegistryMode::Plain));
    push(&mirror, "library/web:1", "mirror");
    let web_server = StaticRegistry::start().await;
    web_server.put("1", b"<html>");
    let mirrors = ["127.0.0.1:1", &web_server.address.to_string(), &empty.address, &mirror.address];

    let content = hub.pull("web:1", &mirrors).await.unwrap();
    let of_other_registry = hub.pull(&format!("{}/library/web:1", empty.address), &mirrors).await;

    assert_eq!((content.as_str(), hub.tunnels.load(Ordering::Relaxed)), ("mirror", 0));
    assert!(of_other_registry.unwrap_err().contains("not found"));
}

#[tokio::test]
async fn mirror_gets_no_credentials_and_the_origin_is_the_last_source() {
    let (hub, mirror) = (Hub::start().await, Registry::start(RegistryMode::Password(PASSWORD_LINE)));
    push(&hub.registry, "library/web:1", "origin");
    push(&mirror, "library/web:1", "only for those with the password");

    let content = hub.pull("web:1", &[&mirror.address]).await.unwrap();
    let error = hub.pull("web:2", &[&mirror.address]).await.unwrap_err();

    assert_eq!(content, "origin");
    assert!(error.starts_with("manifest for web:2 not found"), "{error}");
}

#[tokio::test]
async fn layer_that_is_damaged_on_the_mirror_comes_from_the_origin() {
    let (hub, mirror) = (Hub::start().await, Registry::start(RegistryMode::Plain));
    push(&hub.registry, "library/web:1", "same");
    push(&mirror, "library/web:1", "same");
    let manifest: serde_json::Value = serde_json::from_str(&mirror.get_manifest("library/web", "1")).unwrap();
    fs::write(mirror.blob(manifest["layers"][0]["digest"].as_str().unwrap()), "damaged").unwrap();

    assert_eq!(hub.pull("web:1", &[&mirror.address]).await.unwrap(), "same");
}
