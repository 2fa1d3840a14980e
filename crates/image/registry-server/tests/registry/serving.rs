//! The shutdown of the server.

use image_reference::Digest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::{TestRegistry, send_part, wait_until};

#[tokio::test]
async fn request_in_progress_finishes_at_shutdown() {
    let registry = TestRegistry::start().await;
    let request = format!("POST /v2/shop/blobs/uploads/?digest={}", Digest::of(b"content"));
    let mut client = send_part(&registry, &request, 7, b"cont").await;
    wait_until(|| !registry.uploads().is_empty()).await;

    registry.stop.send_replace(true);
    wait_until(|| std::net::TcpStream::connect(registry.address).is_err()).await;
    client.write_all(b"ent").await.unwrap();

    let mut reply = String::new();
    client.read_to_string(&mut reply).await.unwrap();
    assert!(reply.starts_with("HTTP/1.1 201"), "{reply}");
    assert_eq!(registry.blobs(), [Digest::of(b"content").hex()]);
}
