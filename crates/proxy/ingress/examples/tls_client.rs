//! A load of new TLS connections, for `cargo xtask bench net`: `tls_client URL CONNECTIONS SECONDS full|resumed PEM`.
//! Each connection has one request. Prints the number of requests, the 99th percentile in milliseconds, and the errors.
//!
//! With OpenSSL 3.0, as in wrk and h2load, a handshake costs the client more than it costs any of the proxies.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::client::Resumption;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [url, connections, seconds, handshake, pem] = args.as_slice() else {
        return Err("usage: tls_client URL CONNECTIONS SECONDS full|resumed PEM".into());
    };
    let (address, path) = url.trim_start_matches("https://").split_once('/').ok_or("the URL has no path")?;
    let request = format!("GET /{path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    let config = client_config(pem)?;
    let end = Instant::now() + Duration::from_secs(seconds.parse()?);
    let (address, request) = (address.parse()?, &request);
    let clients = (0..connections.parse()?).map(|_: usize| {
        // Each has its own tickets.
        let mut config = config.clone();
        config.resumption = if handshake == "full" { Resumption::disabled() } else { Resumption::default() };
        async move {
            let (connector, mut results) = (TlsConnector::from(Arc::new(config)), Vec::new());
            while Instant::now() < end {
                let started = Instant::now();
                let result = send(&connector, address, request).await;
                results.extend((Instant::now() < end).then(|| result.map(|()| started.elapsed())));
            }
            results
        }
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let results: Vec<_> =
        runtime.block_on(futures_util::future::join_all(clients)).into_iter().flatten().collect();
    let mut times: Vec<&Duration> = results.iter().flatten().collect();
    times.sort_unstable();
    let p99 = times
        .get(times.len() * 99 / 100)
        .ok_or_else(|| format!("no request succeeded: {:?}", results.first()))?;
    println!("{} {} {}", times.len(), p99.as_secs_f64() * 1000.0, results.len() - times.len());
    Ok(())
}

fn client_config(pem: &str) -> Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(pem)?)?;
    let builder = ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    Ok(builder.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth())
}

async fn send(connector: &TlsConnector, address: SocketAddr, request: &str) -> Result<()> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let mut stream = connector.connect(address.ip().into(), stream).await?;
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut response = Vec::new();
    // Some servers close without an alert.
    let ended = stream.read_to_end(&mut response).await;
    if response.starts_with(b"HTTP/1.1 200") {
        Ok(())
    } else {
        Err(format!("no response with 200: {ended:?}").into())
    }
}
