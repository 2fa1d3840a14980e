//! Connections to the Engine API over TLS: of users with certificates of the cluster, or with those of the operator.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use docker_api::ApiUser;
use docker_api::backend::{Connection, Swarm};
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use identity::{RootCa, UserCertificate, accept_user};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_stream::wrappers::ReceiverStream;

use crate::config::TlsFiles;
use crate::engine::Engine;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of connections whose handshake may take place at the same time.
const HANDSHAKES_MAX: usize = 256;
/// The backoff after a failed `accept`, as when no file descriptor is left.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Accepts connections of users who have a certificate of the cluster. Only managers can verify it.
pub fn accept_users(listener: TcpListener, engine: Arc<Engine>) -> BoxStream<'static, (Connection, ApiUser)> {
    accept(listener, move |stream, address| {
        let engine = engine.clone();
        async move { authenticate(stream, address, &engine).await }
    })
}

/// Accepts connections with the certificates of the operator.
pub fn accept_clients(
    listener: TcpListener,
    acceptor: TlsAcceptor,
) -> BoxStream<'static, (Connection, SocketAddr)> {
    accept(listener, move |stream, address| {
        let handshake = acceptor.accept(stream);
        async move { Ok((Box::new(handshake.await?) as Connection, address)) }
    })
}

/// Reads the certificates of the operator.
pub fn acceptor(files: &TlsFiles) -> anyhow::Result<TlsAcceptor> {
    let builder = match &files.client_ca {
        None => ServerConfig::builder().with_no_client_auth(),
        Some(path) => {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(read_certificates("tlscacert", path)?);
            let verifier = WebPkiClientVerifier::builder(roots.into()).build();
            let verifier =
                verifier.with_context(|| format!("tlscacert {} has no valid certificate", path.display()))?;
            ServerConfig::builder().with_client_cert_verifier(verifier)
        }
    };
    let (certificate_path, key_path) = (files.certificate.display(), files.key.display());
    let key = PrivateKeyDer::from_pem_file(&files.key)
        .with_context(|| format!("read tlskey {key_path}, which must be a PEM key without a passphrase"))?;
    let config = builder.with_single_cert(read_certificates("tlscert", &files.certificate)?, key);
    let config = config
        .with_context(|| format!("tlscert {certificate_path} cannot be used with tlskey {key_path}"))?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

fn read_certificates(key: &str, path: &Path) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let certificates = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let certificates = certificates.with_context(|| format!("read {key} {}", path.display()))?;
    anyhow::ensure!(!certificates.is_empty(), "{key} {} has no certificate in PEM format", path.display());
    Ok(certificates)
}

/// Runs handshakes concurrently, so that a slow client delays no other.
fn accept<T, F>(
    listener: TcpListener,
    handshake: impl Fn(TcpStream, SocketAddr) -> F + Send + 'static,
) -> BoxStream<'static, T>
where
    T: Send + 'static,
    F: Future<Output = io::Result<T>> + Send + 'static,
{
    let (accepted, connections) = mpsc::channel(1);
    // Ends with the receiver.
    drop(tokio::spawn(async move {
        let mut handshakes = JoinSet::new();
        loop {
            let stream = tokio::select! {
                stream = listener.accept(), if handshakes.len() < HANDSHAKES_MAX => stream,
                Some(_ended) = handshakes.join_next() => continue,
                () = accepted.closed() => return,
            };
            match stream.and_then(|(stream, address)| stream.set_nodelay(true).map(|()| (stream, address))) {
                Ok((stream, address)) => {
                    let (handshake, accepted) = (handshake(stream, address), accepted.clone());
                    handshakes.spawn(async move {
                        match tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await {
                            Ok(Ok(connection)) => drop(accepted.send(connection).await),
                            Ok(Err(error)) => {
                                tracing::info!(%address, %error, "refused a connection to the API");
                            }
                            Err(_elapsed) => tracing::info!(%address, "a TLS handshake took too long"),
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection to the API");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }));
    ReceiverStream::new(connections).boxed()
}

async fn authenticate(
    stream: TcpStream,
    address: SocketAddr,
    engine: &Engine,
) -> io::Result<(Connection, ApiUser)> {
    let control = engine.membership().control;
    let view = control.ok_or_else(|| io::Error::other("this host is not a manager"))?.view();
    let cluster =
        view.cluster().ok_or_else(|| io::Error::other("this manager does not know its cluster yet"))?;
    let root = RootCa::from_pem(&cluster.root_ca.certificate_pem, Some(&cluster.root_ca.key_pem));
    let root = root.map_err(io::Error::other)?;
    let (stream, UserCertificate { name, digest }) =
        accept_user(stream, &root, &cluster.trusted_roots_pem()).await?;
    Ok((Box::new(stream), ApiUser::new(name, digest.to_vec(), address)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn client_above_the_limit_waits_until_a_handshake_ends() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (started, mut handshakes) = mpsc::unbounded_channel();
        // A handshake lasts until its receiver is dropped.
        let _connections = accept(listener, move |_stream, _address| {
            let (running, handle) = mpsc::channel::<()>(1);
            started.send(handle).unwrap();
            async move {
                running.closed().await;
                Err::<(), _>(io::Error::other("no certificate"))
            }
        });
        let mut next = async |wait| tokio::time::timeout(wait, handshakes.recv()).await.ok().flatten();
        let mut running = Vec::new();
        for _ in 0..256 {
            let _client = TcpStream::connect(address).await.unwrap();
            running.push(next(HANDSHAKE_TIMEOUT).await.unwrap());
        }

        let _client = TcpStream::connect(address).await.unwrap();

        assert!(next(Duration::from_millis(100)).await.is_none());
        running.pop();
        assert!(next(HANDSHAKE_TIMEOUT).await.is_some());
    }
}
