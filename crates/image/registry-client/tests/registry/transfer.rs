//! Transfers of blobs with stalls, connection errors and wrong content.

use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::{Method, Request, Response};
use registry_client::manifest::Descriptor;
use registry_client::{Access, Config, Digest, Error, Repository};

use crate::fake::{CLOSE_CONNECTION, FakeRegistry, TestResponse, respond};

const STALL_TIMEOUT: Duration = Duration::from_secs(1);

fn short_timeout() -> Config {
    Config { stall_timeout: STALL_TIMEOUT, ..FakeRegistry::config() }
}

async fn connect(fake: &FakeRegistry, access: Access, config: &Config) -> Repository {
    Repository::connect(&fake.name("web:1"), access, None, config).await.unwrap()
}

fn content() -> Bytes {
    static CONTENT: LazyLock<Vec<u8>> = LazyLock::new(|| {
        (0..3_000_000_u32).map(|number| (number.wrapping_mul(2_654_435_761) >> 24) as u8).collect()
    });
    Bytes::from_static(&CONTENT)
}

fn described(content: &Bytes) -> Descriptor {
    Descriptor::new("layer", Digest::of(content), content.len() as u64)
}

async fn read(repository: &Repository, descriptor: &Descriptor) -> Result<Vec<u8>, Error> {
    let mut download = repository.download(descriptor);
    let mut bytes = Vec::new();
    while let Some(chunk) = download.next().await? {
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

/// Responds with chunks at intervals. An error chunk closes the connection.
fn respond_slowly(status: u16, chunks: Vec<Result<Bytes, ()>>, pause: Duration) -> TestResponse {
    let frames = futures_util::stream::iter(chunks).then(move |chunk| async move {
        tokio::time::sleep(pause).await;
        chunk.map(Frame::data).map_err(|()| std::io::Error::other("broken on purpose"))
    });
    Response::builder()
        .status(status)
        .body(BodyExt::boxed(StreamBody::new(SendSync(Box::pin(frames)))))
        .unwrap()
}

/// `BoxBody` requires `Sync`, but the stream is never shared.
struct SendSync<S>(std::pin::Pin<Box<S>>);

// A stream is only polled through `&mut`, so that sharing a reference gives no access to it.
impl<S: futures_util::Stream> futures_util::Stream for SendSync<S> {
    type Item = S::Item;

    fn poll_next(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<S::Item>> {
        self.0.as_mut().poll_next(context)
    }
}

#[tokio::test]
async fn unresponsive_registry_times_out_and_is_named_in_the_error() {
    for silent in ["/v2/", "manifests", "blobs"] {
        let fake = FakeRegistry::start(move |request: Request<Incoming>| async move {
            if request.uri().path().contains(silent) && (silent != "/v2/" || request.uri().path() == silent) {
                std::future::pending::<()>().await;
            }
            respond(200, &[], "{}")
        })
        .await;
        let start = Instant::now();

        let outcome = async {
            let name = fake.name("team/web:1");
            let repository = Repository::connect(&name, Access::Pull, None, &short_timeout()).await?;
            repository.get_manifest(None).await?;
            read(&repository, &described(&content())).await
        };
        let error = outcome.await.unwrap_err();

        assert!(matches!(error, Error::Stalled { .. }), "{silent}: {error:?}");
        let (text, address) = (error.to_string(), fake.address);
        assert!(text.contains(&format!("registry {address} stalled")), "{text}");
        assert!(text.contains(&format!("{address}/team/web:1")), "{text}");
        assert!(start.elapsed() < 20 * STALL_TIMEOUT, "{:?}", start.elapsed());
    }
}

#[tokio::test]
async fn slow_download_times_out() {
    let fake = FakeRegistry::start(|request: Request<Incoming>| async move {
        if request.uri().path() == "/v2/" {
            return respond(200, &[], "{}");
        }
        respond_slowly(200, vec![Ok(Bytes::from_static(b"x")); 10_000], STALL_TIMEOUT / 20)
    })
    .await;
    let repository = connect(&fake, Access::Pull, &short_timeout()).await;
    let start = Instant::now();

    let error = read(&repository, &described(&content())).await.unwrap_err();

    assert!(matches!(error, Error::Stalled { .. }), "{error:?}");
    assert!(start.elapsed() < 20 * STALL_TIMEOUT, "{:?}", start.elapsed());
}

/// Starts a server that closes the connection after a third of the content. `has_ranges` is whether it supports the
/// `Range` header.
async fn start_interrupting(has_ranges: bool) -> FakeRegistry {
    FakeRegistry::start(move |request: Request<Incoming>| async move {
        if request.uri().path() == "/v2/" {
            return respond(200, &[], "{}");
        }
        let bytes = content();
        let offset = request.headers().get("range").filter(|_| has_ranges);
        let offset = offset.map_or(0, |range| {
            let text = range.to_str().unwrap().trim_start_matches("bytes=").trim_end_matches('-').to_owned();
            text.parse::<usize>().unwrap()
        });
        let end = bytes.len().min(offset + 1_100_000);
        let mut chunks = vec![Ok(bytes.slice(offset..end))];
        if end < bytes.len() {
            chunks.push(Err(()));
        }
        let mut response = respond_slowly(if offset > 0 { 206 } else { 200 }, chunks, Duration::ZERO);
        if offset > 0 {
            let range = format!("bytes {offset}-{}/{}", bytes.len() - 1, bytes.len());
            response.headers_mut().insert("content-range", range.parse().unwrap());
        }
        response
    })
    .await
}

#[tokio::test]
async fn interrupted_download_is_resumed() {
    let fake = start_interrupting(true).await;
    let repository = connect(&fake, Access::Pull, &FakeRegistry::config()).await;

    let bytes = read(&repository, &described(&content())).await.unwrap();

    assert!(bytes == content());
    assert_eq!(fake.requests().iter().filter(|request| request.contains("/blobs/")).count(), 3);
}

#[tokio::test]
async fn download_that_breaks_after_its_last_byte_is_complete() {
    let fake = FakeRegistry::start(|request: Request<Incoming>| async move {
        match request.uri().path() {
            "/v2/" => respond(200, &[], "{}"),
            _ if request.headers().contains_key("range") => respond(416, &[], ""),
            _ => respond_slowly(200, vec![Ok(content()), Err(())], Duration::ZERO),
        }
    })
    .await;
    let repository = connect(&fake, Access::Pull, &FakeRegistry::config()).await;

    let bytes = read(&repository, &described(&content())).await.unwrap();

    assert!(bytes == content());
}

#[tokio::test]
async fn repeatedly_interrupted_download_without_range_support_is_aborted() {
    let fake = start_interrupting(false).await;
    let repository = connect(&fake, Access::Pull, &FakeRegistry::config()).await;

    let error = read(&repository, &described(&content())).await.unwrap_err();

    assert!(matches!(error, Error::Interrupted { .. }), "{error:?}");
}

#[tokio::test]
async fn content_with_a_digest_mismatch_is_refused() {
    for (change, word) in [(0, "it has sha256:"), (1, "longer"), (-1, "shorter")] {
        let fake = FakeRegistry::start(move |request: Request<Incoming>| async move {
            let mut bytes = content().to_vec();
            match change {
                0 => bytes[7] ^= 1,
                1 => bytes.push(0),
                _ => drop(bytes.pop()),
            }
            respond(200, &[], if request.uri().path() == "/v2/" { Bytes::new() } else { bytes.into() })
        })
        .await;
        let repository = connect(&fake, Access::Pull, &FakeRegistry::config()).await;

        let error = read(&repository, &described(&content())).await.unwrap_err();

        assert!(matches!(&error, Error::Corrupt { reason, .. } if reason.contains(word)), "{error:?}");
    }
}

/// The upload state of a registry that keeps partial uploads, as specified.
#[derive(Default)]
struct UploadState {
    received: Vec<u8>,
    breaks: usize,
    commit_query: Option<String>,
}

async fn serve_upload(upload: Arc<Mutex<UploadState>>, request: Request<Incoming>) -> TestResponse {
    let location = [("location", "/v2/web/blobs/uploads/1?state=x")];
    match (request.method().clone(), request.uri().path()) {
        (Method::POST, _) => respond(202, &location, ""),
        (Method::GET, "/v2/") => respond(200, &[], ""),
        (Method::GET, _) => {
            let range = format!("0-{}", upload.lock().unwrap().received.len() - 1);
            respond(204, &[location[0], ("range", range.as_str())], "")
        }
        (Method::PATCH, _) => {
            let mut body = request.into_body();
            let mut received = 0;
            while let Some(frame) = body.frame().await {
                let Some(bytes) = frame.ok().and_then(|frame| frame.into_data().ok()) else { break };
                let mut upload = upload.lock().unwrap();
                upload.received.extend_from_slice(&bytes);
                received += bytes.len();
                if received > 1_000_000 && upload.breaks > 0 {
                    upload.breaks -= 1;
                    return respond(CLOSE_CONNECTION, &[], "");
                }
            }
            respond(202, &location, "")
        }
        (Method::PUT, _) => {
            upload.lock().unwrap().commit_query = Some(request.uri().query().unwrap_or("").to_owned());
            respond(201, &[], "")
        }
        (_, _) => respond(405, &[], ""),
    }
}

/// Content that is read in chunks, as a compressed layer is.
struct ChunkedContent(Bytes);

impl registry_client::BlobSource for ChunkedContent {
    fn stream(&self) -> futures_util::stream::BoxStream<'static, std::io::Result<Bytes>> {
        let bytes = self.0.clone();
        let starts = (0..bytes.len()).step_by(60_000);
        let chunks = starts.map(move |start| Ok(bytes.slice(start..bytes.len().min(start + 60_000))));
        futures_util::stream::iter(chunks.collect::<Vec<_>>()).boxed()
    }
}

#[tokio::test]
async fn interrupted_upload_is_resumed() {
    let upload = Arc::new(Mutex::new(UploadState { breaks: 2, ..UploadState::default() }));
    let shared = upload.clone();
    let fake = FakeRegistry::start(move |request| serve_upload(shared.clone(), request)).await;
    let repository = connect(&fake, Access::Push, &FakeRegistry::config()).await;

    let blob = repository.upload_blob(&ChunkedContent(content())).await.unwrap();

    assert_eq!((blob.digest, blob.size_bytes), (Digest::of(&content()), content().len() as u64));
    let upload = upload.lock().unwrap();
    assert!(upload.received == content(), "{} bytes", upload.received.len());
    let query = upload.commit_query.clone().unwrap();
    assert!(query.starts_with("state=x&digest=sha256%3A"), "{query}");
    let status_requests =
        fake.requests().iter().filter(|request| request.starts_with("GET /v2/web/blobs/uploads")).count();
    assert_eq!((upload.breaks, status_requests), (0, 2), "{:?}", fake.requests());
}

#[tokio::test]
async fn stalled_upload_times_out() {
    let fake = FakeRegistry::start(|request: Request<Incoming>| async move {
        match *request.method() {
            Method::POST => respond(202, &[("location", "/v2/web/blobs/uploads/1")], ""),
            Method::PATCH => std::future::pending().await,
            _ => respond(200, &[], ""),
        }
    })
    .await;
    let repository = connect(&fake, Access::Push, &short_timeout()).await;
    let start = Instant::now();

    let error = repository.upload_blob(&ChunkedContent(content())).await.unwrap_err();

    assert!(matches!(error, Error::Stalled { .. }), "{error:?}");
    assert!(start.elapsed() < 20 * STALL_TIMEOUT, "{:?}", start.elapsed());
}
