//! Streaming gRPC responses whose messages are encoded already.
//!
//! tonic would copy each message into a buffer of its stream, which keeps the size of the largest one: half a megabyte for
//! each session of a large cluster.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::future::MapOk;
use futures_util::{Stream, StreamExt, TryFutureExt, stream};
use http_body_util::StreamBody;
use hyper::body::Frame;
use hyper::{HeaderMap, Request, Response};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::server::NamedService;

/// The size up to which parts are joined, since each costs a system call.
const JOINED_BYTES_MAX: usize = 64 << 10;

/// The parts of a gRPC frame.
pub(crate) type EncodedMessage = Vec<Bytes>;

/// An extension of a response, which [`EncodedResponses`] sends in place of its messages.
#[derive(Clone)]
pub(crate) struct EncodedBody(Arc<Mutex<Body>>);

/// A gRPC service whose handlers may respond with encoded messages.
#[derive(Clone)]
pub struct EncodedResponses<S>(pub(crate) S);

impl EncodedBody {
    /// Sends the messages, and then the status.
    pub fn new(
        messages: impl Stream<Item = EncodedMessage> + Send + 'static,
        status: impl Future<Output = Status> + Send + 'static,
    ) -> Self {
        let data =
            messages.flat_map(|parts| stream::iter(join_small(parts))).map(|data| Ok(Frame::data(data)));
        let trailers = stream::once(async {
            let mut trailers = HeaderMap::new();
            status.await.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
        });
        Self(Arc::new(Mutex::new(Body::new(StreamBody::new(data.chain(trailers))))))
    }
}

/// Joins parts only when the connection has room for them, so that queued messages share their memory.
fn join_small(parts: EncodedMessage) -> impl Iterator<Item = Bytes> {
    let mut parts = parts.into_iter().peekable();
    std::iter::from_fn(move || {
        let mut group = vec![parts.next()?];
        let mut size = group[0].len();
        while let Some(part) = parts.next_if(|part| size + part.len() <= JOINED_BYTES_MAX) {
            size += part.len();
            group.push(part);
        }
        if group.len() == 1 {
            return group.pop();
        }
        // glibc searches free blocks of many different sizes linearly.
        let mut joined = Vec::with_capacity(size.next_power_of_two());
        group.iter().for_each(|part| joined.extend_from_slice(part));
        Some(joined.into())
    })
}

fn replace_body(mut response: Response<Body>) -> Response<Body> {
    let extension = response.extensions_mut().remove::<EncodedBody>();
    if let Some(body) = extension.and_then(|EncodedBody(body)| Arc::into_inner(body)?.into_inner().ok()) {
        *response.body_mut() = body;
    }
    response
}

impl<S> Service<Request<Body>> for EncodedResponses<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = MapOk<S::Future, fn(Response<Body>) -> Response<Body>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.0.call(request).map_ok(replace_body)
    }
}

impl<S: NamedService> NamedService for EncodedResponses<S> {
    const NAME: &'static str = S::NAME;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_parts_are_joined_and_large_ones_are_not_copied() {
        let parts = [1, 2, JOINED_BYTES_MAX, 3, 4].map(|size| Bytes::from(vec![size as u8; size]));

        let joined: Vec<_> = join_small(parts.to_vec()).collect();

        assert_eq!((joined.len(), joined.concat()), (3, parts.concat()));
        assert_eq!(joined[1].as_ptr(), parts[2].as_ptr());
    }
}
