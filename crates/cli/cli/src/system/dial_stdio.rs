//! `system dial-stdio`

use anyhow::Result;
use client::{Context, multiplex};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

/// Connects standard input and output with the daemon, for clients that come over SSH.
pub(super) async fn run(context: &mut Context) -> Result<()> {
    let host = context.engine.host();
    let stream = client::connect(host)
        .await
        .map_err(|cause| client::Error::Unreachable { host: host.clone(), cause })?;
    let mut input = context.console.reader();
    let mut output = tokio::io::stdout();
    let mut start: Vec<u8> = Vec::new();
    while multiplex::OFFER.starts_with(&start) {
        if start == multiplex::OFFER {
            drop(stream);
            return Ok(multiplex::serve(Box::new(tokio::io::join(input, output)), host).await?);
        }
        let Ok(byte) = input.read_u8().await else { break };
        start.push(byte);
    }
    let (mut from_daemon, mut to_daemon) = tokio::io::split(stream);
    let send = async {
        to_daemon.write_all(&start).await?;
        tokio::io::copy(&mut input, &mut to_daemon).await?;
        to_daemon.shutdown().await?;
        // The response may follow.
        std::future::pending::<std::io::Result<()>>().await
    };
    let receive = async {
        // Each response is complete before the client continues.
        tokio::io::copy(&mut from_daemon, &mut output).await?;
        output.flush().await
    };
    tokio::select! {
        sent = send => sent?,
        received = receive => received?,
    }
    Ok(())
}
