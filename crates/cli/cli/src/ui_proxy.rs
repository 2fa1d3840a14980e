//! An HTTP proxy on this computer, through which a web browser reaches the interface of a daemon.
//!
//! [`UiProxy`] forwards requests over the client's own connection to the daemon: a Unix socket, TLS or SSH. Other users of
//! this computer and pages of other sites could connect too, so that each request needs a secret (`session`), which
//! is part of the link's path. If the daemon cannot be reached or has no leader, another manager answers (`failover`).

mod failover;
mod session;
mod stack_command;
mod upstream;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use client::DaemonHost;
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Either, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use session::{Admission, Session};
use upstream::Upstream;

/// The path of the interface.
const PATH: &str = "/ui/";

type ProxyBody = Either<Incoming, Full<Bytes>>;

/// A proxy that listens, and has a link for the browser.
pub struct UiProxy {
    listener: TcpListener,
    session: Session,
    upstream: Upstream,
}

impl UiProxy {
    /// Listens at an address of this computer. Port 0 stands for any free one.
    pub async fn bind(address: SocketAddr, host: DaemonHost) -> io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let session = Session::new(listener.local_addr()?);
        Ok(Self { listener, session, upstream: Upstream::new(host) })
    }

    /// Returns the link to the interface, which includes the secret.
    pub fn link(&self) -> String {
        self.session.link(PATH)
    }

    /// Serves browsers until this is dropped.
    pub async fn serve(self) -> Infallible {
        tokio::select! {
            never = self.accept() => never,
            never = failover::run(&self.upstream) => never,
        }
    }

    async fn accept(&self) -> Infallible {
        let mut connections = JoinSet::new();
        loop {
            let stream = tokio::select! {
                accepted = self.listener.accept() => accepted,
                Some(_ended) = connections.join_next() => continue,
            };
            let Ok((stream, _)) = stream else {
                // As when no file descriptor is left.
                tokio::time::sleep(std::time::Duration::from_millis(50)).await;
                continue;
            };
            let (session, upstream) = (self.session.clone(), self.upstream.clone());
            connections.spawn(async move {
                let service = service_fn(|request| async {
                    Ok::<_, Infallible>(handle(request, &session, &upstream).await)
                });
                let connection = hyper::server::conn::http1::Builder::new()
                    .serve_connection(TokioIo::new(stream), service)
                    .with_upgrades();
                // The browser has closed it.
                let _closed = connection.await;
            });
        }
    }
}

async fn handle(
    mut request: Request<Incoming>,
    session: &Session,
    upstream: &Upstream,
) -> Response<ProxyBody> {
    match session.admit(request.uri(), request.headers()) {
        Admission::Allowed(target) => *request.uri_mut() = target,
        Admission::Refused(reason) => return text(StatusCode::FORBIDDEN, format!("{reason}\n")),
    }
    if stack_command::is_requested(&request) {
        // The daemon does not see the headers of this request.
        if request
            .headers()
            .get("sec-fetch-site")
            .is_some_and(|site| site == "cross-site" || site == "same-site")
        {
            return text(StatusCode::FORBIDDEN, "pages of other sites have no access\n".to_owned());
        }
        return stack_command::respond(request, upstream.host()).await;
    }
    let mut response = forward(request, upstream)
        .await
        .unwrap_or_else(|error| text(StatusCode::BAD_GATEWAY, format!("{error}\n")));
    // The address of a page contains the secret.
    response.headers_mut().insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    response
}

/// Forwards a request, and connects both sides if they agree on another protocol, such as WebSocket.
async fn forward(
    mut request: Request<Incoming>,
    upstream: &Upstream,
) -> Result<Response<ProxyBody>, upstream::Error> {
    let browser = request.extensions_mut().remove::<OnUpgrade>();
    let reconnected = upstream.reconnected();
    let mut response = upstream.send(request).await?;
    if response.status() == StatusCode::SWITCHING_PROTOCOLS
        && let Some(browser) = browser
    {
        let daemon = hyper::upgrade::on(&mut response);
        tokio::spawn(async move {
            if let Ok((browser, daemon)) = tokio::try_join!(browser, daemon) {
                let (mut browser, mut daemon) = (TokioIo::new(browser), TokioIo::new(daemon));
                tokio::select! {
                    // Either side may reset the connection, which ends it too.
                    _copied = tokio::io::copy_bidirectional(&mut browser, &mut daemon) => {}
                    () = reconnected => {}
                }
            }
        });
        let (parts, _no_body) = response.into_parts();
        return Ok(Response::from_parts(parts, Either::Right(Full::default())));
    }
    Ok(response.map(Either::Left))
}

fn text(status: StatusCode, text: String) -> Response<ProxyBody> {
    let mut response = Response::new(Either::Right(Full::from(text)));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

/// Reads a short body.
async fn read(body: Incoming) -> Result<Bytes, hyper::Error> {
    Ok(body.collect().await?.to_bytes())
}

#[cfg(test)]
mod tests;
