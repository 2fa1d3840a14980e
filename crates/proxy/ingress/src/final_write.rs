//! Sends the last bytes of a stream together with the FIN (`MSG_MORE`), which saves a packet for every connection.

use std::io;
use std::task::{Context, Poll, ready};

use futures_util::FutureExt;
use nix::libc::{MSG_MORE, MSG_NOSIGNAL};
use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// Returns `true` if the peer has closed its side of a stream (half-close or close), although there may be unread
/// bytes.
///
/// Returns `false` for a connection that was reset: bytes that came before the reset must be forwarded at once, or
/// the reset that follows would overtake them. This takes no system call, as epoll reported the state together with
/// the bytes.
pub(crate) fn is_read_closed(from: &TcpStream) -> bool {
    let ready = from.ready(Interest::READABLE | Interest::ERROR).now_or_never();
    matches!(ready, Some(Ok(ready)) if ready.is_read_closed() && !ready.is_error())
}

/// Writes bytes that the kernel holds back until the write side is shut down, which must follow at once.
pub(crate) fn poll_write(to: &TcpStream, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
    loop {
        ready!(to.poll_write_ready(context))?;
        let send = || SockRef::from(to).send_with_flags(bytes, MSG_MORE | MSG_NOSIGNAL);
        match to.try_io(Interest::WRITABLE, send) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            sent => return Poll::Ready(sent),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    async fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (client, listener.accept().await.unwrap().0)
    }

    #[tokio::test]
    async fn fin_is_detected_before_buffered_data_is_read() {
        let (client, mut server) = pair().await;
        server.write_all(b"last").await.unwrap();
        client.readable().await.unwrap();
        assert!(!is_read_closed(&client));

        server.shutdown().await.unwrap();
        while !is_read_closed(&client) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        assert_eq!(client.try_read(&mut [0; 9]).unwrap(), 4);
    }

    #[tokio::test]
    async fn final_write_is_held_until_close() {
        // The kernel holds the bytes back for 200 ms only, which a machine under load may exceed.
        for _ in 0..100 {
            let (client, mut server) = pair().await;
            poll_fn(|context| poll_write(&client, context, b"last")).await.unwrap();
            let is_held = SockRef::from(&server).peek(&mut [std::mem::MaybeUninit::uninit(); 9]).is_err();
            drop(client);

            let mut read = Vec::new();
            server.read_to_end(&mut read).await.unwrap();
            assert_eq!(read, b"last");
            if is_held {
                return;
            }
        }
        panic!("the bytes never waited");
    }
}
