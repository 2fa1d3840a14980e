//! The body of a response.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::task::JoinHandle;

use crate::http1_client::Error;
use crate::http1_client::decoder::BodyDecoder;
use crate::http1_client::read_buffer::{poll_read, yield_now};
use crate::http1_client::upload::UploadEnd;

/// The body of a response. Dropping it before its end closes the connection.
pub struct Download {
    pub(crate) connection: Option<Connection>,
    pub(crate) decoder: BodyDecoder,
}

pub(crate) enum Connection {
    Whole(TcpStream),
    /// The response has begun before the end of the request, which a task writes.
    Uploading(OwnedReadHalf, JoinHandle<(Result<UploadEnd, Error>, OwnedWriteHalf)>),
}

impl Download {
    /// Takes the connection as soon as it can carry another request. Frames may be left.
    pub fn take_connection(&mut self) -> Option<TcpStream> {
        let is_reusable = self.decoder.is_reusable();
        match self.connection.take_if(|it| is_reusable && matches!(it, Connection::Whole(_)))? {
            Connection::Whole(socket) => Some(socket),
            Connection::Uploading(..) => None,
        }
    }

    /// Joins the task of the upload if that has ended.
    fn check_upload(&mut self, context: &mut Context<'_>) -> Result<(), Error> {
        if let Some(Connection::Uploading(_, task)) = &mut self.connection
            && let Poll::Ready(joined) = Pin::new(task).poll(context)
            && let Some(Connection::Uploading(reader, _)) = self.connection.take()
        {
            let (result, writer) = joined.map_err(|_| Error::RequestBody)?;
            self.decoder.record_upload(result?);
            self.connection = reader.reunite(writer).ok().map(Connection::Whole);
        }
        Ok(())
    }
}

impl Body for Download {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        let this = self.get_mut();
        let mut frame = this.decoder.next_frame()?;
        if frame.is_none() && !this.decoder.is_received() {
            this.check_upload(context)?;
            let decode = |bytes: &[u8]| this.decoder.decode(bytes);
            ready!(match this.connection.as_mut().ok_or(Error::Closed)? {
                Connection::Whole(socket) => poll_read(socket, context, decode),
                Connection::Uploading(reader, _) => poll_read(reader, context, decode),
            })?;
            frame = this.decoder.next_frame()?;
        }
        if frame.is_none() && !this.decoder.is_received() {
            return yield_now(context);
        }
        Poll::Ready(frame.map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.decoder.is_finished()
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        // An upload may go on after a complete response.
        if let Some(Connection::Uploading(_, task)) = &self.connection
            && !self.decoder.is_received()
        {
            task.abort();
        }
    }
}
