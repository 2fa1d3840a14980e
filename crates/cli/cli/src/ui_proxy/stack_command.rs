//! `POST /client/stack`: exports, plans, deploys or removes a stack.
//!
//! Daemons know no compose files. The proxy runs the code of the command line, with the access of its client.

use std::io::{self, Write};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use client::{Console, Context, DaemonHost, EngineClient};
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Limited};
use hyper::body::{Body, Incoming};
use serde_json::json;
use service_cli::stack::WebCommand;
use tokio::sync::Semaphore;

use crate::ui_proxy::{ProxyBody, text};

const PATH: &str = "/client/stack";
const REQUEST_MEBIBYTES_MAX: usize = 8;
/// A deployment may wait for a migration, and a removal for tasks to stop.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// The commands that may run at once; each has a thread.
static PERMITS: Semaphore = Semaphore::const_new(16);

pub(crate) fn is_requested(request: &Request<Incoming>) -> bool {
    request.method() == Method::POST && request.uri().path() == PATH
}

pub(crate) async fn respond<B>(request: Request<B>, host: DaemonHost) -> Response<ProxyBody>
where
    B: Body<Error: std::error::Error + Send + Sync + 'static>,
{
    let Ok(permit) = PERMITS.try_acquire() else {
        return text(
            StatusCode::TOO_MANY_REQUESTS,
            "too many commands on stacks are running: try again later".to_owned(),
        );
    };
    let Ok(body) = Limited::new(request.into_body(), REQUEST_MEBIBYTES_MAX << 20).collect().await else {
        let reason = format!("the request exceeds {REQUEST_MEBIBYTES_MAX} MiB: use `drover stack deploy`");
        return text(StatusCode::PAYLOAD_TOO_LARGE, reason);
    };
    let command = match serde_json::from_slice(&body.to_bytes()) {
        Ok(command) => command,
        Err(error) => return text(StatusCode::BAD_REQUEST, format!("invalid command: {error}")),
    };
    // Apart from the connection, so that closing the page does not leave half a deployment.
    let thread = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        tokio::runtime::Handle::current().block_on(Box::pin(run(command, host)))
    });
    thread.await.unwrap_or_else(|error| text(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
}

async fn run(command: WebCommand, host: DaemonHost) -> Response<ProxyBody> {
    let (output, warnings) = (SharedBuffer::default(), SharedBuffer::default());
    let console = Console::with_streams(Box::new(output.clone()), Box::new(warnings.clone()), "");
    let mut context = Context { engine: EngineClient::new(host), console };
    let result = tokio::time::timeout(TIMEOUT, command.run(&mut context)).await;
    let (output, warnings) = (output.text(), warnings.text());
    // The output says what was changed before a failure.
    match result {
        Ok(Ok(())) => {
            let mut response =
                text(StatusCode::OK, json!({"Output": output, "Warnings": warnings}).to_string());
            response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
            response
        }
        Ok(Err(error)) => text(StatusCode::UNPROCESSABLE_ENTITY, format!("{output}{warnings}{error:#}")),
        Err(_) => text(
            StatusCode::GATEWAY_TIMEOUT,
            format!("{output}{warnings}the command has timed out: repeat it"),
        ),
    }
}

#[derive(Clone, Default)]
struct SharedBuffer(Arc<Mutex<Vec<u8>>>);

impl SharedBuffer {
    fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock().unwrap_or_else(PoisonError::into_inner)).into_owned()
    }
}

impl Write for SharedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn large_and_unknown_commands_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        for (body, status) in [
            (" ".repeat((REQUEST_MEBIBYTES_MAX << 20) + 1), StatusCode::PAYLOAD_TOO_LARGE),
            (json!({"Command": "config", "Stack": "shop"}).to_string(), StatusCode::BAD_REQUEST),
            (json!({"Command": "rm", "Stack": "shop", "Flags": []}).to_string(), StatusCode::BAD_REQUEST),
        ] {
            let response = respond(Request::new(body), DaemonHost::Unix(dir.path().join("socket"))).await;

            assert_eq!(response.status(), status);
        }
    }
}
