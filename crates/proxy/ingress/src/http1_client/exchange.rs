//! A request until the head of its response.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::Response;
use http::request::Parts;
use http::uri::Authority;
use hyper::body::Body;
use tokio::net::TcpStream;

use crate::http1_client::decoder::{Head, HeadDecoder};
use crate::http1_client::download::Connection;
use crate::http1_client::read_buffer::{poll_read, yield_now};
use crate::http1_client::upload::{Upload, UploadEnd};
use crate::http1_client::{Download, Error};

/// A future that sends a request, and returns the head of its response. Dropping it closes the connection.
pub struct Exchange<B> {
    /// `None` once the response has it.
    socket: Option<TcpStream>,
    /// `None` once a task writes the rest.
    upload: Option<Upload<B>>,
    upload_end: Option<UploadEnd>,
    decoder: HeadDecoder,
}

impl<B: Body<Data = Bytes> + Unpin> Exchange<B> {
    /// Prepares a request on an idle connection.
    pub fn new(socket: TcpStream, parts: &Parts, host: &Authority, body: Option<B>) -> Exchange<B> {
        Exchange {
            socket: Some(socket),
            upload: Some(Upload::new(parts, host, body)),
            upload_end: None,
            decoder: HeadDecoder::new(&parts.method),
        }
    }

    /// Takes the interim responses that have arrived. Called after each poll, since nothing else limits them.
    pub fn take_interim(&mut self) -> Vec<Response<()>> {
        std::mem::take(&mut self.decoder.interim)
    }

    /// Returns `true` if the server was sent nothing.
    pub fn is_unsent(&self) -> bool {
        self.upload.as_ref().is_some_and(|upload| upload.is_unsent)
    }

    /// Returns the body of the request, unless it is still being sent after the response.
    pub fn body(&self) -> Option<&B> {
        self.upload.as_ref()?.body.as_ref()
    }

    /// Gives that body back for another attempt.
    pub fn into_body(self) -> Option<B> {
        self.upload?.body
    }
}

impl<B: Body<Data = Bytes> + Unpin + Send + 'static> Future for Exchange<B> {
    type Output = Result<Response<Download>, Error>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let socket = this.socket.as_mut().ok_or(Error::Closed)?;
        let upload = this.upload.as_mut().filter(|_| this.upload_end.is_none());
        if let Some(Poll::Ready(result)) = upload.map(|upload| upload.poll(socket, context)) {
            // A server may answer before it closes the connection in the middle of a request.
            this.upload_end = Some(result?);
        }
        let head = ready!(poll_read(socket, context, |bytes| this.decoder.decode(bytes)))?;
        let Some(Head { status, fields, mut body }) = head else { return yield_now(context) };
        if let Some(end) = this.upload_end {
            body.record_upload(end);
        }
        let socket = this.socket.take().ok_or(Error::Closed)?;
        let connection = match this.upload.take_if(|_| this.upload_end.is_none()) {
            None => Connection::Whole(socket),
            // A task of its own, as the download is not polled while its reader is slow.
            Some(mut upload) => {
                let (reader, mut writer) = socket.into_split();
                let task = tokio::spawn(async move {
                    (poll_fn(|context| upload.poll(&mut writer, context)).await, writer)
                });
                Connection::Uploading(reader, task)
            }
        };
        let mut response = Response::new(Download { connection: Some(connection), decoder: body });
        (*response.status_mut(), *response.headers_mut()) = (status, fields);
        Poll::Ready(Ok(response))
    }
}
