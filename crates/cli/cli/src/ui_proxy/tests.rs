use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::*;

/// Sends a request, and returns the response as text.
async fn send(address: SocketAddr, path: &str) -> String {
    send_head(address, &format!("GET {path} HTTP/1.1")).await
}

async fn send_head(address: SocketAddr, head: &str) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!("{head}\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

#[tokio::test]
async fn browser_with_the_link_reaches_the_daemon_and_stores_no_secret() {
    let dir = tempfile::tempdir().unwrap();
    let responses = client::fake::responses([("GET /services", json!(["web"])), ("GET /info", json!({}))]);
    let output = client::fake::run::<Box<dyn std::error::Error + Send + Sync>>(
        dir.path(),
        responses,
        "",
        async |context| {
            let proxy = UiProxy::bind(([127, 0, 0, 1], 0).into(), context.engine.host().clone()).await?;
            let (address, link) = (proxy.listener.local_addr()?, proxy.link());
            let serving = tokio::spawn(proxy.serve());

            let secret = link.strip_prefix(&format!("http://{address}")).unwrap().strip_suffix(PATH).unwrap();
            let services = send(address, &format!("{secret}/v1.50/services")).await;
            let refused = send(address, "/v1.50/services").await;

            for (site, is_refused) in [("cross-site", true), ("same-site", true), ("same-origin", false)] {
                let head = format!("POST {secret}/client/stack HTTP/1.1\r\nSec-Fetch-Site: {site}");
                let response = send_head(address, &head).await;
                assert_eq!(response.starts_with("HTTP/1.1 403"), is_refused, "{response}");
            }

            serving.abort();
            assert!(refused.starts_with("HTTP/1.1 403"), "{refused}");
            assert!(services.starts_with("HTTP/1.1 200") && services.ends_with("[\"web\"]"), "{services}");
            assert!(!services.contains(secret) && !services.contains("set-cookie"), "{services}");
            assert!(services.contains("referrer-policy: no-referrer"), "{services}");
            Ok(())
        },
    )
    .await;

    assert_eq!(output.code, 0, "{}", output.err);
}
