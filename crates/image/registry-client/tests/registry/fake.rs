//! An HTTP server whose responses are defined by each test.

use std::future::Future;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use registry_client::{Config, Reference};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;

pub type TestResponse = Response<BoxBody<Bytes, std::io::Error>>;
type ResponseFuture = Pin<Box<dyn Future<Output = TestResponse> + Send>>;
type Handler = dyn Fn(Request<Incoming>) -> ResponseFuture + Send + Sync;

/// The status with which a handler closes the connection instead of responding.
pub const CLOSE_CONNECTION: u16 = 599;

pub struct FakeRegistry {
    pub address: SocketAddr,
    /// Each request as `METHOD path?query authorization`.
    pub requests: Arc<Mutex<Vec<String>>>,
    serving: tokio::task::JoinHandle<()>,
}

impl Drop for FakeRegistry {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

impl FakeRegistry {
    pub async fn start<F>(handler: impl Fn(Request<Incoming>) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = TestResponse> + Send + 'static,
    {
        Self::serve(None, Arc::new(move |request| Box::pin(handler(request)))).await
    }

    /// Starts a server with TLS, and writes its self-signed certificate to a file.
    pub async fn start_secure<F>(
        authority: &Path,
        handler: impl Fn(Request<Incoming>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = TestResponse> + Send + 'static,
    {
        let certified = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
        std::fs::write(authority, certified.cert.pem()).unwrap();
        let key = rustls_pki_types::PrivateKeyDer::try_from(certified.signing_key.serialize_der()).unwrap();
        let config =
            rustls::ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
                .with_safe_default_protocol_versions()
                .unwrap()
                .with_no_client_auth()
                .with_single_cert(vec![certified.cert.der().clone()], key)
                .unwrap();
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
        Self::serve(Some(acceptor), Arc::new(move |request| Box::pin(handler(request)))).await
    }

    async fn serve(acceptor: Option<tokio_rustls::TlsAcceptor>, handler: Arc<Handler>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let seen = requests.clone();
        let serving = tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let (handler, seen, acceptor) = (handler.clone(), seen.clone(), acceptor.clone());
                tokio::spawn(async move {
                    match acceptor {
                        None => serve_connection(stream, handler, seen).await,
                        Some(acceptor) => {
                            if let Ok(stream) = acceptor.accept(stream).await {
                                serve_connection(stream, handler, seen).await;
                            }
                        }
                    }
                });
            }
        });
        Self { address, requests, serving }
    }

    pub fn name(&self, rest: &str) -> Reference {
        format!("{}/{rest}", self.address).parse().unwrap()
    }

    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }

    /// Returns a configuration that ignores the host's certificate directories.
    pub fn config() -> Config {
        Config { certificate_directories: Vec::new(), ..Config::default() }
    }
}

async fn serve_connection(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    handler: Arc<Handler>,
    seen: Arc<Mutex<Vec<String>>>,
) {
    let service = service_fn(move |request: Request<Incoming>| {
        let authorization = request.headers().get("authorization").and_then(|value| value.to_str().ok());
        let line = format!("{} {} {}", request.method(), request.uri(), authorization.unwrap_or("-"));
        seen.lock().unwrap().push(line);
        let answering = handler(request);
        async move {
            let answer = answering.await;
            if answer.status() == CLOSE_CONNECTION {
                Err(std::io::Error::other("broken on purpose"))
            } else {
                Ok(answer)
            }
        }
    });
    // Some tests close connections on purpose.
    let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
}

pub fn respond(status: u16, headers: &[(&str, &str)], body: impl Into<Bytes>) -> TestResponse {
    let mut response = Response::builder().status(status);
    for (name, value) in headers {
        response = response.header(*name, *value);
    }
    response.body(Full::new(body.into()).map_err(|never| match never {}).boxed()).unwrap()
}
