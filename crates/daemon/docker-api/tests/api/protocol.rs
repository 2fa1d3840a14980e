//! Behaviour that all requests have in common.

use bytes::Bytes;
use docker_api::LocalState;
use http::Request;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

use crate::support::Host;

#[tokio::test]
async fn ping_reports_the_api_version_and_swarm_status() {
    let alone = Host::not_a_manager(LocalState::Inactive);
    let worker = Host::not_a_manager(LocalState::Active);
    let manager = Host::manager().await;

    let get = alone.get("/_ping").await;
    let head = manager.send(Request::head("/v1.30/_ping"), Bytes::new()).await;

    assert_eq!((get.status, &get.body[..]), (200, &b"OK"[..]));
    assert_eq!(get.header("api-version"), "1.54");
    assert_eq!(get.header("docker-experimental"), "false");
    assert_eq!(get.header("ostype"), "linux");
    assert_eq!(get.header("builder-version"), "2");
    assert_eq!(get.header("cache-control"), "no-cache, no-store, must-revalidate");
    assert_eq!(get.header("content-type"), "text/plain; charset=utf-8");
    assert_eq!(get.header("swarm"), "inactive");
    assert_eq!((head.status, head.header("content-length")), (200, "0"));
    assert_eq!(head.header("swarm"), "active/manager");
    assert_eq!(worker.get("/_ping").await.header("swarm"), "active/worker");
}

#[tokio::test]
async fn response_headers_match_docker() {
    let host = Host::not_a_manager(LocalState::Inactive);
    let mut stream = UnixStream::connect(&host.socket).await.unwrap();

    stream.write_all(b"GET /_ping HTTP/1.1\r\nHost: docker\r\nConnection: close\r\n\r\n").await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();

    for header in ["\r\nApi-Version: 1.54\r\n", "\r\nOstype: linux\r\n", "\r\nServer: Drover/"] {
        assert!(response.contains(header), "{header:?} in {response}");
    }
}

#[tokio::test]
async fn clients_may_wait_before_they_send_a_body() {
    let host = Host::not_a_manager(LocalState::Inactive);
    let mut stream = UnixStream::connect(&host.socket).await.unwrap();
    let head = "POST /images/load HTTP/1.1\r\nHost: docker\r\nConnection: close\r\nContent-Length: 7\r\n";

    stream.write_all(format!("{head}Expect: 100-continue\r\n\r\n").as_bytes()).await.unwrap();
    let mut interim = [0; 25];
    stream.read_exact(&mut interim).await.unwrap();
    stream.write_all(b"archive").await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();

    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
    assert!(response.starts_with("HTTP/1.1 200 OK"), "{response}");
}

#[tokio::test]
async fn unknown_paths_and_methods_are_not_found() {
    let host = Host::manager().await;

    for (method, path) in [
        ("GET", "/nope"),
        ("GET", "/v1.54/nope"),
        ("GET", "/v1.54"),
        ("GET", "/"),
        ("DELETE", "/services"),
        ("PUT", "/services/create"),
        ("POST", "/services"),
        ("PUT", "/images/a/b"),
    ] {
        let response = host.send(Request::builder().method(method).uri(path), Bytes::new()).await;

        assert_eq!(response.error(), (404, "page not found".into()), "{method} {path}");
        assert_eq!(response.header("api-version"), "1.54");
    }
    let head = host.send(Request::head("/events"), Bytes::new()).await;
    assert_eq!(head.status, 404);
}

#[tokio::test]
async fn non_utf8_names_are_refused() {
    let host = Host::manager().await;

    for path in ["/services/%ff", "/nodes/%ff", "/images/%ff/json"] {
        assert_eq!(host.get(path).await.error().0, 400, "{path}");
    }
    assert_eq!(host.get("/services/%2e%2e").await.error(), (404, "service .. not found".into()));
}

#[tokio::test]
async fn options_requests_succeed_on_every_path() {
    let host = Host::not_a_manager(LocalState::Inactive);

    for path in ["/nope", "/services", "/v9.9/services"] {
        let response = host.send(Request::options(path), Bytes::new()).await;

        assert_eq!((response.status, response.body.len()), (200, 0), "{path}");
    }
}

#[tokio::test]
async fn unsupported_api_versions_are_refused() {
    let host = Host::manager().await;

    let new = host.get("/v1.55/services").await.error();
    let old = host.get("/v1.23/services").await.error();

    assert_eq!(new.0, 400);
    assert_eq!(new.1, "client version 1.55 is too new. Maximum supported API version is 1.54");
    assert_eq!(old.0, 400);
    assert!(old.1.contains("Minimum supported API version is 1.24"), "{}", old.1);
    assert_eq!(host.get("/v1.24/services").await.status, 200);
    assert_eq!(host.get("/services").await.status, 200);
}

