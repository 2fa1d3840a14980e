//! The client with which the proxy asks authentication servers outside of the cluster.
//!
//! The threads of the proxy are in the namespace of the ingress network, from which they reach only replicas. [`send`]
//! therefore uses a thread in the namespace of the host, which starts with the first request.
//!
//! The crate `router` creates the requests, limits their time, and interprets the responses.

use std::fs::File;
use std::io;
use std::time::Duration;

use http::{HeaderMap, Method, Response};
use http_body_util::{BodyExt, Limited};
use http_client::{Proxies, Tls};
use nix::sched::{CloneFlags, setns};
use router::AuthError;
use tokio::runtime::Runtime;
use tokio::sync::OnceCell;
use tokio_util::task::AbortOnDropHandle;

/// Enough for a sign-in page.
const BODY_BYTES_MAX: usize = 256 << 10;
/// Below the 5 s after which many servers close an idle connection, which could cross a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);

static RUNTIME: OnceCell<Runtime> = OnceCell::const_new();
static CLIENT: OnceCell<reqwest::Client> = OnceCell::const_new();
/// For credentials that authenticate their connection.
static UNPOOLED_CLIENT: OnceCell<reqwest::Client> = OnceCell::const_new();

/// Sends a request without a body. It follows no redirect.
pub async fn send(url: String, method: Method, fields: HeaderMap) -> Result<Response<Vec<u8>>, AuthError> {
    let runtime = RUNTIME.get_or_try_init(start_runtime).await.map_err(AuthError::transport)?;
    let task = runtime.spawn(async move {
        let is_private = crate::http::authenticates_connection(&fields);
        let (client, idle_max) = if is_private { (&UNPOOLED_CLIENT, 0) } else { (&CLIENT, usize::MAX) };
        let client =
            client.get_or_try_init(|| create_client(idle_max)).await.map_err(AuthError::transport)?;
        let sent = client.request(method, url).headers(fields).send().await;
        // The query may have a token.
        let response = sent.map_err(|error| AuthError::transport(error.without_url()))?;
        read_body(Response::<reqwest::Body>::from(response)).await
    });
    AbortOnDropHandle::new(task).await.map_err(AuthError::transport)?
}

/// Reads the body of the response of any authentication server.
pub async fn read_body<B>(response: Response<B>) -> Result<Response<Vec<u8>>, AuthError>
where
    B: BodyExt<Error: Into<Box<dyn std::error::Error + Send + Sync>>>,
{
    let (parts, body) = response.into_parts();
    let body = Limited::new(body, BODY_BYTES_MAX).collect().await.map_err(AuthError::Transport)?;
    Ok(Response::from_parts(parts, body.to_bytes().into()))
}

async fn start_runtime() -> io::Result<Runtime> {
    // This is the namespace of the main thread, which never leaves that of the host.
    let namespace = File::open("/proc/self/ns/net")?;
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        // For the resolution of names.
        .max_blocking_threads(8)
        .thread_name("auth-client")
        .on_thread_start(move || {
            if let Err(error) = setns(&namespace, CloneFlags::CLONE_NEWNET) {
                tracing::warn!(%error, "cannot enter the network namespace of the host");
            }
        })
        .enable_all()
        .build()
}

async fn create_client(idle_connections_max: usize) -> reqwest::Result<reqwest::Client> {
    http_client::builder(&Proxies::default(), Tls::default())
        .redirect(reqwest::redirect::Policy::none())
        .pool_idle_timeout(IDLE_TIMEOUT)
        .pool_max_idle_per_host(idle_connections_max)
        .build()
}
