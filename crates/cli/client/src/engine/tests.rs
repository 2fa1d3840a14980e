use engine_json::Channel;
use serde_json::json;

use super::*;
use crate::fake;

#[tokio::test]
async fn hijacked_connection_carries_both_directions_and_half_closes() {
    let dir = tempfile::tempdir().unwrap();
    let mut fake_responses = fake::responses([]);
    fake_responses.insert("POST /containers/a/attach".into(), (101, json!("out")));

    let outcome = fake::run::<Box<dyn std::error::Error + Send + Sync>>(
        dir.path(),
        fake_responses,
        "",
        async |context| {
            let mut streams = context.engine.hijack(Route::new("/containers/a/attach"), None::<&()>).await?;
            streams.input.write(b"typed").await?;
            streams.input.close().await?;
            while let Some((channel, chunk)) = streams.output.next().await? {
                assert_eq!(channel, Channel::Stdout);
                context.console.write_bytes(&chunk)?;
            }
            Ok(())
        },
    )
    .await;

    assert_eq!((outcome.out.as_str(), outcome.err.as_str(), outcome.code), ("out", "", 0));
    assert_eq!(outcome.requests[1], ("STDIN /containers/a/attach".into(), json!("typed")));
}

#[tokio::test]
async fn refused_hijack_reports_the_reason() {
    let dir = tempfile::tempdir().unwrap();
    let mut fake_responses = fake::responses([]);
    fake_responses.insert("POST /containers/a/attach".into(), (409, json!({"message": "it is paused"})));

    let outcome = fake::run::<Box<dyn std::error::Error + Send + Sync>>(
        dir.path(),
        fake_responses,
        "",
        async |context| {
            context.engine.hijack(Route::new("/containers/a/attach"), None::<&()>).await?;
            Ok(())
        },
    )
    .await;

    assert_eq!((outcome.err.as_str(), outcome.code), ("Error response from daemon: it is paused\n", 1));
}

#[tokio::test]
async fn upload_reports_the_failure_of_its_input() {
    let dir = tempfile::tempdir().unwrap();
    let chunks = [Ok(&b"start"[..]), Err(std::io::Error::other("the file has changed"))];
    let input = tokio_util::io::StreamReader::new(futures_util::stream::iter(chunks));

    let outcome = fake::run::<Box<dyn std::error::Error + Send + Sync>>(
        dir.path(),
        fake::responses([]),
        "",
        async |context| Ok(context.engine.upload(Route::new("/a"), "text/plain", input).await.map(drop)?),
    )
    .await;

    assert_eq!(outcome.err, "cannot create the request: the file has changed\n");
}

#[tokio::test]
async fn status_304_is_not_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let mut fake_responses = fake::responses([]);
    fake_responses.insert("POST /containers/a/stop".into(), (304, json!("")));

    let outcome = fake::run::<Box<dyn std::error::Error + Send + Sync>>(
        dir.path(),
        fake_responses,
        "",
        async |context| Ok(context.engine.post_empty(Route::new("/containers/a/stop")).await.map(drop)?),
    )
    .await;

    assert_eq!(outcome.code, 0, "{}", outcome.err);
}

#[tokio::test]
async fn line_with_the_state_of_a_large_cluster_is_read() {
    let dir = tempfile::tempdir().unwrap();
    let fake_responses = fake::responses([("GET /drover/watch", json!(["x".repeat(25 << 20)]))]);

    let outcome = fake::run::<Box<dyn std::error::Error + Send + Sync>>(
        dir.path(),
        fake_responses,
        "",
        async |context| {
            let mut lines = context.engine.get_stream(Route::new("/drover/watch")).await?;
            assert_eq!(lines.next_json::<Vec<String>>().await?.unwrap()[0].len(), 25 << 20);
            Ok(())
        },
    )
    .await;

    assert_eq!(outcome.code, 0, "{}", outcome.err);
}
