//! Connections to the Engine API over TLS: of users with certificates of the cluster, or with those of the operator.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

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

use crate::api_config::TlsFiles;
use crate::backend::Daemon;
use crate::error::TlsError;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of connections whose handshake may take place at the same time.
const HANDSHAKES_MAX: usize = 256;
/// The backoff after a failed `accept`, as when no file descriptor is left.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Accepts connections of users who have a certificate of the cluster. Only managers can verify it.
pub fn accept_users(listener: TcpListener, daemon: Arc<Daemon>) -> BoxStream<'static, (Connection, ApiUser)> {
    accept(listener, move |stream, address| {
        let daemon = daemon.clone();
        async move { authenticate(stream, address, &daemon).await }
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
pub fn acceptor(files: &TlsFiles) -> Result<TlsAcceptor, TlsError> {
    let builder = match &files.client_ca {
        None => ServerConfig::builder().with_no_client_auth(),
        Some(path) => {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(read_certificates("tlscacert", path)?);
            let verifier = WebPkiClientVerifier::builder(roots.into()).build();
            let verifier = verifier.map_err(|source| TlsError::ClientCa { path: path.clone(), source })?;
            ServerConfig::builder().with_client_cert_verifier(verifier)
        }
    };
    let key = PrivateKeyDer::from_pem_file(&files.key)
        .map_err(|source| TlsError::Key { path: files.key.clone(), source })?;
    let config = builder.with_single_cert(read_certificates("tlscert", &files.certificate)?, key);
    let config = config.map_err(|source| TlsError::Mismatch {
        certificate: files.certificate.clone(),
        key: files.key.clone(),
        source,
    })?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

fn read_certificates(setting: &'static str, path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let certificates =
        certificates.map_err(|source| TlsError::Certificates { setting, path: path.to_owned(), source })?;
    if certificates.is_empty() {
        return Err(TlsError::NoCertificate { setting, path: path.to_owned() });
    }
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
    daemon: &Daemon,
) -> io::Result<(Connection, ApiUser)> {
    let control = daemon.membership().control;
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
