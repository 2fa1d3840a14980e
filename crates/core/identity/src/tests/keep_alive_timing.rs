//! The exact times of a session's keep-alive, with a connection in memory and a paused clock.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, ReadBuf};
use tokio::time::Instant;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::Cluster;
use crate::monitored_stream::{KeepAlive, MonitoredStream};
use crate::tcp::Stream;
use crate::{Role, Tls};

const PING: [u8; 17] = [0, 0, 8, 6, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Host {
    Reachable,
    Unreachable,
}

struct MemoryStream(DuplexStream, Host);

impl Stream for MemoryStream {
    fn round_trip(&self) -> Duration {
        Duration::ZERO
    }

    fn is_unreachable(&self) -> bool {
        self.1 == Host::Unreachable
    }
}

impl AsyncRead for MemoryStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().0).poll_read(cx, buf)
    }
}

impl AsyncWrite for MemoryStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().0).poll_write(cx, buf)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().0).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().0).poll_shutdown(cx)
    }
}

/// Returns the worker's and the manager's end of a connection.
async fn connect(cluster_size: usize, host: Host) -> (MonitoredStream, TlsStream<DuplexStream>) {
    let cluster = Cluster::generate();
    let tls = Tls::new(cluster.identity("worker-1", Role::Worker));
    tls.latency().set_cluster_size(cluster_size);
    let connector = TlsConnector::from(tls.client_config());
    let acceptor = TlsAcceptor::from(Tls::new(cluster.identity("manager-1", Role::Manager)).server_config());
    let (worker, manager) = tokio::io::duplex(1 << 16);
    let worker: Box<dyn Stream> = Box::new(MemoryStream(worker, host));
    let name = ServerName::try_from("manager.drover").unwrap();
    let (worker, manager) =
        tokio::try_join!(connector.connect(name, worker), acceptor.accept(manager)).unwrap();
    let latency = tls.latency().clone();
    (MonitoredStream::new(worker.into(), None, Duration::ZERO, latency, KeepAlive::SESSION), manager)
}

#[tokio::test(start_paused = true)]
async fn unreachable_host_is_given_up_without_the_queueing_delay() {
    for (nodes, host, expected_ms) in [
        (1000, Host::Unreachable, 4000),
        (1000, Host::Reachable, 4000),
        (5000, Host::Unreachable, 7200),
        (5000, Host::Reachable, 17_200),
    ] {
        let (mut worker, _manager) = connect(nodes, host).await;
        let start = Instant::now();

        let error = worker.read_u8().await.unwrap_err();

        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert_eq!(start.elapsed().as_millis(), expected_ms, "{nodes} nodes, {host:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn ping_waits_for_the_next_write_for_at_most_3200_ms() {
    for (nodes, write_ms, expected_ms) in
        [(1000, 9000, 0), (2000, 9000, 2500), (5000, 9000, 3200), (5000, 700, 700)]
    {
        let (mut worker, mut manager) = connect(nodes, Host::Reachable).await;
        let (start, mut received) = (Instant::now(), [0; PING.len()]);

        let writer = tokio::spawn(async move {
            worker.write_all(&PING).await.unwrap();
            // HTTP/2 flushes whenever its task is woken.
            let flush = std::future::poll_fn(|context| {
                let _flushed = Pin::new(&mut worker).poll_flush(context);
                Poll::<()>::Pending
            });
            let _elapsed = tokio::time::timeout(Duration::from_millis(write_ms), flush).await;
            worker.write_all(b"heartbeat").await.unwrap();
        });
        manager.read_exact(&mut received).await.unwrap();

        assert_eq!((received, start.elapsed().as_millis()), (PING, expected_ms), "{nodes} nodes");
        writer.await.unwrap();
    }
}
