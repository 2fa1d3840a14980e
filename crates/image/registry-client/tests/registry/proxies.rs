//! Requests through proxies, which are the only ones to resolve the names in these tests.

use http_client::Proxies;
use hyper::Request;
use hyper::body::Incoming;
use registry_client::{Access, Config, FileDownload, Repository};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::fake::{FakeRegistry, respond};

/// Starts a server that refuses tunnels, and answers other requests with their `Proxy-Authorization`.
async fn start_server() -> FakeRegistry {
    FakeRegistry::start(|request: Request<Incoming>| async move {
        let credentials = request.headers().get("proxy-authorization").map(|value| value.as_bytes().to_vec());
        respond(if request.method() == "CONNECT" { 403 } else { 200 }, &[], credentials.unwrap_or_default())
    })
    .await
}

fn with_proxy(url: &str) -> Config {
    let proxies = Proxies { http: url.parse().ok(), https: url.parse().ok(), ..Proxies::default() };
    Config { proxies, ..FakeRegistry::config() }
}

#[tokio::test]
async fn loopback_is_reached_without_the_proxy() {
    let (proxy, server) = (start_server().await, start_server().await);
    let config = with_proxy(&proxy.address.to_string());

    Repository::connect(&server.name("web:1"), Access::Pull, None, &config).await.unwrap();
    FileDownload::start(&format!("http://{}/file", server.address), &config).await.unwrap();

    assert_eq!(server.requests(), ["GET /v2/ -", "GET /file -"]);
    assert_eq!(proxy.requests(), [""; 0]);
}

#[tokio::test]
async fn proxy_gets_its_credentials_and_errors_name_it_without_them() {
    let proxy = start_server().await;
    let config = with_proxy(&format!("http://user:secret@{}", proxy.address));
    let name = "registry.invalid/web:1".parse().unwrap();

    let mut file = FileDownload::start("http://files.invalid/file", &config).await.unwrap();
    let error = Repository::connect(&name, Access::Pull, None, &config).await.unwrap_err();

    assert_eq!(file.next().await.unwrap().unwrap(), "Basic dXNlcjpzZWNyZXQ=");
    assert_eq!(proxy.requests(), ["GET http://files.invalid/file -", "CONNECT registry.invalid:443 -"]);
    let expected = format!("registry.invalid through the proxy http://xxxxx:xxxxx@{}", proxy.address);
    assert!(error.to_string().contains(&expected), "{error}");
}

#[tokio::test]
async fn socks_proxy_resolves_names() {
    let (listener, server) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), start_server().await);
    let config = with_proxy(&format!("socks5://{}", listener.local_addr().unwrap()));
    let expected = [&[5, 1, 0, 3, 13][..], b"files.invalid", &[0, 80]].concat();
    let proxy = async {
        let (mut client, _) = listener.accept().await.unwrap();
        client.read_exact(&mut [0; 3]).await.unwrap();
        client.write_all(&[5, 0]).await.unwrap();
        let mut request = vec![0; expected.len()];
        client.read_exact(&mut request).await.unwrap();
        assert_eq!(request, expected);
        client.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await.unwrap();
        let mut upstream = TcpStream::connect(server.address).await.unwrap();
        tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut upstream).await });
    };

    let (download, ()) = tokio::join!(FileDownload::start("http://files.invalid/file", &config), proxy);

    download.unwrap();
    assert_eq!(server.requests(), ["GET /file -"]);
}
