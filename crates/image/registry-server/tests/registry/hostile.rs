//! Names, paths and headers that must not reach the file system, or exhaust memory.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::support::TestRegistry;

/// Sends a request as it is, without the normalization of HTTP clients. Returns the status.
async fn send_raw(registry: &TestRegistry, request: &str) -> String {
    let mut stream = TcpStream::connect(registry.address).await.unwrap();
    // The server may respond before it has read everything.
    let _ = stream.write_all(request.as_bytes()).await;
    let mut reply = vec![0; 12];
    stream.read_exact(&mut reply).await.unwrap();
    String::from_utf8(reply).unwrap().split_off(9)
}

#[tokio::test]
async fn paths_never_leave_the_store() {
    let registry = TestRegistry::start().await;
    let location = registry.start_upload("shop").await;
    let id = location.rsplit('/').next().unwrap();

    for (method, path, status) in [
        ("GET", "/v2/../../etc/manifests/passwd", "400"),
        ("GET", "/v2/shop/blobs/../../tags.json", "404"),
        ("GET", "/v2/shop/blobs/sha256:../../tags.json", "404"),
        ("GET", "/v2/shop/blobs/sha256:..%2f..%2ftags.json", "400"),
        ("GET", "/v2/shop/blobs/uploads/..%2ftags.json", "404"),
        ("DELETE", "/v2/shop/blobs/uploads/..", "404"),
        ("DELETE", "/v2/shop/blobs/uploads/.", "404"),
        ("PUT", "/v2/shop/manifests/..", "400"),
        ("GET", "/v2/shop/manifests/.INVALID", "404"),
        ("POST", "/v2/Shop/blobs/uploads/", "400"),
        ("POST", "/v2/a%2fb/blobs/uploads/", "400"),
        ("POST", "/v2//blobs/uploads/", "400"),
        ("POST", "/v2/a//b/blobs/uploads/", "400"),
        ("GET", "//v2/shop/tags/list", "404"),
        ("GET", "/v2/_catalog?n=1&n=2", "400"),
        ("POST", "/v2/shop/tags/list", "405"),
        ("PATCH", "/v2/", "405"),
        (
            "GET",
            &format!(
                "/v2/shop/blobs/uploads/{}",
                id.to_uppercase().replace(|c: char| c.is_ascii_digit(), "A")
            ),
            "404",
        ),
    ] {
        let request = format!("{method} {path} HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n");
        assert_eq!(send_raw(&registry, &request).await, status, "{method} {path}");
    }

    assert_eq!((registry.blobs(), registry.uploads()), (vec![], vec![id.to_owned()]));
}

#[tokio::test]
async fn web_pages_cannot_push_or_delete() {
    let registry = TestRegistry::start().await;
    let digest = registry.push_image("shop", "1", b"layer").await;
    let origin = [("origin", "https://web.example")];

    for (method, path) in [
        ("POST", "/v2/shop/blobs/uploads/".to_owned()),
        ("PUT", "/v2/shop/manifests/1".to_owned()),
        ("DELETE", format!("/v2/shop/manifests/{digest}")),
    ] {
        let refused = registry.send(method, &path, &origin, "{}").await;
        assert_eq!(refused.error(), (403, "DENIED".to_owned()), "{method}");
    }

    assert_eq!(registry.uploads(), [""; 0]);
    assert_eq!(registry.send("GET", "/v2/shop/manifests/1", &origin, "").await.status, 200);
}

#[tokio::test]
async fn long_headers_are_refused() {
    let registry = TestRegistry::start().await;

    let request = format!("GET /v2/ HTTP/1.1\r\nhost: x\r\nx: {}\r\n\r\n", "x".repeat(1 << 20));
    assert_eq!(send_raw(&registry, &request).await, "431");
}
