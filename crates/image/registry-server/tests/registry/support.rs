//! A registry on a free port with its files in a temporary directory, and an HTTP client for it.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use image_reference::Digest;
use registry_client::manifest::OCI_MANIFEST;
use registry_server::{BlobStore, FileTags, Limits, Listener, NoPeers, Peers, Registry, serve};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// A test that waits longer has failed.
pub const DEADLINE: Duration = Duration::from_secs(60);

pub struct TestRegistry {
    pub address: SocketAddr,
    pub registry: Registry,
    pub tags: Arc<FileTags>,
    directory: TempDir,
    pub stop: watch::Sender<bool>,
    serving: JoinHandle<()>,
    client: Client<HttpConnector, Full<Bytes>>,
}

impl TestRegistry {
    pub async fn start() -> Self {
        Self::start_in(tempfile::tempdir().unwrap(), Arc::new(NoPeers), |registry| registry).await
    }

    pub async fn start_with_peers(peers: Arc<dyn Peers>) -> Self {
        Self::start_in(tempfile::tempdir().unwrap(), peers, |registry| registry).await
    }

    pub async fn start_with_limits(limits: Limits) -> Self {
        Self::start_with(|registry| registry.with_limits(limits)).await
    }

    pub async fn start_with(configure: impl FnOnce(Registry) -> Registry) -> Self {
        Self::start_in(tempfile::tempdir().unwrap(), Arc::new(NoPeers), configure).await
    }

    async fn start_in(
        directory: TempDir,
        peers: Arc<dyn Peers>,
        configure: impl FnOnce(Registry) -> Registry,
    ) -> Self {
        let blobs = BlobStore::open(directory.path()).await.unwrap();
        let tags = Arc::new(FileTags::open(&directory.path().join("tags.json")).await.unwrap());
        let registry = configure(Registry::new(blobs, tags.clone(), peers));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (stop, stopped) = watch::channel(false);
        let serving = tokio::spawn(serve(Listener::Tcp(listener), registry.clone(), stopped));
        let client = Client::builder(TokioExecutor::new()).build_http();
        Self { address, registry, tags, directory, stop, serving, client }
    }

    /// Stops the server, and starts another one with the same files.
    pub async fn restart(self) -> Self {
        self.stop.send_replace(true);
        self.serving.await.unwrap();
        drop(self.registry);
        Self::start_in(self.directory, Arc::new(NoPeers), |registry| registry).await
    }

    pub async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> Reply {
        let mut request = Request::builder().method(method).uri(format!("http://{}{path}", self.address));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = self.client.request(request.body(Full::new(body.into())).unwrap()).await.unwrap();
        let (parts, body) = response.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        Reply { status: parts.status.as_u16(), headers: parts.headers, body }
    }

    pub async fn get(&self, path: &str) -> Reply {
        self.send("GET", path, &[], "").await
    }

    /// Reads a body. The connection may be closed before its end, and even before the headers.
    pub async fn try_get(&self, path: &str) -> Result<Bytes, Box<dyn std::error::Error>> {
        let uri = format!("http://{}{path}", self.address).parse().unwrap();
        let response = self.client.get(uri).await?;
        Ok(response.into_body().collect().await?.to_bytes())
    }

    /// Pushes a blob in one request.
    pub async fn push_blob(&self, repository: &str, content: &[u8]) -> Digest {
        let digest = Digest::of(content);
        let path = format!("/v2/{repository}/blobs/uploads/?digest={digest}");
        let reply = self.send("POST", &path, &[], content.to_vec()).await;
        assert_eq!(reply.status, 201, "{reply:?}");
        digest
    }

    /// Starts an upload, and returns its location.
    pub async fn start_upload(&self, repository: &str) -> String {
        let reply = self.send("POST", &format!("/v2/{repository}/blobs/uploads/"), &[], "").await;
        assert_eq!((reply.status, reply.header("range")), (202, "0-0"), "{reply:?}");
        reply.header("location").to_owned()
    }

    /// Pushes an image with one layer, and returns the digest of its manifest.
    pub async fn push_image(&self, repository: &str, tag: &str, layer: &[u8]) -> Digest {
        self.push_blob(repository, layer).await;
        self.push_blob(repository, b"{}").await;
        self.put_manifest(repository, tag, &image_of(layer)).await
    }

    pub async fn put_manifest(&self, repository: &str, reference: &str, manifest: &Value) -> Digest {
        let bytes = manifest.to_string();
        let media_type = manifest["mediaType"].as_str().unwrap();
        let path = format!("/v2/{repository}/manifests/{reference}");
        let reply = self.send("PUT", &path, &[("content-type", media_type)], bytes.clone()).await;
        assert_eq!(reply.status, 201, "{reply:?}");
        let digest = Digest::of(bytes.as_bytes());
        assert_eq!(reply.header("docker-content-digest"), digest.to_string());
        digest
    }

    pub fn blob_path(&self, digest: Digest) -> PathBuf {
        self.directory.path().join("blobs/sha256").join(digest.hex())
    }

    /// Returns the path of the file of an upload.
    pub fn upload_path(&self, location: &str) -> PathBuf {
        self.directory.path().join("uploads").join(location.rsplit('/').next().unwrap())
    }

    /// Returns the names of the complete blobs.
    pub fn blobs(&self) -> Vec<String> {
        names(&self.directory.path().join("blobs/sha256"))
    }

    /// Returns the names of the uploads in progress.
    pub fn uploads(&self) -> Vec<String> {
        names(&self.directory.path().join("uploads"))
    }
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let mut names: Vec<String> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Reply {
    /// Returns a header, or an empty text.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap()
    }

    /// Returns the status and the code of the first error.
    pub fn error(&self) -> (u16, String) {
        (self.status, self.json()["errors"][0]["code"].as_str().unwrap().to_owned())
    }
}

/// Returns the manifest of an image with the configuration `{}`.
pub fn image_of(layer: &[u8]) -> Value {
    let descriptor = |media_type: &str, content: &[u8]| json!({ "mediaType": media_type, "digest": Digest::of(content), "size": content.len() });
    json!({
        "schemaVersion": 2,
        "mediaType": OCI_MANIFEST,
        "config": descriptor("application/vnd.oci.image.config.v1+json", b"{}"),
        "layers": [descriptor("application/vnd.oci.image.layer.v1.tar", layer)],
    })
}

/// Sends the headers of a request for `size_bytes`, but only a part of its body.
pub async fn send_part(registry: &TestRegistry, request: &str, size_bytes: usize, part: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(registry.address).await.unwrap();
    let head = format!("{request} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {size_bytes}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(part).await.unwrap();
    stream
}

/// Waits until a condition is true.
pub async fn wait_until(condition: impl Fn() -> bool) {
    let polling = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(DEADLINE, polling).await.expect("the condition becomes true in time");
}

/// Returns content without repetitions.
pub fn content(size_bytes: usize) -> Vec<u8> {
    (0..size_bytes as u32).map(|number| (number.wrapping_mul(2_654_435_761) >> 24) as u8).collect()
}
