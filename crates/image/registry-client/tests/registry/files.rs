//! Downloads of files from servers that are no registries.

use std::time::Duration;

use hyper::Request;
use hyper::body::Incoming;
use registry_client::{Config, FileDownload, FileDownloadError};

use crate::fake::{FakeRegistry, respond};

async fn start(request: Request<Incoming>) -> crate::fake::TestResponse {
    match request.uri().path() {
        "/missing" => respond(404, &[], ""),
        "/moved" => respond(302, &[("location", "/dir/the%20file.txt")], ""),
        "/silent" => std::future::pending().await,
        _ => respond(200, &[("last-modified", "Fri, 13 Feb 2009 23:31:30 GMT")], "text"),
    }
}

async fn read(url: &str, config: &Config) -> Result<Vec<u8>, FileDownloadError> {
    let mut download = FileDownload::start(url, config).await?;
    let mut bytes = Vec::new();
    while let Some(chunk) = download.next().await? {
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

#[tokio::test]
async fn files_have_the_name_and_time_of_their_url() {
    let server = FakeRegistry::start(start).await;
    let config = FakeRegistry::config();

    for (path, name) in [
        ("dir/the%20file.txt?x=/y", Some("the file.txt")),
        ("moved", Some("moved")),
        ("a%2Fb", Some("b")),
        ("dir/", None),
        ("", None),
    ] {
        let url = format!("http://{}/{path}", server.address);
        let download = FileDownload::start(&url, &config).await.unwrap();

        assert_eq!(download.file_name().as_deref(), name, "{path}");
        assert_eq!(download.last_modified(), Some(1_234_567_890));
        assert_eq!(read(&url, &config).await.unwrap(), b"text");
    }
}

#[tokio::test]
async fn errors_have_the_url_and_no_password() {
    let server = FakeRegistry::start(start).await;
    let config = Config { stall_timeout: Duration::from_secs(1), ..FakeRegistry::config() };
    let address = server.address;

    for (url, expected) in [
        (
            format!("http://user:secret@{address}/missing"),
            format!("failed to GET http://{address}/missing with status 404 Not Found"),
        ),
        (
            format!("http://{address}/silent"),
            format!("failed to GET http://{address}/silent: the server sent almost no data within 1 s"),
        ),
        ("http://".to_owned(), "invalid URL http://: empty host".to_owned()),
    ] {
        assert_eq!(read(&url, &config).await.unwrap_err().to_string(), expected);
    }
}
