//! A registry that serves content from memory, for the documents that docker-registry does not accept.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use image::Digest;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

/// Serves content by the last part of the path, over plain HTTP.
pub struct StaticRegistry {
    pub address: SocketAddr,
    content: Arc<Mutex<BTreeMap<String, Vec<u8>>>>,
}

impl StaticRegistry {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let content = Arc::new(Mutex::new(BTreeMap::from([(String::new(), Vec::new())])));
        let registry = Self { address: listener.local_addr().unwrap(), content: Arc::clone(&content) };
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let mut stream = BufReader::new(stream);
                // Anything else is a TLS handshake.
                if !stream.fill_buf().await.is_ok_and(|start| start.starts_with(b"G")) {
                    continue;
                }
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n")
                    && stream.read_line(&mut head).await.is_ok_and(|count| count > 0)
                {}
                let name =
                    head.split(' ').nth(1).and_then(|path| path.rsplit('/').next()).unwrap_or_default();
                let body = content.lock().unwrap().get(name).cloned();
                let (status, body) = body.map_or((404, Vec::new()), |body| (200, body));
                let head = format!(
                    "HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
                    body.len()
                );
                let _closed = stream.write_all(&[head.as_bytes(), &body].concat()).await;
            }
        });
        registry
    }

    /// Serves content under a tag or file name.
    pub fn put(&self, name: &str, content: &[u8]) {
        self.content.lock().unwrap().insert(name.to_owned(), content.to_vec());
    }

    /// Serves content under a digest, and returns its descriptor.
    pub fn add(&self, media_type: &str, digest: Digest, content: &[u8]) -> Value {
        self.put(&digest.to_string(), content);
        json!({ "mediaType": media_type, "digest": digest, "size": content.len() })
    }

    /// Returns all content that has a digest as the files of an OCI image layout.
    pub fn blob_files(&self) -> Vec<(String, Vec<u8>)> {
        let content = self.content.lock().unwrap();
        let blobs = content.iter().filter(|(name, _)| name.contains(':'));
        blobs.map(|(name, bytes)| (format!("blobs/{}", name.replace(':', "/")), bytes.clone())).collect()
    }
}
