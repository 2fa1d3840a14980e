//! Connections that have switched to another protocol, such as WebSocket.

use std::io;

use load_balancer::BackendGuard;
use tokio::io::{AsyncWriteExt, copy_bidirectional};
use tokio::net::TcpStream;

use crate::client_stream::ClientStream;
use crate::stream::{BufferedData, RelayEnd, RetryBuffer, StatusReader, relay};

/// Forwards bytes in both directions until both have ended.
pub(super) async fn tunnel(
    client: &mut ClientStream,
    server: &mut TcpStream,
    buffered_data: BufferedData,
    counted: &BackendGuard,
) -> RelayEnd {
    if let ClientStream::Plain(client) = client {
        return relay(
            client,
            server,
            buffered_data,
            RetryBuffer::disabled(),
            counted,
            &mut StatusReader::Off,
        )
        .await;
    }
    let copy = async {
        server.write_all(&buffered_data.to_backend).await?;
        client.write_all(&buffered_data.to_client).await?;
        client.flush().await?;
        let (sent, received) = copy_bidirectional(client, server).await?;
        counted.count_in(sent as usize);
        counted.count_out(received as usize);
        io::Result::Ok(())
    };
    copy.await.map_or(RelayEnd::Aborted, |()| RelayEnd::Closed)
}
