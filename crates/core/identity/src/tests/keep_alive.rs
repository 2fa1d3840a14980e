//! Clients of a large cluster, with a manager that is too busy to answer. All limits are lower ones, which load cannot break.

use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::*;
use crate::ping_coalescer::is_ping;

const PREFACE_BYTES: usize = 24;
const FRAME_HEADER_BYTES: usize = 9;
const HEADERS_FRAME: u8 = 1;

/// Starts a call, and returns its client and the manager's end of the connection, which is accepted after a delay.
async fn call_busy_manager(delay: Duration) -> (CaClient<Channel>, TlsStream<TcpStream>) {
    let cluster = Cluster::generate();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let tls = Tls::new(cluster.identity("worker-1", Role::Worker));
    tls.latency().set_cluster_size(5000);
    let client = CaClient::new(session_channel(&listener.local_addr().unwrap().to_string(), &tls));
    start_call(client.clone());
    tokio::time::sleep(delay).await;
    let acceptor = TlsAcceptor::from(Tls::new(cluster.identity("manager-1", Role::Manager)).server_config());
    let mut stream = acceptor.accept(listener.accept().await.unwrap().0).await.unwrap();
    stream.read_exact(&mut [0; PREFACE_BYTES]).await.unwrap();
    (client, stream)
}

fn start_call(mut client: CaClient<Channel>) {
    tokio::spawn(async move { root_of(&mut client).await });
}

async fn read_frame(stream: &mut TlsStream<TcpStream>) -> Option<Vec<u8>> {
    let mut frame = vec![0; FRAME_HEADER_BYTES];
    stream.read_exact(&mut frame).await.ok()?;
    frame.resize(FRAME_HEADER_BYTES + usize::from(u16::from_be_bytes([frame[1], frame[2]])), 0);
    stream.read_exact(&mut frame[FRAME_HEADER_BYTES..]).await.ok()?;
    Some(frame)
}

#[tokio::test]
async fn busy_manager_is_given_up_only_after_the_queueing_delay() {
    let (start, handshake_delay) = (Instant::now(), Duration::from_secs(3));
    let (_client, mut stream) = call_busy_manager(handshake_delay).await;

    while !is_ping(&read_frame(&mut stream).await.unwrap()) {}
    let pinged_after = start.elapsed() - handshake_delay;
    while read_frame(&mut stream).await.is_some() {}
    let closed_after = start.elapsed() - handshake_delay;

    assert!(
        pinged_after.as_secs() >= 5 && closed_after.as_secs() >= 15,
        "{pinged_after:?}, {closed_after:?}"
    );
}

#[tokio::test]
async fn ping_that_waits_precedes_the_next_call() {
    let (start, call_delay) = (Instant::now(), Duration::from_secs(3));
    let (client, mut stream) = call_busy_manager(Duration::ZERO).await;
    tokio::spawn(async move {
        tokio::time::sleep(call_delay).await;
        // The ping is due in an earlier turn of the runtime than the call, even after a stall.
        tokio::time::sleep(Duration::from_millis(10)).await;
        start_call(client);
    });

    while !is_ping(&read_frame(&mut stream).await.unwrap()) {}

    assert!(start.elapsed() >= call_delay, "the ping was sent on its own after {:?}", start.elapsed());
    assert_eq!(read_frame(&mut stream).await.unwrap()[3], HEADERS_FRAME);
}