#[tokio::test]
async fn bodies_must_be_json_with_a_json_content_type() {
    let host = Host::manager().await;
    let send = async |content_type: &str, body: &'static str| {
        let mut request = Request::post("/services/create");
        if !content_type.is_empty() {
            request = request.header("content-type", content_type);
        }
        host.send(request, body).await.error()
    };

    let (status, broken) = send("application/json", "{\"Name\":").await;
    assert_eq!(status, 400);
    assert!(broken.starts_with("invalid JSON: "), "{broken}");
    assert_eq!(send("application/json", "{} x").await.0, 400);
    assert_eq!(send("application/json", "{}{}").await.1, "invalid JSON: unexpected content after JSON");
    assert_eq!(send("application/json", "").await.1, "invalid JSON: got EOF while reading request body");
    let (status, wrong) = send("text/plain", "{}").await;
    assert_eq!(status, 400);
    assert_eq!(wrong, "unsupported Content-Type header (text/plain): must be 'application/json'");
    assert_eq!(send("", "{}").await.0, 400);
    // Read as JSON, then refused for what it lacks.
    let (_, lacking) = send("application/json; charset=utf-8", "{}").await;
    assert!(lacking.contains("ContainerSpec"), "{lacking}");
}

#[tokio::test]
async fn unbounded_body_is_refused() {
    let host = Host::manager().await;
    let request = Request::post("/services/create").header("content-type", "application/json");

    let response = host.send(request, vec![b' '; (2 << 20) + 1]).await;

    assert_eq!(response.status, 400);
}

#[tokio::test]
async fn refused_upload_is_drained_so_that_the_client_sees_the_error() {
    let host = Host::manager().await;

    for path in ["/session", "/nope", "/v1.99/images/load", "/containers/create"] {
        let mut stream = UnixStream::connect(&host.socket).await.unwrap();
        let head = format!("POST {path} HTTP/1.1\r\nHost: docker\r\nContent-Length: 8388608\r\n\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        for _ in 0..8 {
            stream.write_all(&vec![0; 1 << 20]).await.unwrap();
        }
        let mut response = [0; 12];
        stream.read_exact(&mut response).await.unwrap();

        assert!(matches!(&response[..10], b"HTTP/1.1 4" | b"HTTP/1.1 5"), "{path}: {response:?}");
    }
}

#[tokio::test]
async fn unknown_filters_are_refused_by_name() {
    let host = Host::manager().await;

    for path in ["/services", "/nodes", "/tasks", "/networks", "/images/json", "/containers/json"] {
        let response = host.get(&format!("{path}?filters=%7B%22nope%22%3A%5B%22x%22%5D%7D")).await;
        assert_eq!(response.error(), (400, "invalid filter 'nope'".into()), "{path}");

        let response = host.get(&format!("{path}?filters=%7B")).await;
        assert_eq!(response.error().0, 400, "{path}");
    }
}

#[tokio::test]
async fn only_managers_serve_cluster_routes() {
    let alone = Host::not_a_manager(LocalState::Inactive);
    let worker = Host::not_a_manager(LocalState::Active);

    for path in
        ["/swarm", "/nodes", "/services", "/tasks", "/secrets", "/configs", "/services/x", "/tasks/x/logs"]
    {
        let (status, message) = alone.get(path).await.error();
        assert_eq!(status, 503, "{path}");
        assert!(
            message.starts_with("This node is not a swarm manager. Use \"docker swarm init\""),
            "{message}"
        );

        let (status, message) = worker.get(path).await.error();
        assert_eq!(status, 503, "{path}");
        assert!(message.starts_with("This node is not a swarm manager. Worker nodes can't"), "{message}");
    }
}

#[tokio::test]
async fn unsupported_routes_return_a_named_error_or_an_empty_result() {
    let host = Host::manager().await;

    let (status, message) = host.post("/build?version=3", &json!({})).await.error();

    assert_eq!(status, 501);
    assert!(message.contains("use 1 or 2"), "{message}");
    assert_eq!(host.get("/plugins").await.json(), json!([]));
    assert_eq!(host.get("/secrets").await.json(), json!([]));
    assert_eq!(host.get("/configs").await.json(), json!([]));
    assert_eq!(host.get("/secrets/x").await.error(), (404, "secret x not found".into()));
}

#[tokio::test]
async fn info_and_version_describe_the_host_and_the_cluster() {
    let host = Host::manager().await;

    let info = host.get("/info").await.json();
    let version = host.get("/v1.54/version").await.json();

    let swarm = &info["Swarm"];
    assert_eq!(swarm["LocalNodeState"], "active");
    assert_eq!(swarm["ControlAvailable"], true);
    assert_eq!((&swarm["Nodes"], &swarm["Managers"]), (&json!(1), &json!(1)));
    assert_eq!(swarm["NodeID"], host.cluster().node.to_string());
    assert!(swarm["Cluster"].get("JoinTokens").is_none(), "{swarm}");
    assert_eq!(version["ApiVersion"], "1.54");

    let outside = Host::not_a_manager(LocalState::Inactive).get("/info").await.json();
    assert_eq!(outside["Swarm"]["RemoteManagers"], json!(null));
    assert_eq!(outside["Swarm"]["ControlAvailable"], false);
}
