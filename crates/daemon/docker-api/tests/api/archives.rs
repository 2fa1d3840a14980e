//! Copying files to and from containers.

use bytes::Bytes;
use docker_api::LocalState;
use engine::ExtractOptions;
use engine_json::container::PathStat;
use http::Request;
use http_body_util::StreamBody;
use hyper::body::Frame;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::net::UnixStream;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;

use crate::support::{Host, TIMEOUT, container};

fn host() -> Host {
    let host = Host::not_a_manager(LocalState::Inactive);
    host.engine.has_details(container("web"));
    host.engine.has_archive(b"a tar".to_vec());
    host
}

#[tokio::test]
async fn archive_head_and_get_return_the_same_stat_header() {
    let host = host();
    let path = "/v1.50/containers/web/archive?path=/etc/passwd";

    let head = host.send(Request::head(path), Bytes::new()).await;
    let archive = host.get(path).await;
    let missing = host.send(Request::head("/containers/web/archive?path=/nowhere"), Bytes::new()).await;
    let no_path = host.get("/containers/web/archive").await.error();

    assert_eq!((head.status, head.body.len()), (200, 0));
    let stat = PathStat::from_header(head.header("x-docker-container-path-stat")).unwrap();
    assert_eq!((stat.name.as_str(), stat.size, stat.mode), ("passwd", 5, 0o644));
    assert_eq!(archive.header("x-docker-container-path-stat"), head.header("x-docker-container-path-stat"));
    assert_eq!(archive.header("content-type"), "application/x-tar");
    assert_eq!(&archive.body[..], b"a tar");
    assert_eq!(missing.status, 404);
    assert_eq!(no_path, (400, "bad parameter: path".into()));
}

#[tokio::test]
async fn uploads_are_streamed() {
    let host = host();
    let stream = UnixStream::connect(&host.socket).await.unwrap();
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
    drop(tokio::spawn(connection));
    let (pieces, body) = mpsc::channel::<Bytes>(1);
    let body =
        StreamBody::new(ReceiverStream::new(body).map(|piece| Ok::<_, std::io::Error>(Frame::data(piece))));
    let request = Request::put("/containers/web/archive?path=/tmp&noOverwriteDirNonDir=true&copyUIDGID=1")
        .header("host", "docker")
        .body(body)
        .unwrap();
    let response = tokio::spawn(async move { sender.send_request(request).await.unwrap() });

    pieces.send(Bytes::from(vec![0; 100])).await.unwrap();
    let handed_on = async {
        while !host.engine.calls().contains(&"the first piece is there".to_owned()) {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, handed_on).await.expect("the first piece comes before the last is sent");
    pieces.send(Bytes::from(vec![0; 3 << 20])).await.unwrap();
    drop(pieces);
    let response = timeout(TIMEOUT, response).await.expect("it is answered").unwrap();

    assert_eq!(response.status(), 200);
    let calls = host.engine.calls();
    let parameters = ExtractOptions { no_overwrite_dir_non_dir: true, copy_uid_gid: true };
    assert_eq!(calls[0], format!("unpack web /tmp {parameters:?}"));
    assert_eq!(calls[2], format!("unpacked {}", 100 + (3 << 20)));
}

#[tokio::test]
async fn other_routes_do_not_support_head() {
    let host = host();

    for path in ["/containers/web/export", "/containers/json", "/events"] {
        assert_eq!(host.send(Request::head(path), Bytes::new()).await.status, 404, "{path}");
    }
    assert_eq!(&host.get("/containers/web/export").await.body[..], b"a tree");
}
