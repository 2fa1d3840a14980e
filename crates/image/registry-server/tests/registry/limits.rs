//! The limits of uploads.

use std::fs::File;
use std::time::{Duration, SystemTime};

use image_reference::Digest;
use registry_server::Limits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::support::TestRegistry;

#[tokio::test]
async fn blob_above_the_limit_is_refused_and_removed() {
    let registry = TestRegistry::start_with_limits(Limits { blob_bytes_max: 4, ..Limits::default() }).await;
    let (in_requests, streamed) = (registry.start_upload("shop").await, registry.start_upload("shop").await);
    let at_once = format!("/v2/shop/blobs/uploads/?digest={}", Digest::of(b"12345"));

    assert_eq!(registry.send("POST", &at_once, &[], "12345").await.error(), (413, "SIZE_INVALID".into()));
    assert_eq!(registry.send("PATCH", &in_requests, &[], "123").await.status, 202);
    assert_eq!(registry.send("PATCH", &in_requests, &[], "45").await.status, 413);
    let mut client = TcpStream::connect(registry.address).await.unwrap();
    let head = "host: localhost\r\nconnection: close\r\ntransfer-encoding: chunked";
    let request = format!("PATCH {streamed} HTTP/1.1\r\n{head}\r\n\r\n3\r\n123\r\n2\r\n45\r\n0\r\n\r\n");
    client.write_all(request.as_bytes()).await.unwrap();
    let mut reply = String::new();
    client.read_to_string(&mut reply).await.unwrap();

    assert!(reply.starts_with("HTTP/1.1 413"), "{reply}");
    assert_eq!(registry.uploads(), [""; 0]);
    registry.push_blob("shop", b"1234").await;
}

#[tokio::test]
async fn uploads_above_the_limit_are_refused_until_one_is_idle() {
    let registry = TestRegistry::start_with_limits(Limits { uploads_max: 2, ..Limits::default() }).await;
    let (idle, active) = (registry.start_upload("shop").await, registry.start_upload("shop").await);

    let refused = registry.send("POST", "/v2/shop/blobs/uploads/", &[], "").await;
    let earlier = SystemTime::now() - Duration::from_secs(11 * 60);
    File::open(registry.upload_path(&idle)).unwrap().set_modified(earlier).unwrap();
    registry.start_upload("shop").await;

    assert_eq!(refused.error(), (429, "TOOMANYREQUESTS".into()));
    assert_eq!((registry.get(&idle).await.status, registry.get(&active).await.status), (404, 204));
}
