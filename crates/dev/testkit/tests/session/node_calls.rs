//! Calls of a manager to nodes, whose Engine APIs are the routes of each test.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{StatusCode, Uri};
use bytes::Bytes;
use control::{ErrorKind, NodeVolumes, Transfer};
use futures_util::{StreamExt, TryStreamExt, stream};
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use model::{ImportMode, ImportOptions, NodeState};
use node_client::{Archive, Error, NodeClient, VolumeClient};
use tokio::sync::{Notify, mpsc};

use crate::cluster::{Cluster, TIMEOUT, node_id, start_agent};
use crate::fake_runtime::FakeRuntime;

/// Starts a cluster with the worker `w1`, which runs until the end of the test.
async fn start(api: Router) -> NodeClient {
    let cluster = Cluster::bootstrap().await;
    let (server, tls) = (cluster.serve().await, cluster.add_worker_node("w1").await);
    cluster.managers.send_replace([(node_id("m1"), server.address.clone())].into());
    let (host, dir) = (Arc::new(FakeRuntime::default()), tempfile::tempdir().unwrap());
    let worker = start_agent(node_id("w1"), tls, vec![server.address.clone()], host, dir).await;
    cluster.wait_for_node_state("w1", NodeState::Ready).await;
    let client = NodeClient::new(cluster.dispatcher.clone());
    tokio::spawn(async move {
        let (_cluster, _server, mut worker) = (cluster, server, worker);
        while let Some(stream) = worker.connections.recv().await {
            let service = TowerToHyperService::new(api.clone());
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    client
}

/// Returns an archive that has one chunk, and fails after a signal.
fn failing_archive(signal: Arc<Notify>) -> Archive {
    let failure = async move {
        signal.notified().await;
        Err(io::Error::other("disk error"))
    };
    stream::iter([Ok(Bytes::from("first"))]).chain(stream::once(failure)).boxed()
}

#[tokio::test]
async fn reports_and_archives_are_requests_to_the_engine_api() {
    let api = Router::new().fallback(async |uri: Uri| match uri.path() {
        "/drover/networks/report" => (StatusCode::OK, r#"[{"Node": "api"}]"#.to_owned()),
        _ => (StatusCode::NOT_FOUND, format!(r#"{{"message": "{uri}"}}"#)),
    });
    let paths =
        ["/drover/volumes/a%2Fb%3F/export", "/drover/volumes/a%2Fb%3F/import?merge=true&labels=%7B%7D"];

    let (client, node) = (start(api).await, node_id("w1"));

    let reports = client.network_reports().await.unwrap();
    let export = client.export_volume(node, "a/b?").await.err();
    let import =
        client.import_volume(node, "a/b?", &ImportMode::Merge.into(), stream::empty().boxed()).await.err();

    assert_eq!(reports[&node].as_ref().unwrap().node, "api");
    for (error, expected) in [export, import].into_iter().zip(paths) {
        let Some(Error::Refused { status, message }) = error else { panic!("{error:?}") };
        assert_eq!((status, message.as_str()), (StatusCode::NOT_FOUND, expected));
    }
}

#[tokio::test]
async fn interrupted_export_ends_with_an_error() {
    let signal = Arc::new(Notify::new());
    let for_node = signal.clone();
    let api = Router::new().fallback(move || async { Body::from_stream(failing_archive(for_node)) });
    let client = start(api).await;
    let (mut archive, _) = client.export_volume(node_id("w1"), "data").await.unwrap();
    assert_eq!(archive.try_next().await.unwrap().unwrap(), "first");

    signal.notify_one();

    assert!(archive.try_next().await.is_err());
}

#[tokio::test]
async fn interrupted_import_is_an_error_on_both_sides() {
    let (signal, (sender, mut received)) = (Arc::new(Notify::new()), mpsc::channel(1));
    let archive = failing_archive(signal.clone());
    let api = Router::new().fallback(move |body: Body| async move {
        signal.notify_one();
        // Like an import, this continues after the end of its connection.
        let reader = tokio::spawn(async move { sender.send(to_bytes(body, 100).await).await });
        reader.await.unwrap().unwrap();
    });
    let client = start(api).await;

    let imported = client.import_volume(node_id("w1"), "data", &ImportOptions::default(), archive).await;

    assert_eq!(imported.unwrap_err().to_string(), "the archive breaks off: disk error");
    assert!(tokio::time::timeout(TIMEOUT, received.recv()).await.unwrap().unwrap().is_err());
}

#[tokio::test]
async fn unreachable_node_is_not_taken_for_one_without_the_volume() {
    let volumes = VolumeClient(start(Router::new()).await);

    assert_eq!(volumes.status(node_id("w1"), "data").await.unwrap(), None);
    assert_eq!(volumes.status(node_id("m1"), "data").await.unwrap_err().kind, ErrorKind::Unavailable);
}

#[tokio::test]
async fn response_above_the_limit_is_refused() {
    let api = Router::new().fallback(async || " ".repeat(16 << 20) + "{}");
    let volumes = VolumeClient(start(api).await);

    let error = volumes.status(node_id("w1"), "data").await.unwrap_err();

    assert!(error.message.ends_with("length limit exceeded"), "{error}");
}

#[tokio::test]
async fn copy_of_an_image_has_a_deadline_and_names_the_cause_of_a_failure() {
    let api = Router::new().fallback(async |uri: Uri| match (uri.path(), uri.query().unwrap_or_default()) {
        ("/containers/json", query) => {
            let image = ["small", "large", "slow"].into_iter().find(|name| query.contains(*name)).unwrap();
            (
                StatusCode::OK,
                format!(r#"[{{"State": "exited"}}, {{"State": "running", "ImageID": "{image}"}}]"#),
            )
        }
        (_, "fromCluster=small") => (StatusCode::OK, r#"{"status": "Status: Copied"}"#.to_owned()),
        (_, "fromCluster=large") => {
            (StatusCode::INTERNAL_SERVER_ERROR, r#"{"message": "disk full"}"#.to_owned())
        }
        (_, "fromCluster=slow") => std::future::pending::<(StatusCode, String)>().await,
        _ => (StatusCode::NOT_FOUND, String::new()),
    });
    let volumes = VolumeClient(start(api).await);
    let route = Transfer { source: node_id("w1"), target: node_id("w1") };

    let small = volumes.copy_images("small", route, TIMEOUT, &|_| {}).await;
    let large = volumes.copy_images("large", route, TIMEOUT, &|_| {}).await.unwrap_err();
    let slow = volumes.copy_images("slow", route, Duration::from_secs(1), &|_| {}).await.unwrap_err();

    assert_eq!(small, Ok(()));
    assert!(large.message.ends_with(": disk full"), "{large}");
    assert!(slow.message.ends_with("did not answer within 1 s"), "{slow}");
    assert_eq!([large.kind, slow.kind], [ErrorKind::FailedPrecondition; 2]);
}

#[tokio::test]
async fn pinned_image_is_pulled_by_name_if_its_copy_fails() {
    let api = Router::new().fallback(async |uri: Uri| {
        let query = uri.query().unwrap_or_default();
        let name = if query.contains("public") { "public" } else { "private" };
        let image = format!("{name}@sha256:{}", "a".repeat(64));
        let body = match (uri.path(), query.starts_with("fromImage="), name) {
            ("/containers/json", ..) => {
                format!(r#"[{{"State": "running", "ImageID": "id", "Image": "{image}"}}]"#)
            }
            (_, true, "public") => "{}\r\n{}\r\n".to_owned(),
            (_, true, _) => "{}\r\n{\"error\": \"denied\"}\r\n".to_owned(),
            _ => return (StatusCode::NOT_FOUND, String::new()),
        };
        (StatusCode::OK, body)
    });
    let volumes = VolumeClient(start(api).await);
    let route = Transfer { source: node_id("w1"), target: node_id("w1") };

    let public = volumes.copy_images("public", route, TIMEOUT, &|_| {}).await;
    let private = volumes.copy_images("private", route, TIMEOUT, &|_| {}).await.unwrap_err();

    assert_eq!(public, Ok(()));
    assert!(private.message.ends_with(": denied"), "{private}");
}
