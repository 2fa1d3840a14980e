//! Both ends of a probe. A nonce tells the expected host from another one with the same private address.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::StreamExt;
use provision::{Port, Target};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Allows two retransmissions of a SYN.
const TIMEOUT: Duration = Duration::from_secs(4);
const RESEND_INTERVAL: Duration = Duration::from_millis(250);
/// Stays below the usual limit of 1,024 open files.
const CONCURRENT_MAX: usize = 512;
/// As long as its answer, so that the listener amplifies nothing.
const QUESTION: [u8; 8] = *b"drover?\n";

/// Starts listeners, and returns the ports that are in use.
pub async fn listen(
    listeners: &mut JoinSet<()>,
    address: IpAddr,
    ports: BTreeSet<Port>,
    nonce: u64,
) -> Result<Vec<Port>> {
    let mut in_use = Vec::new();
    for port in ports {
        let local = SocketAddr::new(address, port.number());
        let result = match port {
            Port::Tcp(_) => TcpListener::bind(local).await.map(|it| listeners.spawn(answer_tcp(it, nonce))),
            Port::Udp(_) => UdpSocket::bind(local).await.map(|it| listeners.spawn(answer_udp(it, nonce))),
        };
        match result {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => in_use.push(port),
            Err(error) => return Err(error).with_context(|| format!("listen on {port}")),
        }
    }
    Ok(in_use)
}

async fn answer_tcp(listener: TcpListener, nonce: u64) {
    while let Ok((mut stream, _)) = listener.accept().await {
        let _closed = stream.write_u64(nonce).await;
    }
}

async fn answer_udp(socket: UdpSocket, nonce: u64) {
    let mut buffer = [0; 8];
    while let Ok((length, peer)) = socket.recv_from(&mut buffer).await {
        if buffer[..length] == QUESTION {
            let _asked_again = socket.send_to(&nonce.to_be_bytes(), peer).await;
        }
    }
}

/// Returns the targets that answer.
pub async fn reach(targets: Vec<Target>, nonces: &[u64]) -> Vec<Target> {
    let probes = futures_util::stream::iter(targets).map(|target| async move {
        let expected = target.host.and_then(|host| nonces.get(host).copied());
        matches!(timeout(TIMEOUT, read_nonce(target)).await, Ok(Ok(nonce)) if nonce == expected)
            .then_some(target)
    });
    let results: Vec<Option<Target>> = probes.buffer_unordered(CONCURRENT_MAX).collect().await;
    results.into_iter().flatten().collect()
}

async fn read_nonce(target: Target) -> io::Result<Option<u64>> {
    let remote = SocketAddr::new(target.address, target.port.number());
    if let Port::Tcp(_) = target.port {
        let mut stream = TcpStream::connect(remote).await?;
        return if target.host.is_some() { stream.read_u64().await.map(Some) } else { Ok(None) };
    }
    let local: IpAddr =
        if remote.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    // Not connected, since a host with several addresses may answer from another one.
    let socket = UdpSocket::bind(SocketAddr::new(local, 0)).await?;
    let mut buffer = [0; 8];
    loop {
        socket.send_to(&QUESTION, remote).await?;
        if let Ok(received) = timeout(RESEND_INTERVAL, socket.recv_from(&mut buffer)).await {
            received?;
            break;
        }
    }
    Ok(Some(u64::from_be_bytes(buffer)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_host_with_the_nonce_counts_as_reached() {
        let address = IpAddr::from(Ipv4Addr::LOCALHOST);
        let tcp = TcpListener::bind((address, 0)).await.unwrap();
        let udp = UdpSocket::bind((address, 0)).await.unwrap();
        let ports =
            [Port::Tcp(tcp.local_addr().unwrap().port()), Port::Udp(udp.local_addr().unwrap().port())];
        let mut listeners = JoinSet::new();
        listeners.spawn(answer_tcp(tcp, 7));
        listeners.spawn(answer_udp(udp, 7));
        let targets = ports.map(|port| Target { address, port, host: Some(0) }).to_vec();

        assert_eq!(reach(targets.clone(), &[7]).await.len(), 2);
        assert!(reach(targets, &[8]).await.is_empty());
        assert_eq!(listen(&mut listeners, address, ports.into(), 7).await.unwrap(), ports);
    }
}
